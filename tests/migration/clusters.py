"""A test case with a folder for files and any number of single-node clusters."""

import os
import tempfile
import unittest
from decimal import Decimal
from pathlib import Path

from harness import ROOT, Installation

BINARY = Path(os.environ.get("RECKONER_BINARY", ROOT / "target/debug/reckoner"))
CLOCK_VARIABLES = ("LD_PRELOAD", "RECKONER_TESTS_TOLD")


class ClusterTest(unittest.TestCase):
    maxDiff = None

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.offline = self.enterContext(Installation(BINARY, self.folder))
        self.offline.set_clock("2026-12-15T12:00:00")

    def installation(self) -> Installation:
        """All installations share the clock and the folder, and with the folder their secret."""
        installation = self.enterContext(Installation(BINARY, self.folder))
        installation.environment |= {key: self.offline.environment[key] for key in CLOCK_VARIABLES}
        return installation

    def cluster(self, name: str) -> Installation:
        cluster = self.installation()
        cluster.serve(f"data-{name}", flags="--shards 2")
        return cluster

    def write(self, name: str, text: str) -> str:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)
        return name

    def apply(self, cluster: Installation, text: str) -> None:
        cluster.run(f"apply -f {self.write('document.yaml', text)}")

    def assert_rejected(self, cluster: Installation, line: str, pattern: str) -> None:
        done = cluster.attempt(line)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        self.assertRegex(done.stdout + done.stderr, pattern)


def payables(cluster: Installation, customer: str, cycle: str) -> dict[str, Decimal]:
    """The amounts due of a cycle's bills, by their ids."""
    bills = cluster.json(f"bills show --customer {customer} --cycle {cycle}")["bills"]
    return {bill["number"]: Decimal(bill["payable"]) for bill in bills}
