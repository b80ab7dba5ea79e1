"""A node whose volume was rolled back to a snapshot does not help to elect a leader that lacks acknowledged writes."""

import json
import os
import signal
import tempfile
import unittest
from pathlib import Path

from harness import ROOT, Installation, free_address, wait_until

ESTIMATE = "bills estimate --customer acme --cycle 2026-09"


class RollbackTest(unittest.TestCase):
    """Only the nodes `witness` and `victim` get a write. Then `victim` loses it, and `behind` never had it."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.reckoner = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        self.nodes = {"witness": self.reckoner.serve("witness", flags="--shards 1")}
        self.addresses = {"witness": self.reckoner.address, "victim": free_address(), "behind": free_address()}
        self.reckoner.environment["RECKONER_ENDPOINT"] = ",".join(self.addresses.values())
        self.start("victim", "behind")
        self.reckoner.run("cluster status --wait 3 --timeout 120")
        self.reckoner.run(f"apply -f {ROOT}/examples/quickstart")

        peers = self.folder / "victim/peers.json"
        wait_until("the victim knows its peers", lambda: peers.exists() and len(json.loads(peers.read_text())) == 2)
        self.kill("victim")
        snapshot = {path: path.read_bytes() for path in (self.folder / "victim").rglob("*") if path.is_file()}
        generation = self.generation("victim")
        self.start("victim")
        wait_until("the others know of the restart", lambda: min(map(self.generation, self.addresses)) > generation)
        self.reckoner.run("cluster status --wait 3 --timeout 120")
        self.kill("behind")
        self.reckoner.run(f"usage push -f {ROOT}/examples/quickstart/usage.jsonl")
        self.kill("victim")
        self.kill("witness")
        self.roll_back(snapshot)

    def start(self, *names):
        for name in names:
            join = "" if name == "witness" else f"--join {self.addresses['witness']}"
            line = f"serve --data-dir {name} --listen {self.addresses[name]} {join}"
            self.nodes[name] = self.reckoner.spawn(line, f"{name}.log")

    def kill(self, name):
        self.reckoner.stop(self.nodes.pop(name), signal.SIGKILL)

    def generation(self, name):
        """The victim's generation, as this node has stored it."""
        victim = json.loads((self.folder / "victim/identity.json").read_text())["node_id"]
        file = self.folder / name / "generations.json"
        return json.loads(file.read_text()).get(str(victim), 0) if file.exists() else 0

    def roll_back(self, snapshot):
        """Keeps the inodes and leaves unchanged files alone, so that the file system shows no sign of a copy."""
        for path in list((self.folder / "victim").rglob("*")):
            if path.is_file() and path not in snapshot:
                path.unlink()
        for path, content in snapshot.items():
            if not path.exists() or path.read_bytes() != content:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)

    def check_that_the_write_survives(self):
        """The two nodes without the write are a majority, but have to wait for the third."""
        status = f"cluster status --endpoint {self.addresses['victim']}"
        wait_until("the status names the cause", lambda: "may be stale" in self.reckoner.attempt(status).stderr)
        done = self.reckoner.attempt(f"{ESTIMATE} --timeout 6")
        self.assertEqual(done.returncode, 4, done.stdout + done.stderr)

        self.start("witness")
        self.reckoner.run("cluster status --wait 3 --timeout 120")
        self.assertIn("26.64", self.reckoner.run(ESTIMATE))
        # The victim has caught up, so it counts towards a majority again.
        self.kill("witness")
        self.assertIn("26.64", self.reckoner.run(ESTIMATE))

    def test_the_node_learns_at_its_start_and_remembers_across_a_restart(self):
        self.start("behind")
        wait_until("the other node answers", lambda: self.reckoner.attempt("cluster status --timeout 2").stdout)
        self.start("victim")
        wait_until("the victim notices", lambda: "rolled back" in (self.folder / "victim.log").read_text())
        self.kill("behind")
        self.kill("victim")
        self.start("victim", "behind")
        self.check_that_the_write_survives()

    def test_a_node_that_started_alone_stops_when_it_learns(self):
        self.start("victim")
        wait_until("the victim answers", lambda: self.reckoner.attempt("cluster status --timeout 2").stdout)
        self.start("behind")
        self.assertNotEqual(self.nodes["victim"].wait(60), 0)
        self.assertIn("rolled back", (self.folder / "victim.log").read_text())
        self.start("victim")
        self.check_that_the_write_survives()
