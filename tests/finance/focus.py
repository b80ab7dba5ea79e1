"""Checks a FOCUS export with the validator of focus-data-toolkit."""

import subprocess
from pathlib import Path

import tools


def validate(folder: Path) -> None:
    commands = [["validate", "--dataset", path.stem.replace("_", "-"), str(path)] for path in folder.glob("*.csv")]
    for command in [["validate-bundle", "--directory", str(folder)], *commands]:
        done = subprocess.run([tools.program("focus-toolkit"), *command], check=False, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
