"""Edits the tables of the performance page, and derives the capacity estimate, the chart and README's table from them.

A table follows a comment with its name, such as `<!-- table: costs -->`.
"""

import html
import math
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs/performance.md"
CHART = ROOT / "docs/pictures/performance.svg"

RECORD_COST = "CPU time per such record, three nodes"
ACCOUNT_MEMORY = "Its peak memory per account"
README_TASKS = [
    "Event with an id, 10,000 per request",
    "Event with an id, 1,000 per request, three nodes",
    "Sequence-numbered records, three nodes",
    "Estimate for 100 accounts and 20 clauses",
    "Bill of an imported customer",
    "Month's end",
    "Self-serve top-up",
    "Authorization",
    "Pause when a leader's process is killed",
]
PEERS = ["Redis", "DuckDB", "PostgreSQL"]

# The assumptions of the capacity estimate, which the page states too.
ACCOUNTS = 100e6
RECORDS_A_SECOND = 10e12 / (30 * 86_400)
REPLICAS = 3
ID_DISK_BYTES = 24
ID_RETENTION_SECONDS = 35 * 86_400


def number(value: float) -> str:
    """Three significant digits, or a whole number."""
    return f"{value:,.0f}" if value >= 99.95 else f"{value:.3g}"


def split(path: Path, table: str) -> tuple[str, list[list[str]], str]:
    """The text up to a table's first row, its rows, and the text after them."""
    found = re.fullmatch(rf"(?s:(.*<!-- table: {table} -->\s+))(\|.*\n\|.*\n)((?:\|.*\n)*)(?s:(.*))", path.read_text())
    if not found:
        raise RuntimeError(f"{path} has no table '{table}'")
    return found[1] + found[2], [line[2:-2].split(" | ") for line in found[3].splitlines()], found[4]


def set_rows(path: Path, table: str, rows: list[list[str]]) -> None:
    before, _, after = split(path, table)
    path.write_text(before + "".join(f"| {' | '.join(row)} |\n" for row in rows) + after)


def rows_by_task(table: str) -> dict[str, list[str]]:
    return {row[0]: row for row in split(PAGE, table)[1]}


def set_row(table: str, row: list[str]) -> None:
    set_rows(PAGE, table, list((rows_by_task(table) | {row[0]: row}).values()))


def value_of(cell: str) -> float:
    return float(cell.split()[0].replace(",", ""))


def capacity(rows: dict[str, list[str]]) -> list[list[str]]:
    def cores(task: str) -> str:
        return f"{number(value_of(rows[task][1]) * RECORDS_A_SECOND / 1e6)} cores"

    memory = value_of(rows[ACCOUNT_MEMORY][1]) * ACCOUNTS * REPLICAS / 1e9
    close = value_of(rows["Its CPU time per account, three nodes"][1]) * ACCOUNTS / 1e6 / 3_600
    ids = RECORDS_A_SECOND * ID_RETENTION_SECONDS * ID_DISK_BYTES * REPLICAS / 1e12
    return [
        ["Ingestion with sequence numbers", cores(RECORD_COST)],
        ["Ingestion with ids over HTTP", cores("Event with an id, 1,000 per request, three nodes")],
        ["Disk for 35 days of those ids", f"{number(ids)} TB"],
        ["Memory", f"{number(memory)} GB"],
        ["Month's end", f"{number(close)} CPU hours"],
    ]


def chart(costs: list[list[str]]) -> str:
    """A bar from 1 to each ratio, on a logarithmic axis."""

    def x(ratio: float) -> int:
        return round(540 + 60 * math.log2(ratio))

    def text(left: int, top: int, words: str, anchor: str) -> str:
        return f'<text x="{left}" y="{top}" text-anchor="{anchor}">{html.escape(words)}</text>'

    bottom = 40 + 26 * len(costs)
    parts = [text(410, 20, "CPU time as a multiple of the peer's (lower is better)", "middle")]
    for tick in [0.25, 0.5, 1, 2, 4, 8]:
        parts.append(f'<path d="M{x(tick)} 34V{bottom}" stroke="{"#444" if tick == 1 else "#ddd"}"/>')
        parts.append(text(x(tick), bottom + 16, str(tick), "middle"))
    for place, (task, _, peer, cell, _) in enumerate(costs):
        top, ratio = 40 + 26 * place, value_of(cell)
        left, right = sorted([x(1), x(ratio)])
        colour = "#1f77b4" if ratio <= 1 else "#e08214"
        parts.append(f'<rect x="{left}" y="{top}" width="{right - left}" height="18" fill="{colour}"/>')
        parts += [text(400, top + 14, f"{task} / {peer}", "end"), text(right + 6, top + 14, f"{ratio:.2f}", "start")]
    size = f'width="820" height="{bottom + 26}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13">'
    return "\n".join([head, f'<rect {size} fill="#fff"/>', *parts, "</svg>\n"])


def write_derived() -> None:
    costs, figures = rows_by_task("costs"), rows_by_task("figures")
    set_rows(PAGE, "capacity", capacity(costs | figures))
    CHART.write_text(chart([row for row in costs.values() if row[2] in PEERS]))
    results = {task: row[1] for task, row in figures.items()}
    for task, own, peer, ratio, _ in costs.values():
        results[task] = f"{own} µs of CPU time, {ratio.split()[0]} times that of {peer}"
    set_rows(ROOT / "README.md", "headlines", [[task, results[task]] for task in README_TASKS])
