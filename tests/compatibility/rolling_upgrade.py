"""Upgrades three real nodes one by one under load, and rolls one back before the last is upgraded.

    python3 tests/compatibility/rolling_upgrade.py --old RELEASED_BINARY --new target/release/reckoner

The load comes from the old binary's command line. In every phase customers sign up and make changes, a month is closed
and a bill is refunded, so replicas of both versions have to agree on bills. This is not part of CI, which has no
released binary.
"""

import argparse
import shutil
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path

import scenario
from harness import Failure, Installation, free_address, storage_format, wait_until

RECORDS_PER_FILE = 200


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise Failure(f"{what}: found {found}, expected {expected}")
    print(f"  ok  {what}: {found}", flush=True)


class Cluster:
    def __init__(self, old: Installation, new: Installation) -> None:
        self.old, self.new = old, new
        self.addresses = [free_address() for _ in range(3)]
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.month = 0
        for installation in (old, new):
            installation.environment["RECKONER_ENDPOINT"] = ",".join(self.addresses)

    def start(self, at: int, binary: Path) -> None:
        if at in self.nodes:
            self.old.stop(self.nodes[at])
        line = f"serve --data-dir data-{at} --listen {self.addresses[at]} --join {','.join(self.addresses)}"
        self.nodes[at] = self.old.spawn(line, f"node-{at}.log", binary)

    def wait(self) -> None:
        wait_until("the cluster is healthy", lambda: self.old.attempt("cluster status --wait 3").returncode == 0)

    def versions(self, at: int) -> set[float]:
        """The machine versions and the storage format of an upgraded node."""
        self.new.address = self.addresses[at]
        return {*self.new.metric("reckoner_machine_version"), *self.new.metric("reckoner_storage_format")}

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

    def bill_next_month(self) -> None:
        self.month += 1
        cycle = f"2025-{self.month:02}"
        (self.old.folder / "month.csv").write_text(
            f"{scenario.HEADER}{cycle},plain-1,net,bytes,eu,300,{cycle}-20T00:00:00Z\n"
        )
        self.old.run("usage push -f month.csv")
        self.change_customers(cycle)
        self.old.run(f"cycles close --all --cycle {cycle}")
        self.check_changed_customers(cycle)
        [bill] = self.old.json(f"bills list --customer plain-1 --cycle {cycle}")["bills"]
        # (30 + 100 x 0.09 + 200 x 0.05) x 1.2
        expect(f"the bill of {cycle}", bill["payable"], "58.80")
        self.old.run(f"bills refund --customer included --bill included-0001 --amount 1 --reason phase-{self.month}")
        self.old.run("cluster shards check --watch")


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
    # Every release so far has the same number for its machine version and its storage format.
    released = storage_format(cluster.old.folder / "data-0")
    for title, at, binary, upgraded in [
        ("upgrade node 1", 0, new, 0),
        ("upgrade node 2", 1, new, 1),
        ("roll node 1 back", 0, old, 1),
        ("upgrade node 1 again", 0, new, 0),
    ]:
        print(title, flush=True)
        cluster.start(at, binary)
        cluster.wait()
        cluster.bill_next_month()
        expect("machine version and format", cluster.versions(upgraded), {released})

    print("upgrade node 3", flush=True)
    cluster.start(2, new)
    cluster.wait()
    wait_until("all nodes have switched", lambda: all(min(cluster.versions(at)) > released for at in range(3)))
    cluster.bill_next_month()


def check_result(cluster: Cluster, sent: int) -> None:
    new = cluster.new
    counters = new.json("usage get --customer acme --cycle 2025-12")["counters"]
    expect("records counted once", sum(Decimal(counter["quantity"]) for counter in counters), sent)
    # 365.00 were paid and 334.00 credited. Each phase refunded 1.00, and the credit absorbed the first of these.
    refund = new.json("bills refund --customer included --bill included-0001 --amount 365 --reason rest")
    expect("the rest of an old bill", refund["bills"][0]["payable"], f"-{31 - (cluster.month - 1)}.00")
    for customer in ["plain-1", "included", "subscriber"]:
        for cycle in sorted({bill["cycle"] for bill in new.json(f"bills list --customer {customer}")["bills"]}):
            new.run(f"bills export --customer {customer} --cycle {cycle} --out bills.json")
            expect(f"{customer} {cycle} verifies", new.json("bills verify bills.json")["equal"], True)

    cluster.start(0, cluster.old.binary)
    expect("the old binary now exits", cluster.nodes[0].wait(60), 1)
    message = f"it has format {storage_format(new.folder / 'data-0')}"
    expect("and names the format", message in (new.folder / "node-0.log").read_text(), True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", type=Path, required=True, help="the binary of the last release")
    parser.add_argument("--new", type=Path, required=True, help="the binary to upgrade to")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        Installation(arguments.old, Path(folder)) as old,
        Installation(arguments.new, Path(folder)) as new,
        ThreadPoolExecutor() as pool,
    ):
        shutil.copytree(Path(__file__).parent / "inputs", folder, dirs_exist_ok=True)
        (old.folder / "secret").touch(0o600)
        (old.folder / "secret").write_text(old.run("secret"))
        old.environment["RECKONER_SECRET_FILE"] = new.environment["RECKONER_SECRET_FILE"] = "secret"
        cluster = Cluster(old, new)
        for at in range(3):
            cluster.start(at, old.binary)
        init = f"cluster init --shards 4 --endpoint {cluster.addresses[0]}"
        wait_until("the cluster is founded", lambda: old.attempt(init).returncode == 0)
        cluster.wait()
        old.run("apply -f documents.yaml")
        old.run("accounts import customers.csv --catalogue simple --contracts contracts.yaml --close manual")

        end = threading.Event()
        load = pool.submit(push_until, old, end)
        try:
            print("three old nodes", flush=True)
            cluster.bill_next_month()
            upgrade(cluster)
        finally:
            end.set()
        check_result(cluster, load.result())
    print("The rolling upgrade passed.")


if __name__ == "__main__":
    main()
