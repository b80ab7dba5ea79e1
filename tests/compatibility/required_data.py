"""Checks that a recording holds every feature, so that a step without effect cannot leave a gap in the fixtures."""

from decimal import Decimal
from typing import Any

import scenario
from harness import Failure, Installation

KINDS = {"anniversary", "interim", "correction", "purchase", "shortfall", "refund", "one_off", "void", "reissue"}


class Inventory:
    """The features of a data directory, each with whether it is present. The running node serves a copy of it."""

    def __init__(self, installation: Installation, data_dir: str, token: str) -> None:
        self.installation, self.token = installation, token
        # An unfinished file has a suffix.
        self.id_runs = [file for file in (installation.folder / data_dir).glob("bills/ids/*") if not file.suffix]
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

    def after_backup(self) -> dict[str, bool]:
        versions = self.installation.json("catalogue list")["versions"]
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
            "the last file of record ids": len(self.id_runs) > 1,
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

    def usage(self, customer: str) -> Decimal:
        counters = self.installation.json(f"usage get --customer {customer} --cycle 2025-07")["counters"]
        return sum((Decimal(counter["quantity"]) for counter in counters), Decimal())


def check(installation: Installation, data_dir: str, token: str, has_tail: bool) -> None:
    """Fails unless `data_dir` has every feature. The changes after the backup must be in the log tail alone."""
    inventory = Inventory(installation, data_dir, token)
    problems = [f"lacks {name}" for name, is_present in inventory.before_backup().items() if not is_present]
    problems += [
        f"{'lacks' if has_tail else 'already has'} {name}"
        for name, is_present in inventory.after_backup().items()
        if is_present != has_tail
    ]
    if problems:
        raise Failure(f"the {'data directory' if has_tail else 'backup'} {'; '.join(problems)}")
