"""Takes three waves of imported customers through cut-over and rollback on three nodes, while leaders are killed.

PYTHONPATH=tests/compatibility python3 tests/migration/many_waves.py target/release/reckoner --customers 100000
"""

import argparse
import csv
import io
import signal
import subprocess
import tempfile
import time
from decimal import Decimal
from pathlib import Path

from harness import Failure, Installation, free_address, wait_until

WAVES = ["first", "second", "third"]
CATALOGUE = """
kind: Catalogue
name: shop
currency: EUR
effective: {month}
waves: {{ {waves} }}
issuer: {{ name: Example GmbH, numbering: {{ invoices: {{ pattern: "N-{{n}}" }} }} }}
meters: [{{ id: calls, service: api, usage_type: calls }}]
skus: [{{ id: calls, match: {{ service: api }}, unit: calls, rate: "0.10" }}]
terms: [{{ name: standard }}]
"""


class Migration:
    def __init__(self, cluster: Installation, customers: int) -> None:
        self.cluster, self.addresses = cluster, [free_address() for _ in range(3)]
        self.calls = {f"{wave}-{at}": 10 + at % 90 for wave in WAVES for at in range(customers)}
        cluster.environment["RECKONER_ENDPOINT"] = ",".join(self.addresses)
        self.nodes = [self.start(at) for at in range(3)]
        init = f"cluster init --shards 6 --endpoint {self.addresses[0]}"
        wait_until("the cluster is formed", lambda: cluster.attempt(init).returncode == 0)
        self.await_health()

    def start(self, at: int) -> subprocess.Popen[bytes]:
        line = f"serve --data-dir data-{at} --listen {self.addresses[at]} --join {','.join(self.addresses)}"
        return self.cluster.spawn(line, f"node-{at}.log")

    def await_health(self) -> None:
        wait_until("the cluster is healthy", lambda: self.cluster.attempt("cluster status --wait 3").returncode == 0)

    def metric(self, at: int, name: str) -> float:
        self.cluster.address = self.addresses[at]
        return sum(self.cluster.metric(name))

    def write(self, name: str, text: str) -> str:
        (self.cluster.folder / name).write_text(text)
        return name

    def run_through_a_kill(self, line: str, after_seconds: float) -> None:
        """Kills the node that leads most groups while the command runs, and then repeats the command."""
        victim = max(range(3), key=lambda at: self.metric(at, "reckoner_group_leads"))
        command = self.cluster.spawn(line, "command.log")
        time.sleep(after_seconds)
        self.cluster.stop(self.nodes[victim], signal.SIGKILL)
        command.wait()
        self.cluster.run(line)
        self.nodes[victim] = self.start(victim)
        self.await_health()

    def catalogue(self, month: str, live: int) -> str:
        waves = ", ".join(f"{wave}: {'live' if at < live else 'shadow'}" for at, wave in enumerate(WAVES))
        return f"apply -f {self.write('prices.yaml', CATALOGUE.format(month=month, waves=waves))}"

    def push(self, month: str) -> None:
        rows = "".join(f"{name}-{month},{name},api,calls,{calls},{month}-05\n" for name, calls in self.calls.items())
        self.cluster.run(
            f"usage push -f {self.write('usage.csv', 'id,account,service,usage_type,quantity,start' + chr(10) + rows)}"
        )

    def play(self) -> set[tuple[str, str]]:
        """Returns the customers and months that must have a real bill."""
        self.cluster.run(self.catalogue("2026-09", 1))
        rows = "".join(f"{name},2026-09-01,{name.split('-')[0]}\n" for name in self.calls)
        table = self.write("customers.csv", "customer,since,wave\n" + rows)
        self.cluster.run(f"accounts import {table} --catalogue shop --close manual")
        pause = len(self.calls) / 200_000
        self.push("2026-09")
        self.run_through_a_kill("cycles close --all --cycle 2026-09", pause)

        # The third wave is rolled back after one of its customers has its bill.
        self.push("2026-10")
        self.run_through_a_kill(self.catalogue("2026-10", 3), 0.02)
        self.cluster.run("cycles close --customer third-0 --cycle 2026-10")
        self.run_through_a_kill(self.catalogue("2026-10", 2), 0.02)
        self.run_through_a_kill("cycles close --all --cycle 2026-10", pause)
        real = {(name, "2026-09") for name in self.calls if name.startswith("first")} | {("third-0", "2026-10")}
        return real | {(name, "2026-10") for name in self.calls if not name.startswith("third")}

    def check(self, real: set[tuple[str, str]]) -> None:
        bills: list[dict[str, str]] = []
        for month in ["2026-09", "2026-10"]:
            self.cluster.run(f"export bills --cycle {month} --out {month}")
            for path in (self.cluster.folder / month).glob("*.csv"):
                bills += csv.DictReader(io.StringIO(path.read_text()))
        if sorted((bill["customer"], bill["cycle"]) for bill in bills) != sorted(real):
            raise Failure(f"{len(bills)} real bills were exported, which are not the {len(real)} expected ones")
        if {bill["number"] for bill in bills} != {f"N-{at + 1}" for at in range(len(real))}:
            raise Failure("the invoice numbers have a gap")

        [ageing] = self.cluster.json("receivables ageing")["currencies"]
        if Decimal(ageing["open"]) != Decimal(sum(self.calls[name] for name, _ in real)) / 10:
            raise Failure(f"the receivables are not those of the real bills: {ageing}")
        statuses = [bill["status"] for bill in self.cluster.json("bills list --customer third-1")["bills"]]
        if statuses != ["shadow", "shadow"]:
            raise Failure(f"the bills of a customer in shadow are {statuses}")

        # A scrape starts the count, and a later one shows it. The customer that was closed alone may be stored alone.
        self.plain_customers()
        time.sleep(1 + len(self.calls) / 20_000)
        wait_until("the customers are plain", lambda: self.plain_customers() >= len(self.calls) - 1)

    def plain_customers(self) -> float:
        return sum(self.metric(at, "reckoner_customers_plain") for at in range(3))


def migrate(binary: Path, customers: int) -> int:
    """Returns the number of real bills."""
    with tempfile.TemporaryDirectory() as folder, Installation(binary, Path(folder)) as cluster:
        cluster.set_clock("2026-12-15T12:00:00")
        migration = Migration(cluster, customers)
        real = migration.play()
        migration.check(real)
        return len(real)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--customers", type=int, default=100_000, help="in each wave")
    options = parser.parse_args()
    print(f"{migrate(options.binary, options.customers)} real bills have unbroken numbers, and only they are owed")


if __name__ == "__main__":
    main()
