"""Type-checks the Rust programs of every release, unchanged, against the crates of this checkout.

    cargo build --workspace --all-features --bins --tests --message-format=json >target/artifacts.json
    python3 tests/compatibility/rust_programs.py --artifacts target/artifacts.json

The programs are a release's tests of the client and the examples in its documentation. The tests also build replies
and internal types, which may grow. An error that only says that such a type has grown is tolerated. Every other error
fails the check.
"""

import argparse
import io
import json
import lzma
import os
import re
import subprocess
import sys
import tarfile
import tempfile
import textwrap
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import closed_types
import tomllib
from harness import RELEASES, ROOT
from interfaces import FILE_NAME as FACTS_FILE_NAME

FILE_NAME = "programs.tar.xz"
MANIFEST = "programs.json"
HARNESS = "reckoner_tests"
USES_CLIENT = re.compile(r"\breckoner_(client|sdk)\b")

# The compiler's errors for a type that has grown. The group, or else the source at the error, names the type.
GROWTH_ERRORS = [
    r"missing fields? .* in initializer of `(.*)`",
    r"cannot construct `(.*)` with struct literal syntax due to private fields",
    r"fields? .* of struct `(.*)` (?:is|are) private",
    r"non-exhaustive patterns: (.*) not covered",
    r"pattern does not mention fields? .*",
    r"pattern requires `\.\.` due to inaccessible fields",
    r"this pattern has \d+ fields?, but the corresponding tuple .*",
    r"this (?:struct|enum variant) takes \d+ arguments? but .*",
    r"not all trait items implemented, .*",
]


def read_toml(path: Path) -> Any:
    return tomllib.loads(path.read_text())


def record(source: Path, archive: Path) -> None:
    """Stores the programs of a checkout, with a manifest that lists the crates that each program may use."""
    listing = subprocess.run(["git", "ls-files", "-z"], cwd=source, stdout=subprocess.PIPE, text=True, check=True)
    tracked = [name for name in listing.stdout.split("\0") if name]
    stored = [name for name in tracked if re.match(r"client/(\w+/)?tests/.*\.rs$|tests/(src|it|data)/", name)]
    files = {name: (source / name).read_bytes() for name in stored}
    roots = {name: name.split("/tests/")[0] for name in stored if re.match(r"client/.*tests/(\w+/main|\w+)\.rs$", name)}

    files["tests/src/with_tests.rs"] = harness_with_tests(source).encode()
    roots["tests/src/with_tests.rs"] = "tests"
    for name in (name for name in tracked if re.match(r"client/.*\.(rs|md)$|docs/.*\.md$|README\.md$", name)):
        for number, example in enumerate(examples(source / name), 1):
            root = f"examples/{re.sub(r'[/.-]', '_', name)}_{number}.rs"
            files[root] = f"fn main() {{ let _ = || {{\n{example}}}; }}\n".encode()
            roots[root] = package_of(source, name)

    edition = read_toml(source / "Cargo.toml")["workspace"]["package"]["edition"]
    programs = {root: crates_of(source / package) for root, package in roots.items()}
    files[MANIFEST] = json.dumps({"edition": edition, "programs": programs}, indent=1).encode()
    with tarfile.open(archive, "x:xz") as tar:
        for name, content in sorted(files.items()):
            header = tarfile.TarInfo(name)
            header.size = len(content)
            tar.addfile(header, io.BytesIO(content))


def harness_with_tests(source: Path) -> str:
    """A crate root that joins the test harness and those of its tests that use the client.

    They cannot be two crates, because the compiler writes no metadata for a library that has a tolerated error.
    """
    tests = source / "tests/it"
    modules = [
        f"    pub mod {name};\n"
        for name in re.findall(r"^mod (\w+);", (tests / "main.rs").read_text(), re.MULTILINE)
        if any(
            USES_CLIENT.search(path.read_text()) for path in [*tests.glob(f"{name}.rs"), *tests.glob(f"{name}/*.rs")]
        )
    ]
    joined = f'extern crate self as {HARNESS};\nuse it::*;\n#[path = "../it"]\nmod it {{\n{"".join(modules)}}}\n'
    return f"{(source / 'tests/src/lib.rs').read_text()}\n{joined}"


