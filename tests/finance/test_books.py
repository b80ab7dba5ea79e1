"""Closing the books: earned revenue, tax, past receivables, statements, the journal for an ERP, and locks."""

import calendar
import csv
import io
import json
import os
import random
import subprocess
import tempfile
from collections import defaultdict
from decimal import Decimal
from pathlib import Path

import tools
from clock_node import ClockTest
from harness import Installation
from statements import statement, transfer

TAX_ID = "FR40303265045"
PRICES = """
kind: Catalogue
name: app
currency: EUR
effective: 2026-09
rounding: { tax: per_rate }
issuer:
  name: Example GmbH
  address: [Kai 1]
  country: DE
  tax_id: DE123456789
  numbering: { invoices: { pattern: "RE-{n:04}" }, credit_notes: { pattern: "GS-{n:04}" } }
meters: [{ id: calls, service: api, usage_type: calls, bucket: day }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "0.10" }]
terms: [{ name: standard }]
---
kind: TaxRates
catalogue: app
effective: 2026-09
rates:
  - { name: Reverse charge, countries: [FR], has_tax_id: true, percent: "0", treatment: reverse_charge }
  - { name: VAT, jurisdiction: DE, percent: "19" }
---
kind: Plan
name: year
catalogue: app
effective: 2026-09-01
anchor: start
fees: [{ id: base, service: plans, amount: "1200", period: year, in: advance, per_seat: true }]
---
kind: Plan
name: month
catalogue: app
effective: 2026-09-01
fees: [{ id: base, service: plans, amount: "29.90", period: month, in: advance, per_seat: true }]
---
kind: SharedContract
name: gross
catalogue: app
effective: 2026-09
clauses:
  - { id: partner, mechanism: percent, kind: cross_service, percent: "10" }
  - { id: vat, mechanism: tax, included: true, rates: [{ name: VAT, jurisdiction: DE, percent: "19" }] }
---
kind: SharedContract
name: dollars
catalogue: app
effective: 2026-09
clauses: [{ id: usd, mechanism: currency, from: EUR, to: USD, rates: [{ effective: 2026-09-01, rate: "1.25" }] }]
"""


class BooksTest(ClockTest):
    """The clock starts on 1 October 2026."""

    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        self.node.serve("data", flags="--shards 2 --test-clock 2026-10-01T09:00:00Z")
        self.write("prices.yaml", PRICES)
        self.node.run("apply -f prices.yaml")
        self.token = self.node.json("token create app --role billing --role producer --lifetime 1h")["text"]
        self.ids = iter(range(1, 1_000_000))

    def write(self, name, text):
        (self.node.folder / name).write_text(text)

    def sign_up(self, customer, **fields):
        body = {"customer": customer, "name": customer.title(), "country": "DE", "close": "manual"}
        body |= {"at_once": True} if "plan" in fields else {}
        self.request("POST /v1/signups", body | fields)
        self.advance()

    def use(self, customer, calls, day):
        row = {"id": f"e{next(self.ids)}", "account": customer, "service": "api", "usage_type": "calls"}
        rows = [row | {"quantity": str(calls), "start": f"{day}T12:00:00Z"}]
        return self.send("POST /v1/usage", {"producer": "app", "rows": rows})

    def close(self, *months):
        for month in months:
            self.node.run(f"cycles close --all --cycle {month}")

    def table(self, command):
        return list(csv.DictReader(io.StringIO(self.node.run(f"books {command}"))))

    def rows(self, command, columns):
        return [" ".join(row[name] for name in columns.split()).strip() for row in self.table(command)]

    def balances(self, command):
        """The debit balance of each account that has one."""
        sums = defaultdict(Decimal)
        for row in self.table(f"journal {command}"):
            sums[row["account"]] += Decimal(row["debit"] or 0) - Decimal(row["credit"] or 0)
        return {account: str(amount) for account, amount in sums.items() if amount}

    def totals(self, period, fields="billed earned deferred unbilled recurring"):
        [totals] = self.node.json(f"books revenue {period}")["totals"]
        return " ".join(totals[field] for field in fields.split())


