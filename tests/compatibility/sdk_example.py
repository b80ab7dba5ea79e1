"""Checks the dependencies of examples/rust-producer, and sends usage with the program that the workspace built of it.

python3 tests/compatibility/sdk_example.py --programs target/debug
"""

import argparse
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from harness import ROOT, Failure, Installation

EXAMPLE = ROOT / "examples/rust-producer"

OUR_PACKAGES = {"reckoner-core", "reckoner-proto", "reckoner-sdk"}

# Packages for PDF, fonts, Excel, Parquet and terminals.
UNWANTED = re.compile(
    r"pdf|font|ttf|svg|rustybuzz|subsetter|calamine|xlsx|^zip$|parquet|arrow"
    r"|clap|anst(yle|ream)|term|^console$|indicatif|comfy"
)


def check_packages() -> None:
    tree = subprocess.check_output(["cargo", "tree", "--prefix=none", "--edges=normal,build"], cwd=EXAMPLE, text=True)
    packages = {line.split()[0] for line in tree.splitlines()} - {EXAMPLE.name}
    ours = {name for name in packages if name.startswith("reckoner-")}
    unwanted = sorted(ours - OUR_PACKAGES | set(filter(UNWANTED.search, packages)))
    if unwanted or ours != OUR_PACKAGES:
        raise Failure(f"reckoner-sdk pulls in {unwanted}; move the code that needs them to another crate")
    print(f"the example compiles {len(packages)} packages")


def check_usage(programs: Path) -> None:
    with tempfile.TemporaryDirectory() as folder, Installation(programs / "reckoner", Path(folder)) as reckoner:
        reckoner.set_clock("2026-09-20T12:00:00")
        reckoner.serve("data")
        reckoner.run(f"apply -f {ROOT / 'examples/quickstart'}")
        token = reckoner.json("token create gateway --role producer")["text"]
        program, environment = programs.resolve() / EXAMPLE.name, reckoner.environment | {"RECKONER_TOKEN": token}
        for expected in ["3 accepted, 0 duplicate, 0 rejected", "0 accepted, 3 duplicate, 0 rejected"]:
            printed = subprocess.check_output([program], env=environment, text=True, timeout=120)
            if printed.strip() != expected:
                raise Failure(f"the example printed {printed!r} instead of {expected!r}")

        # 1,200 + 800 + 500 requests.
        counters = reckoner.json("usage get --customer acme --cycle 2026-09")["counters"]
        if [counter["quantity"] for counter in counters] != ["2500"]:
            raise Failure(f"the node counted {counters}")
    print("the example's usage was counted once")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--programs", type=Path, required=True, help="the folder with the workspace's programs")
    programs = parser.parse_args().programs

    # The workspace's versions make the list repeatable.
    shutil.copyfile(ROOT / "Cargo.lock", EXAMPLE / "Cargo.lock")
    check_packages()
    check_usage(programs)


if __name__ == "__main__":
    main()