def examples(path: Path) -> Iterator[str]:
    """The Rust code blocks of a Markdown page or of a source file's documentation, with their hidden lines."""
    text, is_source = path.read_text(), path.suffix == ".rs"
    if is_source:
        text = "".join(re.findall(r"^ *//[/!] ?(.*\n)", text, re.MULTILINE))
    for label, code in re.findall(r"^ *```(.*)\n((?:.*\n)*?) *```$", text, re.MULTILINE):
        tags = set(re.findall(r"\w+", label))
        if tags <= {"rust", "no_run", "should_panic"} and (tags or is_source):
            yield re.sub(r"^ *#( |$)", "", textwrap.dedent(code), flags=re.MULTILINE)


def package_of(source: Path, name: str) -> str:
    """The package whose dependencies an example may use. A page outside of all packages describes the client."""
    folders = (folder for folder in Path(name).parents if folder.name and (source / folder / "Cargo.toml").exists())
    return str(next(folders, "client"))


def crates_of(package: Path) -> list[str]:
    manifest = read_toml(package / "Cargo.toml")
    names = [manifest["package"]["name"], *manifest.get("dependencies", {}), *manifest.get("dev-dependencies", {})]
    return sorted({name.replace("-", "_") for name in names} - {HARNESS})


def built_libraries(artifacts: Path, lock_file: Path) -> dict[str, Path]:
    """The file of each library that cargo has built, by crate name."""
    packages = read_toml(lock_file)["package"]
    direct = {name for package in packages if "source" not in package for name in package.get("dependencies", [])}

    def preference(artifact: Any) -> tuple[bool, bool, int]:
        # Of several versions, take the one that the workspace uses. A second build of one version is for build scripts
        # and macros, and is not optimised.
        package = artifact["package_id"].rpartition("#")[2].replace("@", " ")
        return package in direct, artifact["profile"]["opt_level"] != "0", len(artifact["features"])

    messages = (json.loads(line) for line in artifacts.read_text().splitlines() if line.startswith("{"))
    built = [message for message in messages if message["reason"] == "compiler-artifact"]
    return {
        artifact["target"]["name"]: Path(name)
        for artifact in sorted(built, key=preference)
        for name in artifact["filenames"]
        if name.endswith((".rlib", ".so", ".dylib"))
    }


def compile_errors(root: Path, edition: str, crates: list[str], libraries: dict[str, Path]) -> list[Any]:
    """The compiler's errors for one program. A crate that was not built is an error only if the program uses it."""
    command = ["rustc", str(root), "--test", f"--edition={edition}", "--emit=metadata", f"--out-dir={root.parent}"]
    # Types have similar names, so errors must give their full paths. That option needs RUSTC_BOOTSTRAP.
    command += [
        "--cap-lints=allow",
        "--error-format=json",
        "-Ztrim-diagnostic-paths=no",
        "-Zwrite-long-types-to-disk=no",
    ]
    command += [f"-Ldependency={folder}" for folder in {path.parent for path in libraries.values()}]
    command += [f"--extern={crate}={libraries[crate]}" for crate in crates if crate in libraries]
    # The programs never run, so the variables that cargo would set need no real values.
    sources = "".join(path.read_text() for path in root.parents[1].rglob("*.rs"))
    variables = dict.fromkeys(re.findall(r'env!\("(CARGO_(?:MANIFEST|BIN_EXE|PKG|TARGET_TMP)[\w-]*)"', sources), "")
    environment = os.environ | variables | {"RUSTC_BOOTSTRAP": "1"}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    messages = [json.loads(line) for line in result.stderr.splitlines() if line.startswith("{")]
    errors = [
        message
        for message in messages
        if message["level"].startswith("error") and not message["message"].startswith("aborting due to")
    ]
    if result.returncode != int(bool(errors)):
        errors.append({"message": "", "rendered": f"rustc exited with {result.returncode}\n{result.stderr}"})
    return errors


