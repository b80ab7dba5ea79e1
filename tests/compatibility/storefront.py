"""The scenario's customers for the features of release 0.2.0. They have their own catalogues, in inputs/storefront.

| customer             | stored data                                                                        |
|----------------------|------------------------------------------------------------------------------------|
| annual               | a yearly fee in advance, a partial credit note, and an upgrade in mid-term         |
| upgrader             | the same within the open month                                                     |
| prepaid              | a used top-up, and partly used ones with a credit note in the open month           |
| refilled             | an automatic top-up                                                                |
| couponed             | an expired coupon, a running coupon and a partly used credit                       |
| reissued             | a profile with changes, voids, one-off invoices, and credit notes for single lines |
| buyer, wholesaler    | agreements with a seller, and sales that are partly collected                      |
| seller               | statements, payouts, and earnings in the open month                                |
| wave-1 to wave-3     | shadow bills, and cut-overs in April, in July and not yet                          |
| restated             | restated totals of a closed month and of the open month                            |
| streamer             | record ids on disk                                                                 |

Bills that are issued together get their invoice numbers in any order. To keep the numbers the same in every run, each
step awaits its bill, and a bulk close issues at most one bill of each series.
"""

from collections.abc import Callable
from typing import Any

from harness import Installation, wait_until

FOLDER = "storefront"
WAVES = ["wave-1", "wave-2", "wave-3"]
CUSTOMERS = ["annual", "upgrader", "prepaid", "refilled", "couponed", "reissued", "buyer", "wholesaler", "seller"]
CUSTOMERS += [*WAVES, "restated", "streamer"]

# 400 ids of 56 bytes for each of two shards. The longest queue moves to disk first, so only the streamer's ids do.
IDS_BYTES_MAX = 2 * 400 * 56

TOTALS_HEADER = "account,service,usage_type,quantity,start\n"
HEADER = f"id,{TOTALS_HEADER}"

# Account, service, usage type, quantity, and the months with that usage.
USAGE = [
    ("prepaid", "api", "calls", 300, [2, 3, 4, 5, 6]),
    ("prepaid", "api", "calls", 1000, [7]),
    ("upgrader", "api", "calls", 150, [7]),
    ("couponed", "api", "calls", 200, [7]),
    ("reissued", "api", "calls", 1000, [2, 3, 6, 7]),
    ("reissued", "books", "units", 100, [2, 3, 6, 7]),
    ("buyer", "db", "queries", 10000, [1, 6, 7]),
    ("buyer", "api", "calls", 5000, [1, 6, 7]),
    ("wholesaler", "db", "queries", 25000, [6, 7]),
    *((customer, "api", "calls", 150, [1, 2, 3, 4, 5, 6, 7]) for customer in WAVES),
]

# The customers with an amount due in each month, except for the one that the bulk close bills.
CLOSED_SINGLY = {1: ["buyer"], 2: ["reissued"], 3: ["reissued"], 6: ["reissued", "buyer", "wholesaler", "restated"]}


def bills(installation: Installation, customer: str, cycle: str = "") -> list[Any]:
    """The customer's bills, oldest first."""
    line = f"bills list --customer {customer}" + (f" --cycle {cycle}" if cycle else "")
    return sorted(installation.json(line)["bills"], key=lambda bill: bill["number"])


def await_statement(installation: Installation, cycle: str, payable: str) -> None:
    """Waits until the collected sales have reached the seller's estimate."""

    def estimated() -> list[str]:
        estimate = installation.json(f"bills estimate --customer seller --cycle {cycle}")
        return [bill["payable"] for bill in estimate["bills"]]

    wait_until(f"the seller's estimate for {cycle} is {payable}", lambda: estimated() == [payable])


