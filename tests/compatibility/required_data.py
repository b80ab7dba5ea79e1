"""Checks that a recording holds every feature, so that a step without effect cannot leave a gap in the fixtures."""

import json
import re
from decimal import Decimal
from pathlib import Path
from typing import Any

import operations
import scenario
import self_serve
from harness import Failure, Installation
from snapshots import Snapshots

KINDS = {"anniversary", "interim", "correction", "purchase", "shortfall", "refund", "one_off", "void", "reissue"}


def id_runs(data_dir: Path) -> set[str]:
    """The files of record ids. Their folder also has blocks of the usage archive, which name meters."""
    # An unfinished file has a suffix.
    files = {file.name: file.read_bytes() for file in data_dir.glob("bills/ids/*") if not file.suffix}
    return {name for name, data in files.items() if len(data) % 24 == 1 and not re.search(b"calls|tokens", data)}


class Inventory:
    """The features of a data directory, each with whether it is present. The running node serves a copy of it."""

    def __init__(self, installation: Installation, data_dir: Path, story: scenario.Scenario) -> None:
        self.installation, self.token, self.link = installation, story.tokens["admin"], story.self_serve.link
        self.archive = installation.json("archive show", (0, 3))
        self.id_runs = id_runs(data_dir)
        self.bills = [
            bill
            for customer in scenario.CUSTOMERS
            for bill in installation.json(f"bills list --customer {customer}")["bills"]
        ]

    def before_backup(self) -> dict[str, bool]:
        credit_note = self.get("customers/reissued/bills/CN-0003")["bills"][0]["detail"]
        payments = self.installation.json("payments list")["payments"]
        payouts = {payment["state"] for payment in payments if payment["customer"] == "seller"}
        sales = self.installation.json("sellers sales seller")["sales"]
        series = {bill["invoice_number"].split("-")[0] for bill in self.bills if bill.get("invoice_number")}
        features = {f"a bill of the kind {kind}": self.count(kind=kind) > 0 for kind in KINDS}
        for customer in ["upgrader", "prepaid"]:
            for kind in ["purchase", "refund"]:
                features[f"a {kind} bill of {customer} in the open month"] = (
                    self.count(customer=customer, kind=kind, cycle="2025-07") > 0
                )
        return features | {
            "an upgrade of a yearly plan": self.count(customer="annual", kind="purchase") == 2,
            "a used top-up": self.has_estimated_line("prepaid", "prepaid"),
            "an automatic top-up": self.count(customer="refilled", kind="purchase") == 2,
            "a running coupon": self.has_estimated_line("couponed", "launch"),
            "a partly used credit": self.has_estimated_line("couponed", "outage"),
            "a credit note with lines": {line["kind"] for line in credit_note["lines"]} >= {"refund", "tax"},
            "a voided bill": self.count(status="voided") > 0,
            "four series of invoice numbers": series == {"INV", "CN", "ST", "2025"},
            "a changed profile": self.profile()["address"][0] == "Neuweg 9",
            "an agreement": bool(self.get("customers/wholesaler/agreements")["agreements"]),
            "a partly collected sale": any(0 < Decimal(sale["collected"]) < Decimal(sale["sale"]) for sale in sales),
            "a seller's statement": self.count(customer="seller", payable="-456.00") == 1,
            "a paid and a planned payout": payouts == {"paid", "planned"},
            "a wave that went live": all(self.count(customer="wave-1", status=name) for name in ["shadow", "issued"]),
            "a wave in shadow": self.count(customer="wave-3", status="shadow") == 6,
            "a restated total of a closed month": self.count(customer="restated", kind="correction") == 1,
            "restated totals of the open month": self.usage("restated") >= 800,
            "a file of record ids": bool(self.id_runs),
        }

    def self_serve_before_backup(self) -> dict[str, bool]:
        wallet = json.dumps(self.get("customers/wallet/documents"))
        tokyo = self.get("customers/tokyo/documents")["hierarchy"]["cycles"]
        team = self.installation.json("subscriptions list --customer team")["subscriptions"]
        locks = self.installation.json("books locks")["locks"]
        return {
            "a used wallet with a credit": all(
                self.has_estimated_line("wallet", name) for name in ["prepaid", "welcome"]
            ),
            "an automatic top-up by card": "auto_top_up" in wallet and "after_payment" in wallet,
            "an open hold": self.held() >= 2000,
            "a balance alert": bool(self.installation.json("signals watches --customer wallet")["watches"]),
            "seat tiers": self.count(customer="team", kind="purchase", payable="156.00") == 1,
            "an add-on": any(subscription.get("parent") == "main" for subscription in team),
            "a time zone and a billing day": (tokyo["zone"], tokyo["day"]) == ("Asia/Tokyo", 3),
            "a coupon from the first charge": self.has_estimated_line("tokyo", "welcome"),
            "a tax by postal code": self.count(customer="seattle", payable="110.00") == 1,
            "a tax by state and city": self.count(customer="denver", payable="108.00") == 1,
            "a retraction": self.count(customer="logger", kind="correction", payable="-9.00") == 1,
            "a backfill at a dated price": {"4", "6"} <= {line["amount"] for line in self.estimate("logger")["lines"]},
            "a counter of every aggregation": len(self.meters("gauges")) == 6,
            "a minimum": self.has_estimated_line("minimum", "at-least"),
            "an ended coupon": self.estimate("minimum")["payable"] == "100.00",
            "a running commitment": self.has_estimated_line("committed", "programme"),
            "a locked month": [lock["month"] for lock in locks] == ["2025-05"],
            "rows that wait for the archive": self.archive["waiting_rows"] >= self_serve.LARGE_RECORDS,
        }

    def after_backup(self) -> dict[str, bool]:
        versions = self.installation.json("catalogue list")["versions"]
        request, body, headers = self_serve.LINK_CALL
        link = self.installation.call(request, self.token, body, headers)
        return {
            "an upgrade in the open month": self.count(customer="upgrader", kind="purchase") == 2,
            "the last top-up": self.count(customer="prepaid", kind="purchase") == 3,
            "the last coupon": self.has_estimated_line("restated", "retention"),
            "the last credit note": self.count(customer="wholesaler", kind="refund") == 1,
            "the last void": self.count(customer="reissued", kind="void", cycle="2025-06") == 1,
            "the last change of a profile": self.profile()["name"] == "Groß KG",
            "the last earnings of the seller": self.estimate("seller")["payable"] == "-1040.00",
            "the last cut-over": any(version["effective"] == "2025-07" for version in versions),
            "the last restated totals": self.usage("restated") == 1000,
            # A backup has none of these responses, whenever they were stored.
            "a response with an idempotency key": link == (200, self.link),
            "the last top-up of the wallet": self.count(customer="wallet", kind="purchase") == 2,
            "the last hold": self.held() == 3000,
            "the last record with properties": self.usage("logger") == 1280,
            "the last change of a tax location": self.estimate("seattle")["payable"] == "216.00",
        }

    def count(self, **fields: str) -> int:
        return sum(fields.items() <= bill.items() for bill in self.bills)

    def get(self, path: str) -> Any:
        status, body = self.installation.call(f"GET /v1/{path}", self.token)
        if status != 200:
            raise Failure(f"GET /v1/{path} returned {status}: {body}")
        return body

    def profile(self) -> Any:
        return self.get("customers/reissued/profile")

    def estimate(self, customer: str) -> Any:
        return self.installation.json(f"bills estimate --customer {customer} --cycle 2025-07")["bills"][0]

    def has_estimated_line(self, customer: str, clause: str) -> bool:
        return any(line["made_by"].get("clause") == clause for line in self.estimate(customer)["lines"])

    def counters(self, customer: str) -> Any:
        return self.installation.json(f"usage get --customer {customer} --cycle 2025-07")["counters"]

    def usage(self, customer: str) -> Decimal:
        return sum((Decimal(counter["quantity"]) for counter in self.counters(customer)), Decimal())

    def meters(self, customer: str) -> set[str]:
        return {counter["meter"] for counter in self.counters(customer)}

    def held(self) -> Decimal:
        holds = self.installation.json("customers allowance wallet")["holds"]
        return sum((Decimal(hold["quantity"]) for hold in holds), Decimal())


