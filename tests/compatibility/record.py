"""Records the fixtures and interfaces of a release. Run it once, with the release's own binary:

    python3 tests/compatibility/record.py --source CHECKOUT --binary CHECKOUT/target/release/reckoner

It writes the files that tests/releases/COMMIT lacks, and never replaces one.
"""

import argparse
import json
import lzma
import shutil
import subprocess
import tarfile
import tempfile
from datetime import datetime
from pathlib import Path
from typing import Any

import interfaces
import required_data
import rust_programs
import scenario
from harness import RELEASES, Installation

FILE_NAMES = {"stored": "stored.tar.xz", "interfaces": interfaces.FILE_NAME, "programs": rust_programs.FILE_NAME}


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


def record_data(binary: Path, folder: Path, archive: Path) -> None:
    with Installation(binary, folder) as installation:
        story = scenario.Scenario(installation)
        story.play()

    # The answers come from a copy, so that the stored directory stays as the crash left it.
    shutil.copytree(folder / "data", folder / "copy")
    with Installation(binary, folder) as installation:
        installation.set_clock(scenario.END)
        node = installation.serve("copy")
        required_data.check(installation, "data", story.tokens["admin"], has_tail=True)
        answers: dict[str, Any] = {
            query: scenario.answer(installation, query, story.tokens["admin"]) for query in scenario.queries()
        }
        save_bills(installation)
        # Only a restored directory is sure to have a snapshot of the cluster's metadata.
        installation.run("node restore --from backup --data-dir data-restored")

        installation.stop(node)
        installation.run("node restore --from backup --data-dir copy-restored")
        installation.serve("copy-restored")
        required_data.check(installation, "data-restored", story.tokens["admin"], has_tail=False)

    manifest = {"now": scenario.END, "tokens": story.tokens, "event": scenario.EVENT, "answers": answers}
    (folder / "manifest.json").write_text(json.dumps(manifest, indent=1))
    names = ["manifest.json", ".config", "data", "data-restored", "backup", "exported", "printed"]
    names += [line.split()[-1] for line, _ in story.outputs if line.startswith("usage push")]
    with tarfile.open(archive, "w:xz") as tar:
        for name in names:
            tar.add(folder / name, name, filter=without_origin)


def record_interfaces(source: Path, binary: Path, rustdoc: Path | None, file: Path) -> None:
    facts = interfaces.collect(source, binary, rustdoc)
    file.write_bytes(lzma.compress("".join(f"{fact}\n" for fact in sorted(facts)).encode()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", type=Path, required=True, help="a checkout of the release's commit")
    parser.add_argument("--binary", type=Path, required=True, help="the binary built from it")
    parser.add_argument("--only", choices=FILE_NAMES, help="record only this file")
    parser.add_argument("--rustdoc", type=Path, help="a folder with rustdoc's JSON of the crates; built if absent")
    arguments = parser.parse_args()
    git = ["git", "-C", arguments.source, "rev-parse", "--short=8", "HEAD"]
    target = RELEASES / subprocess.run(git, capture_output=True, text=True, check=True).stdout.strip()
    wanted = [arguments.only] if arguments.only else list(FILE_NAMES)
    missing = [part for part in wanted if not (target / FILE_NAMES[part]).exists()]
    if not missing:
        names = " and ".join(FILE_NAMES[part] for part in wanted)
        parser.error(f"{target} already has {names}, and the fixtures of a release are never rewritten")

    for part in missing:
        with tempfile.TemporaryDirectory() as temporary:
            result = Path(temporary, FILE_NAMES[part])
            if part == "stored":
                record_data(arguments.binary, Path(temporary), result)
            elif part == "programs":
                rust_programs.record(arguments.source, result)
            else:
                record_interfaces(arguments.source, arguments.binary, arguments.rustdoc, result)
            target.mkdir(exist_ok=True)
            with (target / result.name).open("xb") as file:
                file.write(result.read_bytes())
        print(f"wrote {target / result.name}; commit it")


if __name__ == "__main__":
    main()