class Storefront:
    """The steps of these customers. `Scenario` calls `sign_up`, and the methods around each close and the backup."""

    def __init__(self, installation: Installation, step: Callable[[str], Any]) -> None:
        self.installation, self.step = installation, step
        self.folder = installation.folder / FOLDER

    def sign_up(self) -> None:
        self.step(f"apply -f {FOLDER}/documents.yaml -f {FOLDER}/migration.yaml")
        self.step(f"customers import {FOLDER}/waves.csv --catalogue migration --close manual")
        address = "--address 'Altweg 1' --address '50667 Köln' --country DE"
        contact = "--email billing@bakery.example --tax-id DE987654321 --language de --metadata crm_id=42"
        for customer, since, details in [
            ("prepaid", "2025-01-01", "--name 'Prepaid Ltd'"),
            ("couponed", "2025-01-01", "--name 'Café Ørsted' --country DK --plan monthly"),
            ("reissued", "2025-01-01", f"--name 'Bäckerei Groß' {address} {contact}"),
            ("refilled", "2025-06-01", ""),
            ("restated", "2025-06-01", ""),
            ("streamer", "2025-07-01", ""),
        ]:
            self.step(f"customers create {customer} --catalogue store --since {since} --close manual {details}")
        seller = "'Fast Database GmbH'"
        self.step(f"customers create seller --catalogue sellers --contract seller --close manual --name {seller}")
        self.step(f"instruments add bank --customer seller --transfer DE89370400440532013000 --holder {seller}")

        self.purchase("annual", "subscriptions start team --customer annual --at-once")
        self.step("payments receive --customer annual --amount 4380 --reference year-1")
        self.step("customers coupon couponed --id welcome --amount 5")

    def before_close(self, month: int) -> None:
        self.push_month(month)
        if month == 6:
            self.restate("june-1", {"2025-06-28": 400, "2025-06-29": 100})
            self.restate("june-2", {"2025-06-28": 400, "2025-06-29": 300, "2025-06-30": 200})
        for customer in CLOSED_SINGLY.get(month, []):
            self.step(f"cycles close --customer {customer} --cycle 2025-{month:02}")

    def after_close(self, month: int) -> None:
        """Runs on the sixth day of the following month."""
        steps = [self.in_february, self.in_march, self.in_april, self.in_may, self.in_june, self.in_july]
        steps[month - 1]()

    def before_backup(self) -> None:
        """Runs on 20 July. The snapshots and the backup hold these changes."""
        self.push_month(7)
        self.refund("upgrader", "upgrader-0001", "--amount 240")
        self.refund("prepaid", self.last_bill("prepaid"), "--amount 24")
        self.step("bills create --customer reissued --reference order-2 --line Repair 1 80")
        self.void("reissued", self.last_bill("reissued"))

        # With the unapplied credit note of 120, this pays half of the bill.
        self.step("payments receive --customer buyer --amount 780 --reference june-1")
        self.step("payments receive --customer wholesaler --amount 600 --reference june-1")
        # Half of 1,000 less 20% commission, and a quarter of 2,000 less 5%, with VAT on the commission.
        await_statement(self.installation, "2025-07", "-850.00")

        self.restate("july-1", {"2025-07-01": 500, "2025-07-02": 100})
        self.restate("july-2", {"2025-07-01": 500, "2025-07-02": 250, "2025-07-03": 50})
        self.stream("stream", 1200, "2025-07-12")

    def after_backup(self) -> None:
        """Runs on 20 July. Only the log holds these changes."""
        # The node writes a file of ids in the background, so this comes well before the crash.
        self.stream("tail-stream", 600, "2025-07-13")
        self.purchase("upgrader", "subscriptions change business --customer upgrader")
        self.purchase("prepaid", "customers top-up prepaid --id order-3 --amount 40")
        self.step("customers coupon restated --id retention --percent 50 --forever")
        self.step("customers update reissued --name 'Groß KG' --metadata tier=gold")
        self.void("reissued", self.last_bill("reissued", "2025-06"))
        self.refund("wholesaler", "wholesaler-0001", "--service db --amount 120")

        self.step("payments receive --customer buyer --amount 450 --reference june-2")
        # A further quarter of 1,000, less 20% commission and its VAT.
        await_statement(self.installation, "2025-07", "-1040.00")

        self.cut_over("2025-07", ["first", "second"])
        self.restate("tail-july-3", {"2025-07-01": 500, "2025-07-02": 250, "2025-07-03": 150, "2025-07-04": 100})

    def in_february(self) -> None:
        self.refund("annual", "annual-0001", "--amount 600")
        self.purchase("prepaid", "customers top-up prepaid --id order-1 --amount 200")
        self.step("payments receive --customer prepaid --amount 240 --reference order-1")
        self.step("customers coupon couponed --id launch --percent 25 --months 12 --text 'Launch offer'")
        self.step("payments receive --customer buyer --amount 1080 --reference january-1")
        # 60% of 1,000, less 20% commission and its VAT.
        await_statement(self.installation, "2025-02", "-456.00")

    def in_march(self) -> None:
        self.purchase("annual", "subscriptions change business --customer annual")
        self.step("payments receive --customer reissued --amount 100 --reference february")
        self.step("customers update reissued --address 'Neuweg 9' --address '53111 Bonn'")
        self.void("reissued", self.last_bill("reissued", "2025-02"), f"-f {FOLDER}/reissued.yaml")

        payout = self.await_payout()
        self.step("bank file payouts --paybacks --out payouts.xml")
        self.step(f"payments report {payout} --customer seller --outcome received")

    def in_april(self) -> None:
        self.refund("reissued", self.last_bill("reissued", "2025-03"), "--line 1 --amount 54")
        lines = "--line Workshop 2 450 --tax-percent 20 --line Handbook 3 20 --tax-percent 5"
        self.step(f"bills create --customer reissued --reference order-1 {lines}")
        self.refund("reissued", self.last_bill("reissued"), "--line 2")

        self.step("payments receive --customer buyer --amount 720 --reference january-2")
        self.refund("buyer", "buyer-0001", "--service db --amount 120")
        # The other 400 less the credited 100, less 20% commission and its VAT.
        await_statement(self.installation, "2025-04", "-228.00")
        self.cut_over("2025-04", ["first"])

    def in_may(self) -> None:
        self.await_payout()

    def in_june(self) -> None:
        self.step("customers credit couponed --id outage --amount 80 --text 'Outage on 3 June'")
        self.purchase("refilled", "customers top-up refilled --id order-1 --amount 50")
        self.push("refilled", ["refilled,api,calls,450,2025-06-05"])
        self.purchase("refilled", "customers auto-top-up refilled --amount 25 --below 10")

    def in_july(self) -> None:
        self.purchase("upgrader", "subscriptions start team --customer upgrader --at-once")
        self.purchase("prepaid", "customers top-up prepaid --id order-2 --amount 100")
        self.restate("june-3", {"2025-06-28": 400, "2025-06-29": 300, "2025-06-30": 350})
        self.step("bills issue --customer restated --cycle 2025-06")

    def last_bill(self, customer: str, cycle: str = "") -> str:
        return str(bills(self.installation, customer, cycle)[-1]["number"])

    def purchase(self, customer: str, line: str) -> None:
        """Runs a command, and waits for the purchase bill that follows from it."""
        count = len(bills(self.installation, customer))
        self.step(line)
        wait_until(f"'{line}' is billed", lambda: len(bills(self.installation, customer)) > count)

    def refund(self, customer: str, bill: str, flags: str) -> None:
        self.step(f"bills refund --customer {customer} --bill {bill} --reason 'Goodwill for {bill}' {flags}")

    def void(self, customer: str, bill: str, flags: str = "") -> None:
        self.step(f"bills void --customer {customer} --bill {bill} --reason 'Wrong details' --confirm {flags}")

    def await_payout(self) -> str:
        """Returns the id of the seller's planned payout."""

        def planned() -> list[str]:
            payments = self.installation.json("payments list --state planned")["payments"]
            return [payment["id"] for payment in payments if payment["customer"] == "seller"]

        wait_until("a payout is planned", planned)
        return planned()[0]

    def cut_over(self, cycle: str, live_waves: list[str]) -> None:
        catalogue = (self.folder / "migration.yaml").read_text().replace("effective: 2025-01", f"effective: {cycle}")
        for wave in live_waves:
            catalogue = catalogue.replace(f"{wave}: shadow", f"{wave}: live")
        (self.folder / "cut-over.yaml").write_text(catalogue)
        self.step(f"apply -f {FOLDER}/cut-over.yaml")

    def push_month(self, month: int) -> None:
        rows = [
            f"{account},{service},{usage_type},{quantity},2025-{month:02}-10"
            for account, service, usage_type, quantity, months in USAGE
            if month in months
        ]
        self.push(f"month-{month}", rows)

    def stream(self, name: str, records: int, day: str) -> None:
        self.push(name, [f"streamer,api,calls,1,{day}T{at // 60:02}:{at % 60:02}:00Z" for at in range(records)])

    def push(self, name: str, rows: list[str]) -> None:
        text = HEADER + "".join(f"{name}/{at},{row}\n" for at, row in enumerate(rows))
        (self.folder / f"{name}.csv").write_text(text)
        self.step(f"usage push -f {FOLDER}/{name}.csv")

    def restate(self, name: str, totals: dict[str, int]) -> None:
        rows = "".join(f"restated,api,calls,{total},{day}T00:00:00Z\n" for day, total in totals.items())
        (self.folder / f"{name}.totals.csv").write_text(TOTALS_HEADER + rows)
        self.step(f"usage push --restate --producer export -f {FOLDER}/{name}.totals.csv")