def check_files(installation: Installation, stored: Path) -> None:
    """Fails unless the snapshots, the usage archive and the scheduled backups in `stored` have every feature."""
    snapshots = Snapshots(stored / "backup")
    backups = installation.json(f"cluster backup list {operations.REPOSITORY}")["backups"]
    forms = {"plain-2": "row", "wave-1": "row", "wallet": "packed", "tokyo": "packed", "fleet": "full"}
    unfinished = {"closing-bulk": "bulk close", "closing-single": "close"}
    # A data directory names each snapshot after its position in the log. A later one would shorten the log tail.
    shards = json.loads((stored / "backup/manifest.json").read_text())["shards"]
    positions = {
        shard["index"]: [int(path.name.split("-")[1]) for path in stored.glob(f"data/snapshots/{shard['shard']}/gen-*")]
        for shard in shards
    }
    features = {f"{name} in the form '{form}'": snapshots.forms[name] == form for name, form in forms.items()}
    features |= {
        "the backup's snapshots as the newest": all(index == max(found) for index, found in positions.items()),
        "a file of record ids from after the backup": id_runs(stored / "data") > id_runs(stored / "data-restored"),
        "a close in progress of each kind": snapshots.unfinished == unfinished,
        "a hold": snapshots.slots["wallet"] in snapshots.slots_with_holds,
        "archived payments": snapshots.slots["cheque"] in snapshots.slots_with_payment_pages,
        "a sealed and an open block of waiting rows": snapshots.has_sealed_block() and snapshots.has_open_block(),
        "archive files of two cycles": all(any(stored.glob(f"archive/cycle=2025-0{n}/*.parquet")) for n in [6, 7]),
        "a plain and two encrypted backups": [backup["encrypted"] for backup in backups] == [False, True, True],
        "an incremental backup": backups[-1]["uploaded_bytes"] < backups[-1]["stored_bytes"],
    }
    if missing := [name for name, is_present in features.items() if not is_present]:
        raise Failure(f"the stored files lack {'; '.join(missing)}")


def check(installation: Installation, data_dir: Path, story: scenario.Scenario, has_tail: bool) -> None:
    """Fails unless `data_dir` has every feature. The changes after the backup must be in the log tail alone."""
    inventory = Inventory(installation, data_dir, story)
    features = inventory.before_backup() | inventory.self_serve_before_backup()
    problems = [f"lacks {name}" for name, is_present in features.items() if not is_present]
    problems += [
        f"{'lacks' if has_tail else 'already has'} {name}"
        for name, is_present in inventory.after_backup().items()
        if is_present != has_tail
    ]
    if problems:
        raise Failure(f"the {'data directory' if has_tail else 'backup'} {'; '.join(problems)}")
