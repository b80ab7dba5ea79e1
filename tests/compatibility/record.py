"""Records the fixtures and interfaces of a release. Run it once, with the release's own binary:

    python3 tests/compatibility/record.py --source CHECKOUT --binary CHECKOUT/target/release/reckoner

It writes tests/releases/COMMIT, and refuses to replace what is there.
"""

import argparse
import json
import lzma
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path
from typing import Any

import interfaces
import scenario
from harness import RELEASES, Failure, Installation

KINDS = {"anniversary", "interim", "correction", "purchase", "shortfall", "refund"}


def save_bills(installation: Installation) -> None:
    """Exports every cycle that has bills, and prints every bill."""
    kinds = set()
    for folder in ["exported", "printed"]:
        (installation.folder / folder).mkdir()
    for customer in scenario.CUSTOMERS:
        bills = installation.json(f"bills list --customer {customer}")["bills"]
        kinds |= {bill["kind"] for bill in bills}
        for cycle in {bill["cycle"] for bill in bills}:
            installation.run(
                f"bills export --customer {customer} --cycle {cycle} --out exported/{customer}.{cycle}.json"
            )
        for number in (bill["number"] for bill in bills):
            installation.run(
                f"bills print --customer {customer} --bill {number} --out printed/{customer}.{number}.html"
            )
    if kinds != KINDS:
        raise Failure(f"the scenario issued no bill of the kinds {KINDS - kinds}")


def record_data(binary: Path, folder: Path, archive: Path) -> None:
    with Installation(binary, folder) as installation:
        story = scenario.Scenario(installation)
        story.play()

    # The answers come from a copy, so that the stored directory stays as the crash left it.
    shutil.copytree(folder / "data", folder / "copy")
    with Installation(binary, folder) as installation:
        installation.set_clock(scenario.END)
        installation.serve("copy")
        answers: dict[str, Any] = {
            query: scenario.answer(installation, query, story.tokens["admin"]) for query in scenario.queries()
        }
        save_bills(installation)
        # Only a restored directory is sure to have a snapshot of the cluster's metadata.
        installation.run("node restore --from backup --data-dir data-restored")

    manifest = {"now": scenario.END, "tokens": story.tokens, "event": scenario.EVENT, "answers": answers}
    (folder / "manifest.json").write_text(json.dumps(manifest, indent=1))
    names = ["manifest.json", ".config", "data", "data-restored", "backup", "exported", "printed"]
    names += [line.split()[-1] for line, _ in story.outputs if line.startswith("usage push")]
    with tarfile.open(archive, "w:xz") as tar:
        for name in names:
            tar.add(folder / name, name)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", type=Path, required=True, help="a checkout of the release's commit")
    parser.add_argument("--binary", type=Path, required=True, help="the binary built from it")
    arguments = parser.parse_args()
    git = ["git", "-C", arguments.source, "rev-parse", "--short=8", "HEAD"]
    target = RELEASES / subprocess.run(git, capture_output=True, text=True, check=True).stdout.strip()
    if target.exists():
        parser.error(f"{target} exists, and the fixtures of a release are never rewritten")

    with tempfile.TemporaryDirectory() as temporary:
        work, result = Path(temporary, "work"), Path(temporary, "result")
        work.mkdir()
        result.mkdir()
        record_data(arguments.binary, work, result / "stored.tar.xz")
        facts = interfaces.collect(arguments.source, arguments.binary, None)
        (result / interfaces.FILE_NAME).write_bytes(
            lzma.compress("".join(f"{fact}\n" for fact in sorted(facts)).encode())
        )
        shutil.copytree(result, target)
    print(f"wrote {target}; commit it")


if __name__ == "__main__":
    main()