class TestYearEnd(BooksTest):
    def setUp(self):
        """A yearly fee from October, December's usage and a workshop under reverse charge, seen on 10 January."""
        super().setUp()
        self.sign_up("anna", plan="year")
        self.sign_up("bert")
        self.sign_up("claire", country="FR", tax_id="FR 40303265045")
        self.advance("2026-12-10")
        line = {"description": "Workshop", "quantity": 1, "unit_price": "300", "service": "training"}
        self.request("POST /v1/customers/claire/invoices", {"reference": "w", "lines": [line]})
        self.use("bert", 5000, "2026-12-09")
        self.advance("2027-01-04")
        self.node.run("payments receive --customer anna --reference a --amount 428 --date 2026-12-30")
        self.advance("2027-01-05")
        self.node.run("payments receive --customer anna --reference b --amount 1000")
        self.advance("2027-01-06")
        self.close("2026-10", "2026-11", "2026-12")
        self.advance("2027-01-10")

    def test_the_books_of_2026(self):
        self.assertEqual(self.totals("2026"), "1500.00 1100.00 900.00 500.00 100.00")
        schedule = self.rows("deferred 2026 --csv", "month service amount")
        self.assertEqual(schedule, [f"2027-0{month} plans 100.00" for month in range(1, 10)])

        columns = "jurisdiction name percent treatment base tax"
        reverse = "Reverse charge 0 reverse_charge 300.00 0.00"
        self.assertEqual(self.rows("tax 2026-Q4 --csv", columns), [reverse, "DE VAT 19 standard 1200.00 228.00"])
        by_service = self.rows("tax 2026-Q4 --basis service --csv", columns)
        self.assertEqual(by_service, [reverse, "DE VAT 19 standard 1700.00 323.00"])
        self.assertEqual(self.rows("reverse-charge 2026-Q4 --csv", "tax_id name base"), [f"{TAX_ID} Claire 300.00"])

        open_items = self.rows("receivables 2026-12-31 --csv", "payer invoice open days_overdue")
        self.assertEqual(open_items, ["anna RE-0001 1000.00 61", "claire RE-0002 300.00 0"])
        self.assertEqual(self.rows("receivables 2026-12-29 --csv", "open"), ["1428.00", "300.00"])
        self.assertEqual(
            self.rows("statement 2026 --customer anna --csv", "date kind reference amount balance"),
            [
                "2026-01-01 opening_balance   0.00",
                "2026-10-01 invoice RE-0001 1428.00 1428.00",
                "2026-12-30 payment RE-0001 -428.00 1000.00",
                "2026-12-31 closing_balance   1000.00",
            ],
        )

        self.assertEqual(
            self.balances("2026"),
            {
                "Assets:Cash": "428.00",
                "Assets:Receivable": "1300.00",
                "Assets:UnbilledRevenue": "500.00",
                "Income:Sales:Api": "-500.00",
                "Income:Sales:Plans": "-300.00",
                "Income:Sales:Training": "-300.00",
                "Liabilities:DeferredRevenue": "-900.00",
                "Liabilities:Tax:VAT-DE-19": "-228.00",
            },
        )
        self.assertEqual(set(self.rows("journal 2026", "invoice")), {"RE-0001", "RE-0002", "RE-0003"})
        self.assertEqual(self.balances("2026 --revenue billed")["Income:Sales:Plans"], "-1200.00")
        self.assertEqual(
            self.rows("reconcile 2026-12 --csv", "balance opening invoiced paid earned closing difference"),
            [
                "receivables 1428.00 300.00 -428.00 0.00 1300.00 0.00",
                "deferred_revenue 1000.00 0.00 0.00 -100.00 900.00 0.00",
                "unbilled_revenue 0.00 0.00 0.00 500.00 500.00 0.00",
                "prepayments 0.00 0.00 0.00 0.00 0.00 0.00",
                "tax 228.00 0.00 0.00 0.00 228.00 0.00",
            ],
        )

    def test_routes_give_the_same_csv_as_commands(self):
        routes = {"revenue": "revenue", "deferred": "deferred-revenue", "reconcile": "reconciliation"}
        for command in ["revenue", "deferred", "tax", "reverse-charge", "receivables", "invoices", "reconcile"]:
            status, text = self.node.call(
                f"GET /v1/books/{routes.get(command, command)}?period=2026&format=csv", self.token
            )
            self.assertEqual(
                (status, list(csv.DictReader(io.StringIO(text)))), (200, self.table(f"{command} 2026 --csv"))
            )
        _, text = self.node.call("POST /v1/books/journal", self.token, {"period": "2026"})
        self.assertEqual(text, self.node.run("books journal 2026"))
        self.assertEqual(self.node.call("GET /v1/books/revenue?period=2026-12-30", self.token)[0], 400)

    def test_a_locked_year_never_changes(self):
        reports = ["revenue", "deferred", "tax", "receivables", "invoices", "reconcile", "statement --customer claire"]
        commands = [f"{report} 2026 --csv" for report in reports] + ["tax 2026 --basis service --csv", "journal 2026"]
        self.assertIn("--confirm", self.node.attempt("books lock 2026-12").stderr)
        self.assertIn("has not ended", self.node.attempt("books lock 2027-01 --confirm").stderr)
        before = [self.table(command) for command in commands]
        self.node.run("books lock 2026-12 --confirm")

        self.use("bert", 1000, "2026-12-20")
        self.node.run("bills issue --customer bert --cycle 2026-12")
        self.node.run("bills refund --customer anna --bill RE-0001 --amount 714 --reason goodwill")
        self.node.run("bills void --customer claire --bill RE-0002 --reason mistake --confirm")
        self.node.run("payments receive --customer claire --reference c --amount 10 --date 2026-12-15")
        self.assertEqual([self.table(command) for command in commands], before)

        # January: its 100 of the fee, 100 of late usage, half the fee of four months, and the workshop.
        self.assertEqual(self.totals("2027-01", "earned deferred unbilled"), f"{100 + 100 - 200 - 300}.00 400.00 0.00")
        self.assertIn("2027-01-01 payment", self.rows("statement 2027 --customer claire --csv", "date kind"))
        self.assertEqual(self.rows("tax 2027 --basis service --csv", "base tax"), ["-300.00 0.00", "-500.00 -95.00"])

    def test_the_journal_takes_the_accounts_of_an_erp(self):
        chart = "Account;Number\nAssets:Receivable;1400\nAssets;1000\nIncome;8400\nIncome:Sales:Training;8336\n"
        self.write("accounts.csv", chart)
        failure = self.node.attempt("books journal 2026 --accounts accounts.csv --out journal.csv")
        self.assertIn("Liabilities:DeferredRevenue, Liabilities:Tax:VAT-DE-19", failure.stderr)
        self.assertFalse((self.node.folder / "journal.csv").exists())

        self.write("accounts.csv", chart + "Liabilities:DeferredRevenue;0990\nLiabilities:Tax;1776\n")
        expected = {"1400": "1300.00", "1000": "928.00", "8400": "-800.00", "8336": "-300.00"}
        for option in ["", "--by total"]:
            balances = self.balances(f"2026 --accounts accounts.csv {option}")
            self.assertEqual(balances, expected | {"0990": "-900.00", "1776": "-228.00"})
        self.node.run("books journal 2026..2027 --as hledger --out books.journal")
        command = [
            tools.program("hledger"),
            "-f",
            self.node.folder / "books.journal",
            "balance",
            "-N",
            "Deferred",
            "Income:Sales:Plans",
        ]
        self.assertEqual(subprocess.check_output(command, text=True).split(), ["-1200.00", "EUR", "Income:Sales:Plans"])

    def test_invoices_and_statements_are_printed(self):
        self.node.run("books invoices 2026-Q4 --out invoices")
        self.assertEqual(sorted(os.listdir(self.node.folder / "invoices")), ["RE-0001.pdf", "RE-0002.pdf"])
        self.node.run("books statement 2026 --customer anna --out anna.pdf")
        text = subprocess.check_output(
            [tools.program("pdftotext"), "-layout", self.node.folder / "anna.pdf", "-"], text=True
        )
        for part in ["Example GmbH", "Anna", "RE-0001", "2026-12-30", "428.00"]:
            self.assertIn(part, text)


