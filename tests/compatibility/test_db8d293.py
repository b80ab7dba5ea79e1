"""Programs written against release db8d293 still work, and its stored data is recognised and left alone."""

import json
import os
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

from harness import RELEASES, ROOT, Installation
from test_releases import differences

BINARY = Path(os.environ.get("RECKONER_BINARY", ROOT / "target/debug/reckoner"))

# Hashes follow the encoding of bodies and documents, balances have other names, and there is a further stage.
NOT_RESTORED = {"body", "body_hash", "previous_hash", "hash", "issued_at", "balances", "stages"}


def restored_part(value):
    if isinstance(value, dict):
        return {key: restored_part(item) for key, item in value.items() if key not in NOT_RESTORED}
    return [restored_part(item) for item in value] if isinstance(value, list) else value


def field(number, text):
    """A short string or message field of protobuf."""
    data = text.encode() if isinstance(text, str) else text
    length = bytes([len(data)]) if len(data) < 128 else bytes([len(data) % 128 + 128, len(data) // 128])
    return bytes([number << 3 | 2]) + length + data


class Db8d293(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        with tarfile.open(RELEASES / "db8d293/db8d293.tar.xz") as tar:
            tar.extractall(self.folder, filter="data")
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

    def test_its_commands_and_documents_give_its_answers(self):
        self.reckoner.environment["RECKONER_NODE_INSECURE"] = "true"
        self.reckoner.serve("new", flags="--insecure --shards 1")
        self.reckoner.run("apply -f prices.yaml -f acme.yaml")
        self.reckoner.run("usage push -f 1.csv")
        self.assertEqual(self.reckoner.json("bills close --root acme --cycle 2026-01")["root"], "acme")
        self.reckoner.run("usage push -f 7.csv")

        answers = json.loads((self.folder / "answers.json").read_text())
        lines = [line for line in answers if line.endswith("2026-01") or line.startswith("usage get")]
        self.assertEqual(len(lines), 3)
        for line in lines:
            with self.subTest(line):
                self.assertEqual(list(differences(restored_part(answers[line]), self.reckoner.json(line))), [])

        self.assertNotIn('"root"', self.reckoner.run("bills show --customer acme --cycle 2026-01 -o json"))
        self.assertEqual(
            self.reckoner.json("bills explain --root acme --cycle 2026-01 --number acme-0001")["root"], "acme"
        )
        self.assertEqual(self.reckoner.json("bills close --all --cycle 2026-02")["roots"], 1)
        self.assertEqual(self.reckoner.json("accounts list")["hierarchies"][0]["root"], "acme")
        [shard] = self.reckoner.json("cluster shards list")
        self.assertEqual((shard["hierarchies"], shard["wanted"]), (1, [1]))
        self.reckoner.run("cluster nodes restore 1 --plan")
        self.reckoner.run("cluster shards stop --plan")
        self.assertNotIn("--root", self.reckoner.run("bills show --help"))

    def grpc(self, method, message, token):
        """Returns the headers and the reply as bytes."""
        headers = ["content-type: application/grpc", "te: trailers", f"authorization: Bearer {token}"]
        command = ["curl", "-si", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@-"]
        command += [word for header in headers for word in ["-H", header]]
        frame = b"\0" + len(message).to_bytes(4, "big") + message
        url = f"http://{self.reckoner.address}/{method}"
        # A node rejects a caller before it reads the message. Older versions of curl drop an answer that comes so early.
        answers = (
            subprocess.run([*command, url], input=frame, capture_output=True, timeout=60, check=False).stdout
            for _ in range(100)
        )
        return next(filter(None, answers), b"")

    def test_its_grpc_paths_work_under_the_same_authorization(self):
        self.reckoner.serve("new", flags="--shards 1")
        self.reckoner.run("apply -f prices.yaml")
        roles = {"all": "producer,reader,billing,operator", "meter": "producer"}
        tokens = {
            name: self.reckoner.json(f"token create {name} --role {role}")["text"] for name, role in roles.items()
        }
        hierarchy = {
            "kind": "Hierarchy",
            "root": "acme",
            "catalogue": "shop",
            "cycles": {"first": "2026-01", "close": "manual"},
        }
        apply = field(1, "job-1") + field(2, field(1, "Hierarchy") + field(2, json.dumps(hierarchy)))
        self.assertIn(b"grpc-status: 7", self.grpc("reckoner.v1.Cluster/Apply", apply, tokens["meter"]))
        self.assertIn(b"grpc-status: 16", self.grpc("reckoner.v1.Accounts/List", b"", "rk_none"))

        catalogue = self.reckoner.json("catalogue list")["versions"][0]
        for method, message, expected in [
            ("Cluster/Apply", apply, b"job-1"),
            # Field 2 waits for the job for 16 seconds at most.
            ("Cluster/Job", field(1, "job-1") + b"\x10\xff\x7f", b"done"),
            ("Accounts/Resolve", field(1, "acme"), b"shop"),
            ("Accounts/List", b"", b"acme"),
            ("Accounts/Show", field(1, "acme"), b"EUR"),
            ("Accounts/Documents", field(1, "acme"), b'"Hierarchy"'),
            ("Catalogue/List", b"", b"EUR"),
            ("Catalogue/Show", field(1, "shop"), b'"Catalogue"'),
            ("Catalogue/Blob", field(1, bytes.fromhex(catalogue["hash"])), b'"Catalogue"'),
            ("Usage/GetUsage", field(1, "acme"), b"2026-01"),
            # It needs the secret, and the rejection names the current method.
            ("Cluster/Init", b"", b"Founding.Init"),
        ]:
            with self.subTest(method):
                self.assertIn(expected, self.grpc(f"reckoner.v1.{method}", message, tokens["all"]))
