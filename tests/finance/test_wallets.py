"""Top-ups that expire, refunds to and from a wallet, and daily caps. A call costs 1.00, and VAT is 20%."""

import csv
import io
import os
import tempfile
from collections import defaultdict
from decimal import Decimal
from pathlib import Path
from uuid import uuid4

from clock_node import SharedClockTest
from harness import Installation, wait_until

PRICES = """\
kind: Catalogue
name: app
currency: USD
effective: 2026-01
sign_up: { prepaid_expires_after: 12 months }
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { usage_type: calls }, unit: calls, rate: "1" }]
---
{ kind: TaxRates, catalogue: app, effective: 2026-01, rates: [{ name: VAT, percent: "20" }] }
---
kind: Plan
name: pro
catalogue: app
effective: 2026-01-01
fees: [{ id: base, amount: "30", period: month, in: arrears }]
caps: [{ id: prepaid, unfunded: "0" }]
---
kind: Plan
name: limited
catalogue: app
effective: 2026-01-01
caps: [{ id: daily, spend: "10", period: day }, { id: monthly, spend: "25" }]
"""


class Wallets(SharedClockTest):
    """Each test has its own node, whose clock starts on 10 January 2026."""

    @classmethod
    def setUpClass(cls):
        pass

    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        self.node.serve("data", flags="--shards 1 --test-clock 2026-01-10T09:00:00Z")
        (folder / "prices.yaml").write_text(PRICES)
        self.node.run("apply -f prices.yaml")
        self.token = self.node.json("token create app --role billing,producer,operator,grant")["text"]

    def top_up(self, amount, **fields):
        self.request("POST /v1/customers/acme/top-ups", {"id": uuid4().hex, "amount": amount} | fields)

    def use(self, quantity, day="", **fields):
        row = {"id": uuid4().hex, "account": "acme", "service": "api", "usage_type": "calls", "quantity": str(quantity)}
        row |= {"start": f"{day}T08:00:00Z" if day else self.now()} | fields
        self.request("POST /v1/usage", {"producer": "app", "rows": [row]})

    def lots(self):
        rows = self.request("GET /v1/customers/acme/allowance")["allowances"]
        return [(lot.get("expires_on"), Decimal(lot["left"])) for row in rows for lot in row.get("lots", [])]

    def expiries(self):
        events = self.feed("acme", "types=credit.expiring&types=credit.expired")
        return [(event["type"], event["at"][:10], event["data"]["amount"]) for event in events]

    def books(self):
        """The sales, the breakage and the liability."""
        credits = defaultdict(Decimal)
        for row in csv.DictReader(io.StringIO(self.node.run("books journal 2026..2027"))):
            credits[row["account"]] += Decimal(row["credit"] or 0) - Decimal(row["debit"] or 0)
        return [credits[name] for name in ("Income:Sales:Api", "Income:Breakage", "Liabilities:Prepayments")]

    def refund(self, bill, amount, reason, exit_code=0):
        line = f"bills refund --customer acme --bill acme-{bill:04} --amount {amount} --reason {reason}"
        return self.node.json(line, (exit_code,))

    def verify(self, *cycles):
        for cycle in cycles:
            self.node.run(f"bills export --customer acme --cycle {cycle} --out {cycle}.json")
            self.node.run(f"bills verify {cycle}.json")

    def test_each_top_up_expires_after_a_year(self):
        self.sign_up("acme")
        self.top_up(100)
        self.use(30)
        self.advance("2026-07-10")
        self.top_up(50)
        self.use(40)
        self.advance("2027-01-09")
        self.assertEqual(self.lots(), [("2027-01-10", 30), ("2027-07-10", 50)])
        self.assertIn("30.00 of 100.00 USD left, expires on 2027-01-10", self.node.run("customers allowance acme"))
        self.advance("2027-01-10")
        self.assertEqual((self.credit_left("acme"), self.lots()), (50, [("2027-07-10", 50)]))
        self.advance("2027-02-07")
        self.assertEqual(self.books(), [70, 30, 50])
        self.advance("2027-07-10")
        self.assertEqual(self.credit_left("acme"), 0)
        self.assertEqual(
            self.expiries(),
            [
                ("credit.expiring", "2027-01-03", "30.00"),
                ("credit.expired", "2027-01-10", "30.00"),
                ("credit.expiring", "2027-07-03", "50.00"),
                ("credit.expired", "2027-07-10", "50.00"),
            ],
        )
        self.verify("2026-01", "2027-01")

    def test_late_usage_takes_breakage_back(self):
        self.sign_up("acme")
        self.top_up(100, expires_after="never")
        self.top_up(30, expires_after="5 days")
        self.use(10)
        self.assertEqual(self.credit_left("acme"), 120)
        self.advance("2026-01-20")
        self.assertEqual(self.credit_left("acme"), 100)
        self.use(40)
        self.advance("2026-02-07")
        self.assertEqual((self.credit_left("acme"), self.books()), (60, [50, 20, 60]))

        # The next top-up drops the expired lot from the contract.
        self.top_up(1, expires_after="never")
        self.use(25, "2026-01-12")
        self.node.run("bills issue --customer acme --cycle 2026-01")
        self.assertEqual((self.credit_left("acme"), self.books()), (56, [75, 0, 56]))
        self.verify("2026-01")
        self.node.run("books reconcile 2026-01")

    def test_an_expiry_raises_an_alert_and_an_automatic_top_up(self):
        path = self.sign_up("acme")
        self.top_up(100, expires_after="3 days")
        self.node.run("signals watch low --customer acme --low-balance 60")
        self.request(f"PUT {path}/auto-top-up", {"amount": 50, "below": 20, "expires_after": "1 month"})
        self.advance("2026-01-12")
        self.assertEqual((self.lots(), self.feed("acme", "types=signal.raised")), ([("2026-01-13", 100)], []))
        self.advance("2026-01-13T09:00:00Z")
        wait_until("the top-up", lambda: self.lots() == [("2026-02-13", 50)])
        wait_until("the alert", lambda: self.feed("acme", "types=signal.raised"))
        self.assertEqual(self.billed("acme"), [120, 60])

    def test_money_goes_back_where_it_came_from(self):
        self.sign_up("acme")
        self.top_up(100)
        self.use(60, id="january")
        self.advance("2026-02-07")
        for _ in range(2):
            self.assertEqual(self.refund(2, 20, "outage")["returned_to_prepayment"], "20.00")
        self.assertEqual((self.credit_left("acme"), self.billed("acme")), (60, [120, 0, 0]))

        # Of the 60, usage has taken 10 and a hold 5. The other 45 come back with their tax.
        self.use(10)
        hold = self.event("acme", 5)
        self.request("POST /v1/authorizations?ttl=3600", hold)
        for _ in range(2):
            self.assertEqual([note["payable"] for note in self.refund(1, 120, "unused")["bills"]], ["-54.00"])
        self.request("POST /v1/events", hold)
        self.assertEqual((self.credit_left("acme"), self.refund(1, 120, "rest", exit_code=1)["bills"]), (0, []))

        self.use(-60, "2026-01-10", corrects="january")
        self.node.run("bills issue --customer acme --cycle 2026-01")
        self.advance("2026-03-07")
        self.assertEqual((self.credit_left("acme"), sum(self.billed("acme"))), (40, 120 - 54))
        self.assertEqual(self.books()[1:], [0, 40])
        self.verify("2026-01", "2026-02")

    def test_a_second_refund_returns_all_that_is_unspent(self):
        self.sign_up("acme")
        self.top_up(100)
        self.top_up(50)
        self.use(110)
        notes = [self.refund(1, amount, reason)["bills"][0] for amount, reason in [(12, "part"), (120, "rest")]]
        self.assertEqual(([note["payable"] for note in notes], self.credit_left("acme")), (["-12.00", "-36.00"], 0))

    def test_a_bill_goes_back_to_the_wallet_only_once(self):
        self.sign_up("acme")
        self.top_up(20)
        for calls in (20, 100):
            self.use(calls)
            self.node.run("bills issue --customer acme --cycle 2026-01")
        # The returned 20 pay for the later calls.
        for _ in range(2):
            self.assertEqual(self.refund(2, 500, "outage")["returned_to_prepayment"], "20.00")
        self.refund(2, 500, "again", exit_code=1)
        self.assertEqual((self.billed("acme"), self.credit_left("acme")), ([24, 0, 120, -24], 0))

    def test_the_credit_of_an_ended_customer_is_earned_when_it_expires(self):
        self.sign_up("acme")
        self.top_up(100, expires_after="2 months")
        self.top_up(50, expires_after="never")
        self.use(10)
        self.node.run("customers end acme")
        self.advance("2026-04-02")
        earned = [self.node.json(f"books revenue 2026-0{month}")["totals"][0]["earned"] for month in (1, 2, 3)]
        self.assertEqual((earned, self.books()), (["10.00", "0.00", "90.00"], [10, 90, 50]))
        self.node.run("books reconcile 2026-02")
        self.verify("2026-01")

    def test_the_balance_that_is_shown_can_be_spent(self):
        self.sign_up("acme", plan="pro", since="2026-01-01")
        self.top_up(15)
        answers = [self.request("POST /v1/authorizations?dry_run=true", self.event("acme", n)) for n in (15, 16)]
        self.assertEqual(
            [(answer["allowed"], answer.get("resets")) for answer in answers], [(True, None), (False, None)]
        )
        self.advance("2026-02-07")
        self.assertEqual((self.credit_left("acme"), self.billed("acme")), (15, [18, 36]))

    def test_a_daily_cap_starts_again_at_the_customers_midnight(self):
        def resets(quantity):
            return self.request("POST /v1/authorizations?count=true", self.event("acme", quantity)).get("resets")

        self.sign_up("acme", plan="limited", zone="Europe/Berlin")
        self.assertEqual([resets(9), resets(1), resets(1)], [None, None, "2026-01-10T23:00:00Z"])
        self.advance("2026-01-10T23:10:00Z")
        self.assertEqual([resets(11), resets(10), resets(1)], ["2026-01-11T23:00:00Z", None, "2026-01-11T23:00:00Z"])
        self.advance("2026-01-12T09:00:00Z")
        self.assertEqual([resets(5), resets(1), resets(6)], [None, "2026-01-31T23:00:00Z", "2026-01-31T23:00:00Z"])