class TestCombinations(BooksTest):
    def test_a_cancelled_fee_earns_nothing_afterwards(self):
        self.sign_up("anna", plan="year", contract="gross")
        # 1,200 less 10% is 1,080 with tax, and 907.56 without.
        self.assertEqual(self.totals("2026-11"), "0.00 75.63 756.30 0.00 75.63")
        self.assertEqual(self.node.json("receivables revenue")["currencies"][0]["months"][0]["recurring"], "75.63")
        self.advance("2027-02-01")
        self.close("2026-10", "2026-11", "2026-12", "2027-01")
        self.request(
            "POST /v1/customers/anna/subscriptions/main", {"action": "cancel", "from": "2027-02-01", "settle": "time"}
        )
        self.advance("2027-03-01")
        self.close("2027-02")
        self.assertEqual(self.table("revenue 2027-04..2027-12 --csv"), [])
        billed, earned = self.totals("2026..2027", "billed earned").split()
        self.assertEqual(billed, earned)
        self.assertAlmostEqual(Decimal(earned), Decimal("907.56") * 123 / 365, delta=Decimal("0.02"))

    def test_a_coupon_leaves_no_revenue_after_a_cancellation(self):
        coupons = {
            "anna": {"percent": 100},
            "bert": {"percent": 50, "months": 6},
            "cora": {"percent": 20, "forever": True},
            "dirk": {"amount": 300},
        }
        for name, coupon in coupons.items():
            self.sign_up(name, plan="year", seats=2)
            self.request(f"POST /v1/customers/{name}/coupons", {"id": "gift"} | coupon)
        self.request("POST /v1/customers/bert/subscriptions/main", {"action": "change", "seats": 3})
        self.advance("2026-12-01")
        self.close("2026-10", "2026-11")
        self.request("POST /v1/customers/cora/subscriptions/main", {"action": "change", "seats": 1, "settle": "time"})
        self.advance("2027-01-01")
        for name in coupons:
            self.request(f"POST /v1/customers/{name}/subscriptions/main", {"action": "end"})
        self.advance("2027-02-01")
        self.close("2026-12", "2027-01")
        self.assertEqual(self.table("revenue 2027-02..2027-12 --csv"), [])
        self.assertEqual(self.totals("2027-01", "deferred recurring"), "0.00 0.00")
        billed, earned = self.totals("2026..2027", "billed earned").split()
        self.assertEqual(billed, earned)

    def test_both_reports_put_a_coupon_into_the_first_months(self):
        def recurring():
            [report] = self.node.json("receivables revenue --from 2026-10 --until 2027-02")["currencies"]
            billed = [month["recurring"] for month in report["months"]]
            return billed, [self.totals(month, "recurring") for month in ["2026-10", "2026-12", "2027-01"]]

        # Each fee is 100 a month. Anna pays half of that for three months, and Bert 80 for ever.
        for name, coupon in [("anna", {"percent": 50, "months": 3}), ("bert", {"percent": 20, "forever": True})]:
            self.sign_up(name, plan="year")
            self.request(f"POST /v1/customers/{name}/coupons", {"id": "gift"} | coupon)
        self.advance("2026-12-01")
        self.close("2026-10", "2026-11")
        self.assertEqual(recurring(), (["130.00"] * 3 + ["180.00"] * 2, ["130.00", "130.00", "180.00"]))
        self.assertEqual(self.totals("2026-11", "earned"), "130.00")

        self.request("POST /v1/customers/anna/subscriptions/main", {"action": "end"})
        self.advance("2027-01-01")
        self.close("2026-12")
        self.assertEqual(recurring(), (["130.00"] * 2 + ["80.00"] * 3, ["130.00", "80.00", "80.00"]))

    def test_a_prepayment_that_is_used_before_its_sale_leaves_no_liability(self):
        def agree(month, purchase):
            rates = [{"effective": "2026-10-01", "rate": "1.25"}, {"effective": "2026-11-01", "rate": "1.1"}]
            clauses = [
                {"id": "wallet", "mechanism": "prepayment", "amount": "100"} | purchase,
                {"id": "usd", "mechanism": "currency", "from": "EUR", "to": "USD", "rates": rates},
            ]
            contract = {"kind": "Contract", "customer": "anna", "effective": month, "clauses": clauses}
            self.write("contract.json", json.dumps(contract))
            self.node.run("apply -f contract.json")

        self.sign_up("anna")
        agree("2026-10", {})
        agree("2026-11", {"purchase": True})
        months = {"2026-10": 400, "2026-11": 100, "2026-12": 500}
        self.advance("2027-01-01")
        for month, calls in months.items():
            self.use("anna", calls, f"{month}-05")
        self.close(*months)

        # The sale is 100 x 1.10. The draws are 40 x 1.25 + 60 x 1.10 = 116.
        journals = [self.node.run("journal export --from 2026-01-01 --until 2100-01-01 --as hledger"), ""]
        for month in months:
            self.node.run(f"export hledger --cycle {month} --out {month}")
            journals[1] += (self.node.folder / month / "bills.journal").read_text()
        for journal in journals:
            sums = defaultdict(Decimal)
            for account, amount, *_ in [line.split() for line in journal.splitlines() if line.endswith(" USD")]:
                sums[account] += Decimal(amount) if ":" in account else 0
            self.assertEqual([sums["Liabilities:Prepayments"], sums["Income:Sales:Api"]], [0, -110], journal)
        self.assertNotIn("Liabilities:Prepayments", self.balances("2026..2027"))
        self.assertEqual(self.totals("2026..2027", "billed earned"), "110.00 110.00")
        self.node.run("books reconcile 2027-01")

    def test_credit_notes_end_with_their_subscription(self):
        """Anna's credit note comes before her cancellation and Bert's after his. Cora only gives up a seat."""
        for name, seats in [("anna", 1), ("bert", 1), ("cora", 3)]:
            self.sign_up(name, plan="year", seats=seats)
        self.node.run("bills refund --customer anna --bill anna-0001 --amount 714 --reason goodwill")
        self.node.run("bills refund --customer cora --bill cora-0001 --amount 714 --reason goodwill")
        self.advance("2026-12-05")
        self.close("2026-10", "2026-11")
        self.node.run("books lock 2026-11 --confirm")
        for name in ["anna", "bert"]:
            self.request(f"POST /v1/customers/{name}/subscriptions/main", {"action": "end"})
        self.advance()
        self.node.run("bills refund --customer bert --bill bert-0001 --amount 119 --reason goodwill")
        self.assertEqual(self.totals("2027-01", "earned deferred recurring"), "250.00 2000.00 300.00")
        self.request("POST /v1/customers/cora/subscriptions/main", {"action": "change", "seats": 2, "settle": "time"})
        self.advance()
        self.assertEqual(self.totals("2027-01", "recurring"), "200.00")
        self.assertGreater(Decimal(self.totals("2027-01", "earned")), 100)
        self.node.run("books reconcile 2026-12")

    def test_a_backdated_payment_reverses_a_write_off_on_the_day_it_is_recorded(self):
        self.sign_up("anna", plan="year")
        self.advance("2026-11-10")
        self.node.run("payers write-off --customer anna RE-0001")
        self.advance("2026-11-12")
        self.node.run("payments receive --customer anna --reference a --amount 1428 --date 2026-10-29")
        days = ["10-28", "10-29", "11-10", "11-12"]
        open_items = [self.rows(f"receivables 2026-{day} --csv", "kind open") for day in days]
        self.assertEqual(open_items, [["invoice 1428.00"], [], ["unapplied -1428.00"], []])
        self.assertNotIn("Expenses:BadDebt", self.balances("2026-10") | self.balances("2026-11"))

    def test_a_lock_waits_for_open_cycles(self):
        self.sign_up("anna", plan="month")
        self.sign_up("bert", plan="month", day="20")
        self.advance("2026-11-02")
        self.node.run("cycles close --customer bert --cycle 2026-09")
        tasks = self.node.json("books reconcile 2026-10")["tasks"]
        self.assertEqual(
            [(task["kind"], task["customers"]) for task in tasks],
            [("open_cycles", ["anna"]), ("running_cycles", ["bert"])],
        )
        self.assertIn("--force", self.node.attempt("books lock 2026-10 --confirm").stderr)
        self.node.run("cycles close --customer anna --cycle 2026-10")
        self.assertEqual(
            [lock["month"] for lock in self.node.json("books lock 2026-10 --confirm")["locks"]], ["2026-10"]
        )

    def test_a_transfer_counts_on_the_day_of_the_bank(self):
        self.sign_up("anna", plan="year")
        self.advance("2026-11-03")
        (self.node.folder / "bank.xml").write_bytes(statement([transfer("a", 1428, "RE-0001")], OPBD=0, CLBD=1428))
        self.node.run("bank import bank.xml")
        self.assertEqual([self.rows(f"receivables 2026-10-0{day} --csv", "open") for day in (5, 6)], [["1428.00"], []])
        self.assertEqual(self.balances("2026-10")["Assets:Bank"], "1428.00")
        recorded = self.node.run("journal export --from 2026-10-01 --until 2026-11-01 --as csv")
        self.assertNotIn("Assets:Bank", recorded)

    def test_a_value_date_is_checked(self):
        self.sign_up("anna", plan="year")
        receive = "payments receive --customer anna --reference a --amount 5 --date"
        self.assertIn("in the future", self.node.attempt(f"{receive} 2026-10-05").stderr)
        self.assertEqual([self.node.json(f"{receive} 2026-09-30")["verdict"] for _ in range(2)], ["changed", "same"])
        self.assertIn("VERSION_CONFLICT", self.node.attempt(f"{receive} 2026-09-29").stderr)
        self.assertEqual(self.rows("receivables 2026-09 --csv", "kind open"), ["unapplied -5.00"])

    def test_a_journal_in_one_currency(self):
        self.sign_up("anna", plan="year", contract="dollars")
        self.node.run("payments receive --customer anna --reference a --amount 1000")
        self.assertIn("no exchange rate from USD to EUR", self.node.attempt("books journal 2026 --currency EUR").stderr)
        self.write("rates.csv", "day,currency,rate\n2026-09-30,USD,0.82\n")
        self.assertEqual(
            self.balances("2026 --currency EUR --rates rates.csv"),
            {
                "Assets:Cash": "820.00",
                "Assets:Receivable": "628.00",
                "Income:ExchangeDifferences": "-20.00",
                "Income:Sales:Plans": "-300.00",
                "Liabilities:DeferredRevenue": "-900.00",
                "Liabilities:Tax:VAT-DE-19": "-228.00",
            },
        )
        tax = self.rows("tax 2026 --csv", "currency base tax catalogue_currency catalogue_base catalogue_tax")
        self.assertEqual(tax, ["USD 1500.00 285.00 EUR 1200.00 228.00"])
        self.assertEqual(self.table("journal 2026 --only-currency EUR"), [])

    def test_books_in_another_currency_clear(self):
        """A euro costs 1.10 dollars in October, 1.20 in November and 1.30 from December."""
        rates = {"2026-10": "1.10", "2026-11": "1.20", "2026-12": "1.30", "2027-01": "1.30"}
        self.write("rates.csv", "Date,USD,\n" + "".join(f"{month}-01,{rate},\n" for month, rate in rates.items()))
        convert = "--currency USD --rates rates.csv"
        self.sign_up("paid", plan="year")
        self.node.run("customers create credited")
        self.node.run("bills create --customer credited --reference a --line Workshop 1 1000")
        self.node.run("customers create prepaid")
        self.node.run("customers top-up prepaid --id a --amount 100")
        self.node.run("payments receive --customer prepaid --reference a --amount 119")

        self.advance("2026-11-10")
        self.node.run("payments receive --customer paid --reference a --amount 1428")
        self.node.run("bills refund --customer credited --bill credited-0001 --amount 1190 --reason Cancelled")
        self.use("prepaid", 1000, "2026-11-08")
        self.node.run("subscriptions end --customer paid --from 2026-12-01")
        self.advance("2027-01-10")
        self.close("2026-10", "2026-11", "2026-12")
        refund = -Decimal(self.node.json("payers show --customer paid")["payers"][0]["balances"][0]["balance"])
        self.node.run("payments pay-back --customer paid --reference b --by-hand")

        # 1,428 were invoiced at 1.10 and paid at 1.20. The refund reverses a part at 1.10, and is paid at 1.30.
        balances = {name: Decimal(amount) for name, amount in self.balances(f"2026..2027 {convert}").items()}
        cleared = ["Assets:Receivable", "Liabilities:Prepayments", "Liabilities:DeferredRevenue"]
        self.assertEqual([balances.get(account, 0) for account in cleared], [0, 0, 0], balances)
        self.assertEqual(balances["Income:Sales:Api"], -110)
        self.assertEqual(balances["Income:Refunds"], 1100)
        loss = refund * Decimal("0.20") - Decimal("142.80")
        self.assertAlmostEqual(balances["Income:ExchangeDifferences"], loss, delta=Decimal("0.02"))
        self.assertEqual(self.balances(f"2026-11 {convert}")["Income:ExchangeDifferences"], "-142.80")


