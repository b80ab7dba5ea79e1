"""Upgrades three real nodes one by one under load, and rolls one back before the last is upgraded.

    python3 tests/compatibility/rolling_upgrade.py --old RELEASED_BINARY --new target/release/reckoner

The old binary is that of release 0.3.0 or later, and the load comes from its command line. In every phase customers
sign up and make changes, a month is closed and a bill is refunded, so replicas of both versions have to agree on bills.
Each node also answers the calls of request_fields.py. This is not part of CI, which has no released binary.
"""

import argparse
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from decimal import Decimal
from pathlib import Path

import request_fields
import scenario
from harness import Failure, Installation, expect, free_address, storage_format, wait_until

RECORDS_PER_FILE = 200

# The machine version and the storage format of release 0.3.0.
OLDEST_ROLLING_VERSION = 3


def versions(installation: Installation) -> set[float]:
    """The machine versions and the storage format of the node that an installation calls."""
    return {*installation.metric("reckoner_machine_version"), *installation.metric("reckoner_storage_format")}


class Cluster:
    def __init__(self, old: Installation, new: Installation) -> None:
        self.old, self.new = old, new
        self.addresses = [free_address() for _ in range(3)]
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.month, self.sign_ups, self.released, self.token = 0, 0, 0, ""
        for installation in (old, new):
            installation.environment["RECKONER_ENDPOINT"] = ",".join(self.addresses)

    def found(self) -> None:
        for at in range(3):
            self.start(at, self.old.binary)
        init = f"cluster init --shards 4 --endpoint {self.addresses[0]}"
        wait_until("the cluster is founded", lambda: self.old.attempt(init).returncode == 0)
        self.wait()
        self.old.run("apply -f documents.yaml")
        self.old.run("accounts import customers.csv --catalogue simple --contracts contracts.yaml --close manual")
        self.token = self.old.json("token create admin --role reader,billing")["text"]
        # Every release so far has the same number for its machine version and its storage format.
        self.released = storage_format(self.old.folder / "data-0")

    def start(self, at: int, binary: Path) -> None:
        if at in self.nodes:
            self.old.stop(self.nodes[at])
        line = f"serve --data-dir data-{at} --listen {self.addresses[at]} --join {','.join(self.addresses)}"
        self.nodes[at] = self.old.spawn(line, f"node-{at}.log", binary)

    def wait(self) -> None:
        wait_until("all replicas are complete", lambda: self.new.attempt("cluster status --wait 3").returncode == 0)

    def versions(self, at: int) -> set[float]:
        self.new.address = self.addresses[at]
        return versions(self.new)

    def await_switch(self) -> None:
        wait_until("all nodes have switched", lambda: all(min(self.versions(at)) > self.released for at in range(3)))

    def change_customers(self, cycle: str) -> None:
        """Adds a customer who tops up, and gives a subscriber a credit and one more seat."""
        terms = f"--catalogue shop --plan basic --since {cycle}-01 --close manual"
        self.old.run(f"customers create wallet-{self.month} {terms}")
        self.old.run(f"customers top-up wallet-{self.month} --id order --amount 20")
        if self.month == 1:
            self.old.run(f"customers create subscriber {terms}")
        self.old.run(f"customers credit subscriber --id goodwill-{self.month} --amount 5 --effective {cycle}")
        self.old.run(f"subscriptions change pro --seats {self.month} --customer subscriber --from {cycle}-01")

    def check_changed_customers(self, cycle: str) -> None:
        for customer, amount in [("subscriber", 160 + 10 * self.month - 5), (f"wallet-{self.month}", 100)]:
            bills = self.old.json(f"bills list --customer {customer} --cycle {cycle}")["bills"]
            expect(f"{customer} pays for {cycle}", sum(Decimal(bill["payable"]) for bill in bills), amount)

    def call_each_node(self) -> None:
        """Signs customers up until each node leads the shard of one, and makes the further calls for that customer."""
        self.old.run("cluster leaders balance --apply --watch")
        status = self.old.json("cluster status", (0, 3))
        addresses = {node["id"]: node["address"] for node in status["nodes"]}
        leaders = {shard["id"]: addresses[shard["leader_node"]] for shard in status["shards"]}
        expect("the nodes that lead shards", len(set(leaders.values())), 3)
        remaining = set(self.addresses)
        while remaining:
            self.sign_ups += 1
            calls = request_fields.Calls(self.old, self.token, f"caller-{self.sign_ups}", min(remaining))
            calls.endpoint = leaders[calls.sign_up()]
            if calls.endpoint in remaining:
                remaining.remove(calls.endpoint)
                calls.make_the_others()

    def run_phase(self) -> None:
        self.month += 1
        cycle = f"2025-{self.month:02}"
        self.change_customers(cycle)
        self.bill(cycle)
        self.check_changed_customers(cycle)
        self.old.run(f"bills refund --customer included --bill included-0001 --amount 1 --reason phase-{self.month}")
        self.call_each_node()
        self.old.run("cluster shards check --watch")

    def bill(self, cycle: str) -> None:
        (self.old.folder / "month.csv").write_text(
            f"{scenario.HEADER}{cycle},plain-1,net,bytes,eu,300,{cycle}-20T00:00:00Z\n"
        )
        self.old.run("usage push -f month.csv")
        self.old.run(f"cycles close --all --cycle {cycle}")
        [bill] = self.old.json(f"bills list --customer plain-1 --cycle {cycle}")["bills"]
        # (30 + 100 x 0.09 + 200 x 0.05) x 1.2
        expect(f"the bill of {cycle}", bill["payable"], "58.80")

    def verify_bills(self, customer: str) -> None:
        for cycle in sorted({bill["cycle"] for bill in self.new.json(f"bills list --customer {customer}")["bills"]}):
            self.new.run(f"bills export --customer {customer} --cycle {cycle} --out bills.json")
            expect(f"{customer} {cycle} verifies", self.new.json("bills verify bills.json")["equal"], True)


