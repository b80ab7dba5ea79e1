"""Retroactive amendments. GPU hours cost 1.00, and the clock starts on 6 October 2026."""

import csv
import io
import json
from collections import defaultdict
from decimal import Decimal

from price_list import PriceListTest, catalogue, customer, plan, sku

SPEND = {"2026-04": 400_000, "2026-05": 450_000, "2026-06": 500_000}
COMMITMENT = {"id": "edp", "mechanism": "commitment", "years": ["5000000"]}
DISCOUNT = {"id": "gpu-deal", "mechanism": "percent", "kind": "service", "scope": {"service": "gpu"}, "percent": "5"}


def contract(effective, *clauses, name="acme"):
    return {"kind": "Contract", "customer": name, "effective": effective, "clauses": list(clauses)}


class AmendmentsTest(PriceListTest):
    def setUp(self):
        super().setUp()
        meters = [{"id": "hours", "service": "gpu", "usage_type": "hours"}]
        prices = catalogue("2026-01", name="cloud", meters=meters, skus=[sku("hours", rate="1")])
        self.apply(prices | {"terms": [{"name": "manual", "collect": False}]})

    def run_gpus(self, month, hours, name="acme"):
        row = {"id": f"{name}/{month}/{hours}", "account": name, "service": "gpu", "usage_type": "hours"}
        text = json.dumps(row | {"quantity": str(hours), "start": f"{month}-10"})
        self.shop.run(f"usage push -f {self.shop.write('gpu.jsonl', text)}", (0, 2))

    def bill(self, spend, *documents):
        self.apply(customer("acme", min(spend), catalogue="cloud"), *documents)
        for month, hours in spend.items():
            self.run_gpus(month, hours)
            self.close("acme", month)

    def bills(self, name="acme"):
        bills = sorted(self.shop.request(f"GET /v1/customers/{name}/bills")["bills"], key=lambda bill: bill["number"])
        return [(bill["cycle"], bill["kind"], bill["status"], bill["payable"]) for bill in bills]

    def amend(self, *documents):
        """Returns the cycle and the amount of each correction."""
        path = self.shop.write("amendment.yaml", "\n---\n".join(map(json.dumps, documents)))
        report = self.shop.json(f"apply --retroactive -f {path}")
        return [(row["cycle"], row["payable"]) for row in report.get("corrections", [])]

    def verify(self, *months, name="acme"):
        for month in months:
            self.shop.run(f"bills export --customer {name} --cycle {month} --out bills.json")
            self.shop.run("bills verify bills.json")

    def counted_spend(self):
        balances = self.shop.request("GET /v1/customers/acme/documents?cycle=2026-07")["balances"]
        return [Decimal(balance["used"]) for balance in balances if balance["name"].startswith("retired/edp")]

    def test_a_retroactive_discount_is_previewed_and_billed_as_a_difference(self):
        self.bill(SPEND, contract("2026-04", COMMITMENT))
        invoices, amendment = self.bills(), contract("2026-04", COMMITMENT, DISCOUNT)
        differences = [(month, f"{-spend * 5 // 100}.00") for month, spend in SPEND.items()]
        for verb in ("diff", "apply"):
            code, output = self.attempt(verb, amendment)
            self.assertEqual((code, "--retroactive" in output), (1, True), output)
            self.assertTrue(all(amount in output for _, amount in differences), output)
        check = self.shop.request("POST /v1/documents/check?retroactive=true", amendment)
        self.assertEqual([(row["cycle"], row["payable"]) for row in check["corrections"]], differences)
        self.assertEqual([row["clauses"] for row in check["corrections"]], [["gpu-deal"]] * 3)
        self.assertEqual((self.bills(), self.counted_spend()), (invoices, [1_350_000]))

        self.assertEqual([self.amend(amendment), self.amend(amendment)], [differences, []])
        corrections = [(month, "correction", "issued", amount) for month, amount in differences]
        self.assertEqual((self.bills(), self.counted_spend()), (invoices + corrections, [1_282_500]))
        self.assertEqual(self.attempt("diff", amendment)[0], 0)
        self.assertIn("gpu-deal", self.shop.run("bills show --customer acme --cycle 2026-04"))
        for number in ("acme-0001", "acme-0004"):
            self.shop.run(f"bills print --customer acme --bill {number} --out {number}.html")
        self.verify(*SPEND)

        self.run_gpus("2026-05", 10_000)
        self.shop.run("bills issue --customer acme --cycle 2026-05")
        self.assertEqual(self.bills()[-1], ("2026-05", "correction", "issued", "9500.00"))
        self.verify(*SPEND)

        journal = defaultdict(Decimal)
        for row in csv.DictReader(io.StringIO(self.shop.run("books journal 2026"))):
            journal[row["account"]] += Decimal(row["debit"] or 0) - Decimal(row["credit"] or 0)
        receivable = sum(amount for account, amount in journal.items() if "Receivable" in account)
        self.assertEqual((receivable, sum(journal.values())), (1_282_500 + 9_500, 0), journal)
        self.assertEqual(self.shop.balance("acme"), receivable)

    def test_a_backdated_clause_reaches_archived_cycles_and_outlasts_calls(self):
        first = contract("2026-01", {"id": "support", "mechanism": "fee", "amount": "7"})
        self.bill({f"2026-0{month}": 100 if month > 2 else 0 for month in range(1, 8)}, first)
        self.shop.request("POST /v1/customers/acme/credits", {"id": "gift", "amount": "20", "effective": "2026-08"})

        # February has no usage, so it gets no correction. Both files can be applied again.
        files = [first, contract("2026-08", DISCOUNT | {"effective": "2026-02"})]
        self.assertEqual(self.amend(*files), [(f"2026-0{month}", "-5.00") for month in range(3, 8)])
        self.assertEqual(self.amend(*files), [])
        self.verify("2026-02", "2026-03", "2026-07")

        self.shop.request("POST /v1/customers/acme/credits", {"id": "more", "amount": "1", "effective": "2026-08"})
        self.run_gpus("2026-08", 100)
        self.assertEqual(self.estimate("acme", "2026-08"), "74.00")
        self.run_gpus("2026-02", 200)
        self.shop.run("bills issue --customer acme --cycle 2026-02")
        self.assertEqual(self.bills()[-1], ("2026-02", "correction", "issued", "190.00"))
        self.verify("2026-02")

    def test_a_signed_up_customer_is_charged_more_over_http(self):
        self.apply(plan("pro", "2026-01-01", "30", catalogue="cloud"))
        sign_up = {"customer": "birch", "catalogue": "cloud", "plan": "pro", "since": "2026-06-01", "close": "manual"}
        self.shop.request("POST /v1/signups", sign_up)
        for month in ("2026-06", "2026-07"):
            self.run_gpus(month, 100, "birch")
            self.shop.run(f"cycles close --all --cycle {month}")

        amendment = contract("2026-06", {"id": "support", "mechanism": "fee", "amount": "7"}, name="birch")
        status, problem = self.shop.call("PUT /v1/customers/birch/contract", self.shop.token, amendment)
        self.assertEqual((status // 100, problem["reason"]), (4, "EFFECTIVE_TOO_EARLY"))
        self.assertIn("with `retroactive`", problem["detail"])
        self.assertIn("7.00 EUR for 2026-07", problem["detail"])
        reply = self.shop.request("PUT /v1/customers/birch/contract?retroactive=true", amendment)
        self.assertEqual([row["payable"] for row in reply["corrections"]], ["7.00", "7.00"])

        self.shop.run("cycles close --all --cycle 2026-08")
        self.shop.run("bills issue --customer birch --cycle 2026-07")
        self.assertEqual(sorted(bill[3] for bill in self.bills("birch")), ["130.00", "130.00", "37.00", "7.00", "7.00"])
        self.verify("2026-06", "2026-07", "2026-08", name="birch")

    def test_a_rejected_amendment_says_why_and_changes_nothing(self):
        self.bill(SPEND)
        invoices = self.bills()
        vat = {"id": "vat", "mechanism": "tax", "rates": [{"name": "VAT", "percent": "20"}]}
        for verb in ("apply", "apply --retroactive"):
            code, output = self.attempt(verb, contract("2026-04", vat))
            self.assertEqual((code, "other tax or currency" in " ".join(output.split())), (1, True), output)
        contracts = self.shop.request("GET /v1/customers/acme/documents")["contracts"]
        self.assertEqual((self.bills(), contracts), (invoices, []))