class TestRandomYears(BooksTest):
    """`RECKONER_SEEDS=1,2,3` chooses the seeds. Each gives five customers, who share one node."""

    def test_the_reports_agree_at_the_end_of_every_month(self):
        seeds = os.environ.get("RECKONER_SEEDS", "1").split(",")
        kinds = [{}, {"contract": "gross"}, {"contract": "dollars"}, {"country": "FR", "tax_id": TAX_ID}]
        kinds.append({"zone": "Pacific/Kiritimati", "day": "start"})
        customers = {
            f"c{seed}-{at}": (random.Random(f"{seed}-{at}"), kind) for seed in seeds for at, kind in enumerate(kinds)
        }
        self.advance("2026-10-07")
        for name, (dice, kind) in customers.items():
            self.sign_up(name, plan=dice.choice(["year", "month"]), **kind | {"at_once": dice.random() < 0.7})

        months = [f"{2026 + month // 12}-{month % 12 + 1:02}" for month in range(9, 22)]
        locked = {}
        for at, month in enumerate(months[:-1]):
            self.advance(f"{month}-{10 + at}")
            for name, (dice, _) in customers.items():
                for _ in range(3):
                    self.act(name, dice, f"{month}-{10 + at}", months[max(at - 2, 0)])
            self.advance(f"{months[at + 1]}-09")
            self.close(month)
            # Corrections for late usage follow the close, and must not arrive between two reports.
            self.advance()
            for name in customers:
                self.check_open_invoices(name, f"{months[at + 1]}-10")
            if at % 4 == 1:
                self.node.run(f"books lock {month} --confirm")
                locked[month] = self.table(f"journal 2026..{month}")
        for month, journal in locked.items():
            self.assertEqual(self.table(f"journal 2026..{month}"), journal)
        for month in months:
            self.check_month(month)

    def act(self, name, dice, today, earlier):
        """Many actions do not fit the customer's state, and are rejected."""
        path, key = f"/v1/customers/{name}", f"k{next(self.ids)}"
        bills = [
            bill for bill in self.request(f"GET {path}/bills?page_size=100")["bills"] if Decimal(bill["payable"]) > 0
        ]
        bill = dice.choice(bills[:4]) if bills else {"number": "none", "payable": "1"}
        part = f"{max(Decimal(bill['payable']) / dice.choice([1, 2, 7]), 1):.2f}"
        change = dice.choice([{"plan": "year"}, {"plan": "month"}, {"seats": dice.randint(1, 5)}])
        receipt = {"reference": key, "amount": part, "date": dice.choice([today, f"{earlier}-28", f"{earlier}-08"])}
        payments = [row["id"] for payer in self.request(f"GET {path}/payers")["payers"] for row in payer["payments"]]
        actions = {
            "subscriptions/main": {"action": "change", "settle": "time", "from": today} | change,
            "top-ups": {"id": key, "amount": 50},
            "credits": {"id": key, "amount": 20, "effective": today[:7]},
            "coupons": {"id": key, "percent": 15, "months": 3, "effective": today[:7]},
            "invoices": {
                "reference": key,
                "lines": [{"description": "Workshop", "quantity": 3, "unit_price": "19.90"}],
            },
            f"bills/{bill['number']}/refunds": {"reference": key, "amount": part, "reason": "goodwill"},
            f"bills/{bill['number']}/void": {"reason": "wrong address", "confirm": True},
            f"payers/{name}/receipts": receipt | {"items": dice.choice([[], [bill["number"]]])},
            f"payers/{name}/write-offs": {"items": [bill["number"]]},
            f"payers/{name}/paybacks": {"reference": key, "by_hand": True},
            f"payers/{name}/payments/{dice.choice(payments or ['none'])}": {"outcome": "returned"},
        }
        self.use(name, dice.randint(1, 900), f"{dice.choice([today[:7], today[:7], earlier])}-08")
        [action] = dice.choices(list(actions), [3, 1, 1, 1, 1, 2, 2, 5, 1, 1, 1])
        self.assertLess(self.send(f"POST {path}/{action}", actions[action])[0], 500)
        self.advance()

    def check_open_invoices(self, name, day):
        """The report of the present has the ledger's balance and its open invoices."""
        ledger = sum(
            Decimal(row["balance"])
            for payer in self.request(f"GET /v1/customers/{name}/payers")["payers"]
            for row in payer["balances"]
        )
        rows = [
            row for row in self.request(f"GET /v1/books/receivables?period={day}")["rows"] if row["customer"] == name
        ]
        self.assertEqual(sum(Decimal(row["open"]) for row in rows), ledger, (name, day))
        listed = [
            row
            for row in self.request("GET /v1/receivables/invoices?page_size=10000")["invoices"]
            if row["customer"] == name
        ]
        expected = {row["invoice_number"]: row["open"] for row in listed if row["kind"] == "bill"}
        self.assertEqual(
            {row["invoice"]: row["open"] for row in rows if row["kind"] == "invoice"}, expected, (name, day)
        )

    def check_month(self, month):
        journal = defaultdict(Decimal)
        for row in self.table(f"journal 2026..{month}"):
            for prefix in ["Income", "Liabilities:Tax", "Liabilities:Deferred", "Assets:Unbilled", "Assets:Receivable"]:
                if row["account"].startswith(prefix):
                    journal[row["currency"], prefix] += Decimal(row["debit"] or 0) - Decimal(row["credit"] or 0)
        tax, net = defaultdict(Decimal), defaultdict(Decimal)
        for row in self.table(f"tax 2026..{month} --csv"):
            tax[row["currency"]] += Decimal(row["tax"])
            net[row["currency"]] += Decimal(row["base"])
        invoices = self.table(f"invoices 2026..{month} --csv")
        last_day = f"{month}-{calendar.monthrange(int(month[:4]), int(month[5:]))[1]}"
        receivables = {
            row["currency"]: Decimal(row["balance"])
            for row in self.node.json(f"books receivables {last_day}")["totals"]
        }

        for totals in self.node.json(f"books revenue 2026..{month}")["totals"]:
            currency, story = totals["currency"], json.dumps([month, totals])
            billed, earned, deferred, unbilled = (
                Decimal(totals[name]) for name in ("billed", "earned", "deferred", "unbilled")
            )
            self.assertEqual(billed, earned + deferred - unbilled, story)
            accounts = [journal[currency, name] for name in ("Income", "Liabilities:Deferred", "Assets:Unbilled")]
            self.assertEqual(accounts, [-earned, -deferred, unbilled], story)
            self.assertEqual(journal[currency, "Liabilities:Tax"], -tax[currency], story)
            self.assertEqual(journal[currency, "Assets:Receivable"], receivables.get(currency, 0), story)
            nets = [Decimal(row["net"]) for row in invoices if row["currency"] == currency]
            self.assertAlmostEqual(net[currency], sum(nets), delta=Decimal("0.01") * len(nets), msg=story)
        self.node.run(f"books reconcile {month}")