class Growth:
    """Tells which errors come from the growth of a released type that is not closed."""

    def __init__(self, facts: set[str]) -> None:
        self.closed = closed_types.parse(facts)
        # Programs import types, and types move between crates, so a path is looked up by its ending.
        self.paths: dict[str, list[str]] = defaultdict(list)
        for path in (fact.removeprefix("rust ") for fact in facts if re.fullmatch(r"rust [\w:]+", fact)):
            for ending in endings(path):
                self.paths[ending].append(path)

    def explains(self, error: Any) -> bool:
        match = next(filter(None, (re.fullmatch(pattern, error["message"]) for pattern in GROWTH_ERRORS)), None)
        if match is None:
            return False
        if error["message"].startswith("non-exhaustive"):
            # Each missing pattern names the new variant last, after the variants that wrap it.
            patterns = [re.findall(r"([\w:]+)::\w+", pattern) for pattern in re.findall(r"`(.*?)`", match[1])]
            return all(enums and self.may_grow(enums[-1]) for enums in patterns)
        name = re.match(r"(?:impl(?:<.*?>)? )?(\w+(?:::\w+)*)", match[1] if match.groups() else source_at(error))
        return name is not None and self.may_grow(name[1])

    def may_grow(self, name: str) -> bool:
        """An ambiguous name passes if one of its types may grow. `interfaces.py` still guards the closed ones."""
        candidates = next((self.paths[ending] for ending in endings(name) if ending in self.paths), [])
        return any(path not in self.closed for path in candidates)


def endings(path: str) -> list[str]:
    names = path.split("::")
    return ["::".join(names[start:]) for start in range(len(names))]


def source_at(error: Any) -> str:
    """The source from where the pattern, expression or block with the error starts."""
    file_name = next(span["file_name"] for span in error["spans"] if span["is_primary"])
    spans = (span for span in error["spans"] if span["file_name"] == file_name)
    first = min(spans, key=lambda span: span["byte_start"])
    line, start = str(first["text"][0]["text"]), first["column_start"] - 1
    # The error for a tuple pattern points at its fields, behind the name.
    if "corresponding tuple" in error["message"] and (name := re.search(r"[\w:]+\($", line[:start])):
        start = name.start()
    return line[start:]


def check(release: Path, libraries: dict[str, Path]) -> bool:
    growth = Growth(set(lzma.decompress((release / FACTS_FILE_NAME).read_bytes()).decode().splitlines()))
    with tempfile.TemporaryDirectory() as folder, tarfile.open(release / FILE_NAME) as tar:
        tar.extractall(folder, filter="data")
        manifest = json.loads(Path(folder, MANIFEST).read_text())
        passed = bool(manifest["programs"] and growth.closed)
        if not passed:
            print(f"release {release.name}: its programs or its closed types were not recorded")
        for root, crates in manifest["programs"].items():
            start = time.monotonic()
            errors = compile_errors(Path(folder, root), manifest["edition"], crates, libraries)
            broken = [error["rendered"].replace(f"{folder}/", "") for error in errors if not growth.explains(error)]
            counts = f"{len(broken)} errors, {len(errors) - len(broken)} tolerated"
            print(f"release {release.name}: {root}: {counts}, {time.monotonic() - start:.0f} s", *broken[:20], sep="\n")
            passed &= not broken
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--artifacts", type=Path, required=True, help="the JSON messages of cargo build")
    arguments = parser.parse_args()
    libraries = built_libraries(arguments.artifacts, ROOT / "Cargo.lock")
    results = [check(archive.parent, libraries) for archive in sorted(RELEASES.glob(f"*/{FILE_NAME}"))]
    if not results:
        print(f"nothing was compiled: no folder in {RELEASES} has {FILE_NAME}")
    elif not all(results):
        print("The programs of a release must keep compiling. Restore what they use, and add new items beside it.")
    return int(not results or not all(results))


if __name__ == "__main__":
    sys.exit(main())
