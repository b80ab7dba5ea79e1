"""The stored data of release db8d293 is recognised and left alone."""

import os
import shutil
import tempfile
import unittest
from pathlib import Path

from harness import RELEASES, ROOT, Installation

BINARY = Path(os.environ.get("RECKONER_BINARY", ROOT / "target/debug/reckoner"))


class Db8d293(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.unpack_archive(RELEASES / "db8d293/db8d293.tar.xz", self.folder)
        self.reckoner = self.enterContext(Installation(BINARY, self.folder))
        self.reckoner.set_clock("2026-12-15T12:00:00")

    def files(self):
        paths = [path for name in ["data", "backup"] for path in (self.folder / name).rglob("*")]
        return {path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes()) for path in paths}

    def test_its_stored_data_is_recognised_before_any_write(self):
        (self.folder / "data/LOCK").unlink()
        before = self.files()
        for line in [
            "serve --data-dir data --listen 127.0.0.1:0",
            "doctor --data-dir data --listen 127.0.0.1:0",
            "node recover --data-dir data --apply --accept-loss",
            "node restore --from backup --data-dir new",
            "cluster backup verify backup",
            "bills verify exported.json",
        ]:
            done = self.reckoner.attempt(line)
            with self.subTest(line):
                self.assertEqual(done.returncode, 1)
                self.assertRegex(done.stdout + done.stderr, "release db8d293.*docs/operate/upgrade.md")
                self.assertNotIn("damaged", done.stdout + done.stderr)
        self.assertEqual(self.files(), before)
        self.assertFalse((self.folder / "new").exists())
