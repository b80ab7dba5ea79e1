#!/usr/bin/env python3
"""Measures the headline figures beside their peers, and writes them to the performance page, the chart and README.

Each group of benchmarks runs in turns with its peer, for several rounds. A figure is the median of the rounds, and a
ratio compares runs of the same round. The rows of groups that are not run keep their figures.
"""

import argparse
import json
import re
import shutil
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import peers
import performance_page


@dataclass(frozen=True)
class Bench:
    binary: str
    accounts: tuple[int, int]

    def text(self, command: str) -> str:
        print(f"  {command}", file=sys.stderr)
        return subprocess.check_output([self.binary, *command.split()], text=True)

    def json(self, command: str) -> dict[str, Any]:
        report: dict[str, Any] = json.loads(self.text(command))
        return report

    def table(self, command: str) -> dict[str, list[float]]:
        """The numbers in each row of a printed table, by the row's name."""
        rows = re.findall(r"^(\S.*?)  +((?:[\d.]+ *)+)$", self.text(command), re.MULTILINE)
        return {name: [float(number) for number in numbers.split()] for name, numbers in rows}


@dataclass(frozen=True)
class Cost:
    """CPU microseconds of Reckoner, and of what it is compared with."""

    task: str
    command: str
    own: float
    peer: str
    peer_cost: float


@dataclass(frozen=True)
class Figure:
    task: str
    command: str
    value: float
    unit: str


Results = Iterator[Cost | Figure]


def events(bench: Bench) -> Results:
    redis = peers.redis_event()
    for task, command in [
        ("Event with an id, 10,000 per request", "events --batch 10000 --customers 100000"),
        ("Event with an id, 1,000 per request", "events"),
        ("Event with an id, 1,000 per request, three nodes", "events --nodes 3 --connections 3 --events 1000000"),
    ]:
        yield Cost(task, command, bench.json(command)["cpu_us_an_event"], "Redis", redis)
    command = "events --batch 1 --connections 64 --events 50000"
    report = bench.json(command)
    cost, health_check = report["cpu_us_an_event"], report["cpu_us_a_health_check"]
    yield Cost("Event in a request of its own", command, cost, "a health check", health_check)


def archive(bench: Bench) -> Results:
    for kind, command in [("CloudEvent", "events --properties"), ("JSON row", "events --format json --properties")]:
        without, cost = (bench.json(command + flag)["cpu_us_an_event"] for flag in ("", " --archive"))
        yield Cost(f"Archived {kind} with five properties", f"{command} --archive", cost, "no archive", without)


def sequences(bench: Bench) -> Results:
    for nodes, setup in [(1, ""), (3, ", three nodes")]:
        command = f"ingest --nodes {nodes} --seconds 4"
        report = bench.json(f"{command} -o json")
        if not report["counted_once"]:
            raise RuntimeError(f"{command}: not every record was counted once")
        yield Figure(f"Sequence-numbered records{setup}", command, report["records_per_second"] / 1e6, "million/s")
    yield Figure(performance_page.RECORD_COST, command, report["server_cpu_seconds_per_million"], "µs")


def close(bench: Bench) -> Results:
    duckdb, command = peers.duckdb_bill(), "months cloud --reports"
    steps = bench.table(command)
    yield Cost("Bill of an imported customer", command, steps["close 2026-01"][1], "DuckDB", duckdb)
    export, third_close = sum(steps["FOCUS export"][1:3]), steps["close 2026-03"][1]
    yield Cost("FOCUS export of that bill, with the client", command, export, "its close", third_close)


def wallets(bench: Bench) -> Results:
    (change, read), command = peers.postgres_wallet(), "selfserve --customers 100000"
    steps = bench.table(command)
    for step in ["sign-up", "top-up", "plan change", "automatic close"]:
        yield Cost(f"Self-serve {step}", command, steps[step][1], "PostgreSQL", change)
    steps = bench.table("selfserve --reads")
    query = steps["event and allowance"][1] - steps["event"][1]
    yield Cost("Balance query after new usage", "selfserve --reads", query, "PostgreSQL", read)


def authorizations(bench: Bench) -> Results:
    for command, task in [("authorize", "Authorization"), ("authorize --nodes 3", "Authorization, three nodes")]:
        steps = bench.table(command)
        yield Cost(task, command, steps["hold"][1], "an event", steps["event"][1])


def latencies(bench: Bench) -> Results:
    for accounts in [100, 10_000]:
        command = f"read --nodes 1 --seconds 2 --accounts {accounts}"
        task = f"Estimate for {accounts:,} accounts and 20 clauses"
        yield Figure(task, command, bench.json(f"{command} -o json")["p50_ms"], "ms")
    command = "failover --kills 5 --stops 5"
    report = bench.json(f"{command} -o json")
    yield Figure("Pause when a leader's process is killed", command, report["kill_p50_ms"], "ms")
    yield Figure("Pause when a leader is stopped", command, report["stop_p50_ms"], "ms")


def month_end(bench: Bench) -> Results:
    for nodes, setup, accounts in zip([1, 3], ["", ", three nodes"], bench.accounts, strict=True):
        command = f"month-end --accounts {accounts} --nodes {nodes}"
        report = bench.json(command)
        yield Figure(f"Month's end{setup}", command, report["seconds"], f"s for {accounts:,} accounts")
        yield Figure(f"Its CPU time per account{setup}", command, report["cpu_us_an_account"], "µs")
        if nodes == 1:
            yield Figure(performance_page.ACCOUNT_MEMORY, command, report["peak_mib"] * 2**20 / accounts, "bytes")


GROUPS: dict[str, Callable[[Bench], Results]] = {
    group.__name__.replace("_", "-"): group
    for group in [events, archive, sequences, close, wallets, authorizations, latencies, month_end]
}


def write(rounds: tuple[Cost | Figure, ...]) -> None:
    first, number = rounds[0], performance_page.number
    if isinstance(first, Figure):
        value = statistics.median(figure.value for figure in rounds if isinstance(figure, Figure))
        performance_page.set_row("figures", [first.task, f"{number(value)} {first.unit}", f"`{first.command}`"])
        return
    costs = [cost for cost in rounds if isinstance(cost, Cost)]
    ratios = sorted(cost.own / cost.peer_cost for cost in costs)
    spread = f" ({ratios[0]:.2f} to {ratios[-1]:.2f})" if len(ratios) > 1 else ""
    own, ratio = number(statistics.median(cost.own for cost in costs)), f"{statistics.median(ratios):.2f}{spread}"
    performance_page.set_row("costs", [first.task, own, first.peer, ratio, f"`{first.command}`"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="a release build of reckoner-bench")
    parser.add_argument("--only", nargs="+", choices=GROUPS, default=list(GROUPS), help="the groups to run")
    parser.add_argument("--rounds", type=int, choices=range(1, 10), default=3, help="month-end always runs once")
    parser.add_argument(
        "--accounts", type=int, nargs=2, default=[21_000_000, 8_000_000], help="month-end's size on one and three nodes"
    )
    arguments = parser.parse_args()
    if missing := [program for program in [arguments.binary, *peers.PROGRAMS] if not shutil.which(program)]:
        parser.error(f"cannot find {', '.join(missing)}; bench/README.md says how to install them")

    bench = Bench(arguments.binary, tuple(arguments.accounts))
    for name in arguments.only:
        print(name, file=sys.stderr)
        rounds = [list(GROUPS[name](bench)) for _ in range(1 if name == "month-end" else arguments.rounds)]
        for results in zip(*rounds, strict=True):
            write(results)
    performance_page.write_derived()


if __name__ == "__main__":
    main()
