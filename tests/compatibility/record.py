"""Records the stored data of a release. Run it once, with the release's own binary:

    python3 tests/compatibility/record.py --source CHECKOUT --binary CHECKOUT/target/release/reckoner

It writes tests/releases/COMMIT/stored.tar.xz, and never replaces that file.
"""

import argparse
import io
import json
import lzma
import shutil
import subprocess
import tarfile
import tempfile
from datetime import datetime
from pathlib import Path
from typing import Any

import operations
import required_data
import scenario
from harness import RELEASES, Failure, Installation


def save_bills(installation: Installation) -> None:
    """Exports every cycle that has bills, and prints every bill."""
    for folder in ["exported", "printed"]:
        (installation.folder / folder).mkdir()
    for customer in scenario.CUSTOMERS:
        bills = installation.json(f"bills list --customer {customer}")["bills"]
        for cycle in {bill["cycle"] for bill in bills}:
            installation.run(
                f"bills export --customer {customer} --cycle {cycle} --out exported/{customer}.{cycle}.json"
            )
        for number in (bill["number"] for bill in bills):
            installation.run(
                f"bills print --customer {customer} --bill {number} --out printed/{customer}.{number}.html"
            )


def without_origin(member: tarfile.TarInfo) -> tarfile.TarInfo:
    """Removes the user and the real time of the recording from an archive member."""
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    member.mtime = int(datetime.fromisoformat(scenario.END + "+00:00").timestamp())
    return member


def record_answers(binary: Path, stored: Path, copy: Path, story: scenario.Scenario) -> dict[str, Any]:
    """Checks the stored data, and adds its bills and a restored directory. Returns the answers to the queries."""
    # A node changes its data directory and its usage archive, which must stay as the crash left them.
    shutil.copytree(stored, copy)
    token = story.tokens["admin"]
    with Installation(binary, copy) as installation:
        installation.set_clock(scenario.END)
        # Only a restored directory is sure to have a snapshot of the cluster's metadata.
        installation.run("node restore --from backup --data-dir data-restored")
        shutil.copytree(copy / "data-restored", stored / "data-restored")
        required_data.check_files(installation, stored)

        node = installation.serve("data")
        operations.await_close(installation)
        required_data.check(installation, stored / "data", story, has_tail=True)
        answers = {query: scenario.answer(installation, query, token) for query in scenario.queries()}
        save_bills(installation)

        installation.stop(node)
        installation.serve("data-restored")
        operations.await_close(installation)
        required_data.check(installation, stored / "data-restored", story, has_tail=False)
    for name in ["exported", "printed"]:
        shutil.copytree(copy / name, stored / name)
    return answers


def record(binary: Path, folder: Path) -> bytes:
    """Plays the scenario in an empty folder, and returns the contents of stored.tar.xz."""
    stored = folder / "stored"
    stored.mkdir()
    with Installation(binary, stored) as installation:
        story = scenario.Scenario(installation)
        story.play()
    answers = record_answers(binary, stored, folder / "copy", story)
    manifest = {"now": scenario.END, "tokens": story.tokens, "event": scenario.EVENT, "link": story.self_serve.link}
    (stored / "manifest.json").write_text(json.dumps(manifest | {"answers": answers}, indent=1))

    names = ["manifest.json", ".config", "data", "data-restored", "backup", "exported", "printed", "archive"]
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name in [*names, operations.REPOSITORY, operations.KEY_FILE, *story.usage_files]:
            tar.add(stored / name, name, filter=without_origin)
    if bytes(folder) in buffer.getvalue():
        raise Failure(f"the data names the folder {folder}, so it would not work elsewhere")
    # The largest dictionary finds the repetitions between the data directories and the backup.
    return lzma.compress(buffer.getvalue(), preset=9)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", type=Path, required=True, help="a checkout of the release's commit")
    parser.add_argument("--binary", type=Path, required=True, help="the binary built from it")
    arguments = parser.parse_args()
    git = ["git", "-C", arguments.source, "rev-parse", "--short=8", "HEAD"]
    commit = subprocess.run(git, capture_output=True, text=True, check=True).stdout.strip()
    target = RELEASES / commit / "stored.tar.xz"
    if target.exists():
        parser.error(f"{target} exists, and the fixtures of a release are never rewritten")

    with tempfile.TemporaryDirectory() as folder:
        contents = record(arguments.binary, Path(folder))
    target.parent.mkdir(exist_ok=True)
    target.write_bytes(contents)
    print(f"wrote {target}; commit it")


if __name__ == "__main__":
    main()