def push_until(installation: Installation, end: threading.Event) -> int:
    """Pushes files of one-call records into December until `end`. Returns the number of acknowledged records."""
    sent = 0
    while not end.is_set():
        rows = [f"load-{sent + at},web,api,calls,eu,1,2025-12-01T00:00:00Z\n" for at in range(RECORDS_PER_FILE)]
        (installation.folder / "load.csv").write_text(scenario.HEADER + "".join(rows))
        installation.run("usage push -f load.csv")
        sent += RECORDS_PER_FILE
    return sent


def upgrade(cluster: Cluster) -> None:
    old, new = cluster.old.binary, cluster.new.binary
    for title, at, binary, upgraded in [
        ("upgrade node 1", 0, new, 0),
        ("upgrade node 2", 1, new, 1),
        ("roll node 1 back", 0, old, 1),
        ("upgrade node 1 again", 0, new, 0),
    ]:
        print(title, flush=True)
        cluster.start(at, binary)
        cluster.wait()
        cluster.run_phase()
        expect("machine version and format", cluster.versions(upgraded), {cluster.released})
        status = cluster.new.json("cluster status", (0, 3))
        expect("the health", status["health"], "degraded")
        expect("its reason is the upgrade", "an upgrade is unfinished" in str(status), True)

    print("upgrade node 3", flush=True)
    cluster.start(2, new)
    cluster.wait()
    cluster.await_switch()
    wait_until("the cluster is healthy", lambda: cluster.new.attempt("cluster status").returncode == 0)
    cluster.run_phase()


def check_result(cluster: Cluster, sent: int) -> None:
    new = cluster.new
    counters = new.json("usage get --customer acme --cycle 2025-12")["counters"]
    expect("records counted once", sum(Decimal(counter["quantity"]) for counter in counters), sent)
    # 365.00 were paid and 334.00 credited. Each phase refunded 1.00, and the credit absorbed the first of these.
    refund = new.json("bills refund --customer included --bill included-0001 --amount 365 --reason rest")
    expect("the rest of an old bill", refund["bills"][0]["payable"], f"-{31 - (cluster.month - 1)}.00")
    for customer in ["plain-1", "included", "subscriber"]:
        cluster.verify_bills(customer)

    cluster.start(0, cluster.old.binary)
    expect("the old binary now exits", cluster.nodes[0].wait(60), 1)
    message = f"it has format {storage_format(new.folder / 'data-0')}"
    expect("and names the format", message in (new.folder / "node-0.log").read_text(), True)


@contextmanager
def old_cluster(description: str | None) -> Iterator[Cluster]:
    """Reads the binaries from the command line, and founds a cluster of three old nodes with a few customers."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", type=Path, required=True, help="the binary of a release")
    parser.add_argument("--new", type=Path, required=True, help="the binary to upgrade to")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        Installation(arguments.old, Path(folder)) as old,
        Installation(arguments.new, Path(folder)) as new,
    ):
        shutil.copytree(Path(__file__).parent / "inputs", folder, dirs_exist_ok=True)
        (old.folder / "secret").touch(0o600)
        (old.folder / "secret").write_text(old.run("secret"))
        old.environment["RECKONER_SECRET_FILE"] = new.environment["RECKONER_SECRET_FILE"] = "secret"
        sandbox = free_address()
        old.spawn(f"sandbox --listen {sandbox}", "sandbox.log")
        old.environment["RECKONER_NODE_PAYMENT_PROVIDER"] = f"http://{sandbox}"
        cluster = Cluster(old, new)
        cluster.found()
        yield cluster


def main() -> None:
    with old_cluster(__doc__) as cluster, ThreadPoolExecutor() as pool:
        if cluster.released < OLDEST_ROLLING_VERSION:
            raise Failure("a rolling upgrade starts from release 0.3.0; use stopped_upgrade.py for an older one")
        cluster.old.run("archive set archive")
        end = threading.Event()
        load = pool.submit(push_until, cluster.old, end)
        try:
            print("three old nodes", flush=True)
            cluster.run_phase()
            upgrade(cluster)
        finally:
            end.set()
        check_result(cluster, load.result())
    print("The rolling upgrade passed.")


if __name__ == "__main__":
    main()
