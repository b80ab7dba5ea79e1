"""Other users of a machine can read neither its files nor its metrics, and no listener is sent the cluster secret."""

import os
import socket
import tempfile
import unittest
from contextlib import suppress
from pathlib import Path

from harness import ROOT, Installation, wait_until

BILL = "--customer acme --cycle 2026-09"


class PrivacyTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        self.addCleanup(os.umask, os.umask(0o022))

    def shared(self, name):
        """The files and folders at or under `name` that grant anything to the group or to others."""
        paths = [self.folder / name, *(self.folder / name).rglob("*")]
        return [path for path in paths if path.stat().st_mode & 0o077]

    def test_data_archives_and_exports_belong_to_their_owner_alone(self):
        node = self.node.serve("data", flags="--shards 1")
        for line in [
            "archive set archive",
            f"apply -f {ROOT}/examples/quickstart",
            f"usage push -f {ROOT}/examples/quickstart/usage.jsonl",
            "archive stop",
            f"cycles close {BILL}",
            f"bills export {BILL} --out bills.json",
            "bills print --customer acme --bill acme-0001 --out bill.html",
            "cluster backup --to backup",
            "node restore --from backup --data-dir restored",
        ]:
            self.node.run(line)
        self.node.stop(node)
        self.assertTrue(list(self.folder.glob("archive/*/*.parquet")))
        for name in ["data", "archive", "bills.json", "bill.html", "backup", "restored", ".config/reckoner"]:
            self.assertEqual(self.shared(name), [])

        # Release 0.3.0 left its data directory open.
        (self.folder / "data").chmod(0o755)
        self.node.serve("data")
        self.assertEqual((self.folder / "data").stat().st_mode & 0o777, 0o700)

    def test_metrics_and_the_text_of_readiness_need_a_token_on_the_same_machine(self):
        # A node with so little memory has a finding to report.
        self.node.environment["RECKONER_NODE_MEMORY_MAX_BYTES"] = "10000000"
        self.node.serve("data", flags="--shards 1")
        flags = {"auditor": "auditor", "operator": "operator", "reader": "reader", "revoked": "auditor"}
        tokens = {name: self.node.json(f"token create {name} --role {role}")["text"] for name, role in flags.items()}
        self.node.run("token revoke revoked")
        wait_until("memory is short", lambda: "memory" in self.node.call("GET /readyz", tokens["auditor"])[1])
        for name, expected in [("nobody", 401), ("revoked", 401), ("reader", 403), ("auditor", 200), ("operator", 200)]:
            status, page = self.node.call("GET /metrics", tokens.get(name, ""))
            self.assertEqual((status, "reckoner_ready" in str(page)), (expected, expected == 200), name)
            status, page = self.node.call("GET /readyz", tokens.get(name, ""))
            self.assertEqual((status, "memory" in page), (200, expected == 200), name)

    def overheard(self, line):
        """The bytes that a command sends to a listener that is no node."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.node.run(f"{line} --timeout 1 --endpoint http://127.0.0.1:{listener.getsockname()[1]}", (1, 4))
            listener.setblocking(False)
            sent = b""
            with suppress(BlockingIOError):
                while True:
                    with listener.accept()[0] as connection, connection.makefile("rb") as stream:
                        sent += stream.read()
            return sent

    def test_the_secret_is_never_sent_without_tls(self):
        generated = self.node.run("secret").strip()
        (self.folder / "secret").touch(0o600)
        (self.folder / "secret").write_text(generated)
        sent = self.overheard("cluster status --secret secret")
        self.assertEqual(sent[:2], b"\x16\x03", "a TLS handshake")
        self.assertNotIn(generated.encode(), sent)

        # A comment in the secret's file can have the punctuation of a token.
        for mistake in [generated, f"Bearer {generated}", f"previous {generated}", f"{generated} # eu_west, v0.3"]:
            with self.subTest(mistake.replace(generated, "SECRET")):
                self.node.environment["RECKONER_TOKEN"] = mistake
                self.assertEqual(self.overheard("cluster status"), b"")
