"""Measures `compare` on a large Cost and Usage Report with one wrong cent, in turns with `simulate` on the same usage.

python3 tests/migration/many_rows.py target/release/reckoner --rows 1000000
"""

import argparse
import json
import os
import random
import statistics
import subprocess
import tempfile
from decimal import Decimal
from pathlib import Path

ACCOUNTS, SERVICES, USAGE_TYPES = 50, 20, 10
HEADER = (
    "identity/LineItemId,bill/PayerAccountId,bill/BillingPeriodStartDate,lineItem/UsageAccountId,lineItem/LineItemType,"
    "lineItem/UsageStartDate,lineItem/ProductCode,lineItem/UsageType,lineItem/Operation,product/region,"
    "lineItem/UsageAmount,lineItem/UnblendedRate,lineItem/UnblendedCost,lineItem/CurrencyCode"
)

# A real report has about 94 columns and 700 bytes in a row, and most of its other cells are empty.
OTHER_HEADINGS = "".join(f",product/other{at}" for at in range(80))
OTHER_CELLS = ',"$0.023 per GB, first 50 TB of storage used"' * 2 + ",US East (N. Virginia)" * 20 + "," * 58


# With these options, `simulate` reads the report itself.
COLUMNS = (
    "--column account=lineItem/UsageAccountId --column service=lineItem/ProductCode --column id=identity/LineItemId "
    "--column usage_type=lineItem/UsageType --column operation=lineItem/Operation --column region=product/region "
    "--column quantity=lineItem/UsageAmount --column start=lineItem/UsageStartDate"
)


def write_files(folder: Path, rows: int) -> int:
    """Returns the line of the row with the wrong cent."""
    draw, wrong = random.Random(1), rows // 2
    with (folder / "bill.csv").open("w") as bill, (folder / "usage.csv").open("w") as usage:
        bill.write(HEADER + OTHER_HEADINGS + "\n")
        usage.write("id,account,service,usage_type,operation,region,quantity,start\n")
        for at in range(rows):
            account, service, kind = (draw.randrange(count) for count in (ACCOUNTS, SERVICES, USAGE_TYPES))
            start, names = (
                f"2026-09-{1 + at % 30:02}T{at % 24:02}:00:00Z",
                f"service-{service},type-{kind},Run,us-east-1",
            )
            quantity, rate = Decimal(draw.randrange(1, 10**9)) / 10**6, Decimal(17 + service * 10 + kind) / 10**5
            amount = round(quantity * rate, 10) + (Decimal("0.01") if at == wrong else 0)
            bill.write(f"{at:052x},payer,2026-09-01T00:00:00Z,a-{account},Usage,{start},{names},")
            bill.write(f"{quantity:f},{rate:E},{amount:E},USD{OTHER_CELLS}\n")
            usage.write(f"{at:052x},a-{account},{names},{quantity:f},{start}\n")
    accounts = [{"id": f"a-{at}"} for at in range(ACCOUNTS)]
    hierarchy = {"kind": "Hierarchy", "customer": "payer", "catalogue": "old", "cycles": {"first": "2026-09"}}
    (folder / "hierarchy.yaml").write_text(json.dumps(hierarchy | {"accounts": accounts}))
    return wrong + 2


def measure(binary: Path, folder: Path, line: str) -> tuple[float, float]:
    """Returns the CPU seconds and the peak memory in MiB. The output is in `out.json`."""
    with (folder / "out.json").open("w") as out:
        process = subprocess.Popen([binary, *line.split(), "-o", "json"], cwd=folder, stdout=out)
        _, status, used = os.wait4(process.pid, 0)
    if os.waitstatus_to_exitcode(status) not in (0, 2):
        raise SystemExit(f"'{line}' failed")
    return used.ru_utime + used.ru_stime, used.ru_maxrss / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--rows", type=int, default=1_000_000)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        binary, folder = options.binary.resolve(), Path(name)
        wrong, files = write_files(folder, options.rows), "-f old.yaml hierarchy.yaml --cycle 2026-09"
        measure(binary, folder, "catalogue import --from cur -f bill.csv --name old --effective 2026-09 --out old.yaml")
        ratios = []
        for _ in range(3):
            simulate = measure(binary, folder, f"simulate --usage usage.csv {files}")
            same_file = measure(binary, folder, f"simulate --usage bill.csv {COLUMNS} {files}")
            compare = measure(binary, folder, f"compare --theirs bill.csv {files}")
            findings = json.loads((folder / "out.json").read_text())["findings"]
            if [(own["cause"], own["row"]) for own in findings] != [("arithmetic", wrong)]:
                raise SystemExit(f"the wrong cent is in row {wrong}, but the findings are {findings[:3]}")
            print("compare {:.2f} s, {:.0f} MiB; simulate {:.2f} s, {:.0f} MiB".format(*compare, *simulate))
            ratios.append((compare[0] / same_file[0], compare[0] / simulate[0]))
        same, narrow = (statistics.median(own) for own in zip(*ratios, strict=True))
        print(f"median ratio of CPU time: {same:.2f} to simulate on the report, {narrow:.2f} on the usage file")


if __name__ == "__main__":
    main()