def queries() -> list[str]:
    """Commands and HTTP calls that read these features, in addition to those that run for every customer."""
    lines = ["numbers list", "bills unpriced", "receivables list", "receivables ageing", "receivables revenue"]
    lines += [f"numbers show {number}" for number in ["INV-0001", "INV-0020", "CN-0002", "ST-0001", "2025-0413"]]
    lines += ["customers list", "customers list --search 'gross kg'", "catalogue show migration"]
    lines += ["sellers sales seller", "sellers sales seller --from 2025-04-01 --until 2025-05-01"]
    lines += [f"customers show {customer}" for customer in ["reissued", "couponed", "wave-1"]]
    lines += [f"subscriptions list --customer {customer}" for customer in ["annual", "upgrader"]]
    for customer, cycle in [
        ("annual", "2025-03"),
        ("upgrader", "2025-07"),
        ("prepaid", "2025-07"),
        ("couponed", "2025-06"),
        ("reissued", "2025-02"),
        ("reissued", "2025-04"),
        ("seller", "2025-02"),
        ("wave-1", "2025-03"),
        ("restated", "2025-06"),
    ]:
        lines += [f"bills show --customer {customer} --cycle {cycle}"]

    paths = ["number-series", "invoice-numbers/INV-0001", "invoice-numbers/CN-0001", "search/customers?query=orsted"]
    paths += ["receivables", "receivables/invoices", "revenue", "unpriced", "catalogues/migration/versions"]
    paths += [f"customers/{customer}/documents" for customer in ["prepaid", "refilled", "couponed", "reissued"]]
    paths += [f"customers/{customer}/profile" for customer in ["reissued", "wave-1"]]
    paths += [f"customers/{customer}/agreements" for customer in ["buyer", "wholesaler"]]
    paths += [f"customers/{customer}/bills" for customer in ["reissued", "wave-1", "seller"]]
    paths += ["customers/annual/bills/CN-0001", "customers/annual/bills/CN-0001/lines/1", "customers/wave-3"]
    paths += ["customers/reissued/parties", "customers/seller/sales", "customers/seller/payers"]
    paths += ["customers/restated/usage?meter=calls&from=2025-06-01&to=2025-08-01"]
    return lines + [f"GET /v1/{path}" for path in paths]
