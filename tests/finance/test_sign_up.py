"""Sign-ups and imports with a time zone, a billing day, a trial and an immediate invoice."""

import json

from harness import wait_until
from price_list import PriceListTest, catalogue, plan

FEES = [{"id": "base", "amount": "30", "period": "month", "in": "advance"}]
TIERS = [{"id": "calls", "model": "graduated", "tiers": [{"up_to": "100", "rate": "0"}, {"rate": "1"}]}]


class SignUp(PriceListTest):
    def setUp(self):
        super().setUp()
        self.apply(
            plan("pro", "2026-07-01", "30", anchor="start", fees=FEES, prices=TIERS),
            plan("trial", "2026-07-01", "30", anchor="start", fees=FEES, trial_days=14),
        )

    def sign_up(self, customer, **fields):
        return self.shop.request("POST /v1/signups", {"customer": customer, "close": "manual"} | fields)

    def payables(self, customer):
        bills = self.shop.request(f"GET /v1/customers/{customer}/bills")["bills"]
        return [bill["payable"] for bill in sorted(bills, key=lambda bill: bill["number"])]

    def terms(self, customer):
        documents = self.shop.request(f"GET /v1/customers/{customer}/documents")
        cycles, main = documents["hierarchy"]["cycles"], documents["contracts"][0]["document"]["subscriptions"][0]
        return cycles["first"], cycles.get("day"), cycles.get("zone"), main["from"][:10], main.get("at_once", False)

    def test_cycles_start_at_midnight_on_the_day_of_the_sign_up(self):
        reply = self.sign_up("acme", plan="pro", since="2026-07-20", zone="Asia/Tokyo", at_once=False)
        self.assertEqual(reply["warnings"], [])
        self.use("acme", "2026-08-19T14:59:00Z", "2026-08-19T15:00:00Z", "2026-09-01T00:00:00Z")
        for cycle in ("2026-07", "2026-08"):
            self.close("acme", cycle)
        # Each month includes 100 calls, and the second one has 200.
        self.assertEqual(self.payables("acme"), ["30.00", "130.00"])
        self.shop.run("bills export --customer acme --cycle 2026-08 --out bills.json")
        self.shop.run("bills verify bills.json")

    def test_a_trial_can_set_the_billing_day(self):
        self.sign_up("acme", plan="trial", since="2026-08-03", at_once=False)
        self.assertEqual(self.terms("acme"), ("2026-07", 17, None, "2026-08-03", False))
        options = "--since 2026-07-03 --trial-until 2026-08-10 --day 1 --at-once=false --close manual"
        self.shop.run(f"customers create late --plan pro {options}")
        for customer in ("acme", "late"):
            self.close(customer, "2026-07")
            self.close(customer, "2026-08")
            self.assertEqual([amount for amount in self.payables(customer) if amount != "0.00"], ["30.00"])

    def test_the_catalogue_sets_the_defaults_of_new_customers(self):
        self.apply(catalogue(sign_up={"day": "1", "at_once": False}))
        self.sign_up("early", plan="pro")
        self.assertNotEqual(self.attempt("apply", catalogue(sign_up={"zone": "Europe/Berlni"}))[0], 0)
        self.assertNotEqual(self.attempt("apply", catalogue(sign_up={"day": "32"}))[0], 0)
        self.apply(catalogue(sign_up={"zone": "Europe/Berlin", "day": "start", "at_once": True}))
        self.assertEqual(self.sign_up("early", plan="pro")["verdict"], "same")
        self.sign_up("other", plan="pro", zone="UTC", day=1, at_once=False)
        self.sign_up("acme", plan="pro")
        self.assertEqual(self.terms("acme"), ("2026-10", 6, "Europe/Berlin", "2026-10-06", True))
        for customer in ("early", "other"):
            self.assertEqual(self.terms(customer), ("2026-10", None, None, "2026-10-06", False))
        wait_until("the first invoice is issued", lambda: self.payables("acme") == ["30.00"])

    def test_imports_take_the_same_fields(self):
        table = "Customer;Plan;Zone;Day;At Once;Trial Until\r\nacme;pro;+05:30;31;TRUE;2026-10-20\r\nplain;pro;;;;\r\n"
        row = {"customer": "acme", "plan": "pro", "zone": "+05:30", "day": 31, "at_once": True}
        lines = json.dumps(row | {"trial_until": "2026-10-20"})
        for name, text, result in [("a.csv", table, "2 customers created"), ("a.jsonl", lines, "1 the same")]:
            done = self.shop.attempt(f"customers import {self.shop.write(name, text)} --since 2026-10-02")
            self.assertIn(result, done.stdout, done.stderr)
        self.assertEqual(self.terms("acme"), ("2026-09", 31, "+05:30", "2026-10-02", True))
        self.assertEqual(self.terms("plain"), ("2026-10", 2, None, "2026-10-02", True))

    def test_a_bad_row_is_rejected_alone(self):
        cases = [
            ({"zone": "Mars/Olympus"}, "is not recognised"),
            ({"day": 0}, "from 1 to 31"),
            ({"at_once": True}, "need a `plan`"),
            ({"plan": "pro", "trial_until": "soon"}, "`trial_until`"),
            ({"plan": "pro", "trial_until": "2026-09-01"}, "before the start date"),
            ({"since": "2026-07-05", "day": 20}, "takes effect in 2026-07"),
            ({"since": "1970-01-05", "day": 20, "zone": "Asia/Tokyo"}, "takes effect in 2026-07"),
        ]
        rows = [fields for fields, _ in cases] + [{}]
        lines = "\n".join(json.dumps({"customer": f"c{number}"} | row) for number, row in enumerate(rows))
        done = self.shop.attempt(f"-o json customers import {self.shop.write('a.jsonl', lines)} --since 2026-10-02")
        report = json.loads(done.stdout)
        for (_, cause), row in zip(cases, report["refused"], strict=True):
            self.assertIn(cause, row["detail"])
        self.assertEqual(report["created"], 1)

    def test_a_sign_up_can_be_repeated_after_other_calls(self):
        for customer, call, body in [
            ("a", "credits", {"id": "welcome", "amount": 5}),
            ("b", "top-ups", {"id": "order", "amount": 5}),
            ("c", "subscriptions/main", {"action": "start", "plan": "pro"}),
        ]:
            self.sign_up(customer)
            self.shop.request(f"POST /v1/customers/{customer}/{call}", body)
            self.assertEqual(self.sign_up(customer)["verdict"], "same")
        self.sign_up("acme", plan="pro")
        for options in ("", "--plan pro --at-once=false", "--plan pro --day 9", "--plan pro --zone -03:00"):
            self.assertIn("already exists", self.shop.attempt(f"customers create acme --close manual {options}").stderr)

    def test_a_change_after_a_cancellation_warns(self):
        self.sign_up("acme", plan="pro", since="2026-10-01")
        for action, seats, warns in [("cancel", 2, True), ("reinstate", 3, False)]:
            self.shop.request("POST /v1/customers/acme/subscriptions/main", {"action": action})
            done = self.shop.attempt(f"subscriptions change --customer acme --seats {seats}")
            self.assertEqual((done.returncode, "still ends on 2026-11-01" in done.stderr), (0, warns), done.stderr)
