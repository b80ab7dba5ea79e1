"""Finds the programs and Python packages that a test needs beyond those in README.md.

A test that lacks one is skipped, or fails if RECKONER_REQUIRE_TOOLS is set. A package counts as missing if it is older
than the version that CI installs. `skip.rs` does the same for Rust tests, and runs this file to ask for packages.
"""

import importlib
import importlib.metadata
import importlib.util
import os
import re
import shutil
import sys
import unittest
from pathlib import Path
from types import ModuleType
from typing import NoReturn

ROOT = Path(__file__).resolve().parents[2]
PYTHON_CLIENT = ROOT / "client/python/src"
PIN_FILES = [ROOT / ".ci/requirements.txt", ROOT / ".ci/install"]

# The pinned package that provides or depends on a module, where their names differ.
MODULE_PACKAGES = {
    "aiohttp": "localstripe",
    "botocore": "boto3",
    "facturx": "factur-x",
    "jwt": "pyjwt",
    "lxml": "factur-x",
    "reckoner": "urllib3",
    "xmlschema": "sepaxml",
}

# Programs whose version is that of a Python package.
PROGRAM_PACKAGES = {"gunicorn": "gunicorn", "st": "schemathesis"}


def missing(why: str) -> NoReturn:
    """Ends the current test or subtest, because a tool or a permission is missing."""
    if "RECKONER_REQUIRE_TOOLS" in os.environ:
        raise AssertionError(f"RECKONER_REQUIRE_TOOLS is set, but {why}")
    raise unittest.SkipTest(why)


def program(name: str) -> str:
    """The path of a program."""
    if name in PROGRAM_PACKAGES:
        require_package(PROGRAM_PACKAGES[name])
    return shutil.which(name) or missing(f"{name} is not installed")


def module(name: str) -> ModuleType:
    """Imports a module. `reckoner` is the Python client of this checkout."""
    top_level = name.partition(".")[0]
    require_package(top_level)
    if top_level == "reckoner" and str(PYTHON_CLIENT) not in sys.path:
        sys.path.insert(0, str(PYTHON_CLIENT))
    return importlib.import_module(name)


def package_folder(name: str) -> Path:
    """Finds a package without importing it, so that its dependencies need not be installed."""
    require_package(name)
    spec = importlib.util.find_spec(name)
    if spec is None or spec.origin is None:
        missing(f"the Python package {name} is not installed")
    return Path(spec.origin).parent


def require_package(module_name: str) -> None:
    package = MODULE_PACKAGES.get(module_name, module_name.replace("_", "-"))
    pins = dict(re.findall(r"([\w-]+)==([\d.]+)", "\n".join(path.read_text() for path in PIN_FILES).lower()))
    if package not in pins:
        raise LookupError(f"CI does not install {package}; pin it in .ci/requirements.txt")
    try:
        installed = importlib.metadata.version(package)
    except importlib.metadata.PackageNotFoundError:
        missing(f"the Python package {package} is not installed")
    if version_numbers(installed) < version_numbers(pins[package]):
        missing(f"the Python package {package} is {installed}, and the test needs {pins[package]} or later")


def version_numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]


if __name__ == "__main__":
    # Prints why the first of these modules is unavailable, or nothing.
    try:
        for argument in sys.argv[1:]:
            require_package(argument)
    except unittest.SkipTest as reason:
        print(reason)
