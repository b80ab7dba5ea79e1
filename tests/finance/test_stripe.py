"""Card payments through Stripe. The fake's fee is 2.9 % + 0.30 for a charge, and 15.00 for a dispute."""

import json
import subprocess
import sys
import time
from datetime import datetime
from decimal import Decimal
from urllib.parse import urlencode
from urllib.request import Request, urlopen

import tools
from fake_stripe import FakeStripe
from harness import free_address, wait_until
from many_cards import charge_all
from shop import CATALOGUE, Shop, ShopTest
from stripe_parameters import StripeError


class FakeStripeTest(ShopTest):
    def setUp(self):
        self.stripe = self.enterContext(FakeStripe())
        super().setUp()
        self.ahead = 0
        self.travel("2026-10-06T09:00:00")
        key = self.shop.write("key", self.stripe.key + "\n")
        self.shop.configure(stripe_key_file=key, stripe_url=self.stripe.url, stripe_poll_seconds=1)

    def travel(self, now):
        """Sets the clocks of Stripe and of the node."""
        before, self.ahead = self.ahead, datetime.fromisoformat(now + "Z").timestamp() - time.time()
        self.stripe.advance(self.ahead - before)
        self.shop.set_clock(now)

    def start(self, **calls):
        self.shop.open()
        self.shop.sign_up(*calls)
        self.shop.bill("2026-09", calls)

    def add_card(self, customer, behaviour="ok"):
        self.shop.run(f"instruments add visa --customer {customer} --card {self.stripe.card(behaviour)[1]}")

    def charged(self):
        return sorted((own["metadata"]["reckoner_customer"], own["amount"]) for own in self.stripe.charges())

    def checkout(self, customer, purpose, token=""):
        path = f"/v1/customers/{customer}/payers/{customer}/checkouts"
        created = self.shop.request(f"POST {path}", {"purpose": purpose, "return_url": "https://example.com/"}, token)
        self.assertTrue(created["url"].startswith("https://"), created)
        return created["id"], f"PUT {path}/{created['id']}"

    def test_charges_and_declines_reach_the_books(self):
        self.start(acme=1200, broke=800, stolen=700, tiny=3)
        for customer, behaviour in [("acme", "ok"), ("broke", "insufficient_funds"), ("stolen", "stolen_card")]:
            self.add_card(customer, behaviour)
        self.add_card("tiny")

        paid = self.shop.await_payment("acme", state="received")
        self.assertEqual(paid["provider_id"], self.stripe.charges()[0]["intent"])
        self.shop.await_payment("broke", state="refused", code="insufficient_funds", **{"class": "soft"})
        self.shop.await_payment("stolen", state="refused", code="stolen_card", **{"class": "hard"})
        self.shop.await_payment("tiny", state="refused", **{"class": "minimum"})
        self.assertEqual(self.charged(), [("acme", 12000)])
        accounts = self.shop.accounts()
        self.assertEqual(accounts["Assets:Clearing:Provider"], Decimal("120.00") - Decimal("3.78"))
        self.assertEqual(accounts["Assets:Receivable"], Decimal("150.30"))

        # An amount below Stripe's minimum waits for the next bill, and is not dunned meanwhile.
        self.travel("2026-11-06T09:00:00")
        wait_until("the declined payer is dunned", lambda: self.shop.payer("broke")["step"] != "clear")
        self.assertEqual(self.shop.payer("tiny")["step"], "clear")
        self.shop.bill("2026-10", {"tiny": 50})
        self.shop.await_balance("tiny", "0")
        self.assertIn(("tiny", 530), self.charged())

        rejected = self.shop.attempt("instruments add other --customer acme --card tok_visa")
        self.assertIn("pm_123", rejected.stderr)

    def test_an_import_charges_the_whole_balance_once(self):
        self.shop.open()
        self.shop.sign_up("acme")
        bills = "".join(f"acme,V-{number},100,2026-09-01,,\n" for number in range(20))
        rows = f"acme,visa,,,card,{self.stripe.card()[1]}\n{bills}acme,credit,-450,,,\n"
        table = self.shop.write("old.csv", "customer,name,amount,due,kind,token\n" + rows)
        self.shop.run(f"payers import -f {table}")
        self.shop.await_payment("acme", state="received")
        self.assertEqual((self.charged(), self.shop.payer("acme")["holds"]), ([("acme", 155000)], []))

    def test_refunds_and_disputes_reach_the_books(self):
        self.start(acme=1200, globex=800, initech=500)
        intents = {}
        for customer in ("acme", "globex", "initech"):
            self.add_card(customer)
            intents[customer] = self.shop.await_payment(customer, state="received")["provider_id"]

        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 20 --reason outage")
        self.shop.await_balance("acme", "-20")
        self.shop.run("payments pay-back --customer acme --reference outage")
        self.shop.await_payment("acme", direction="out", state="paid")
        [refund] = self.stripe.refunds()
        self.assertEqual((refund["payment_intent"], refund["amount"]), (intents["acme"], 2000))

        dispute = self.stripe.dispute(intents["globex"], 3000)
        self.stripe.dashboard_refund(intents["initech"], 1000)
        self.shop.await_balance("globex", "30")
        self.shop.await_balance("initech", "10")
        self.assertIn(("provider_refund", "initech"), self.shop.tasks())
        self.assertIn("is disputed for 30.00 EUR", self.shop.run("work list", (0, 2)))
        # 250.00 charged, fees of 3.78, 2.62 and 1.75, refunds of 20.00 and 10.00, and 30.00 disputed for 15.00.
        self.assertEqual(self.shop.accounts()["Assets:Clearing:Provider"], Decimal("166.85"))

        self.stripe.set_dispute(dispute, "won")
        self.stripe.fail_refund(refund["id"])
        self.shop.await_balance("globex", "0")
        self.shop.await_balance("acme", "-20")
        self.assertEqual(self.shop.accounts()["Assets:Clearing:Provider"], Decimal("216.85"))
        self.assertEqual(len(self.charged()), 3)

    def test_the_hosted_page_saves_a_card_and_passes_authentication(self):
        self.start(acme=1200, secure=800)
        token = self.shop.request("POST /v1/customers/acme/links", {})["path"].split("#")[1]
        session, complete = self.checkout("acme", "save", token)
        self.assertEqual(self.shop.request(complete, {}, token)["state"], "open")
        self.stripe.finish_checkout(session)
        stolen = f"PUT /v1/customers/secure/payers/secure/checkouts/{session}"
        self.assertEqual(self.shop.request(stolen, {})["state"], "open")
        self.assertEqual(self.shop.request(complete, {}, token)["state"], "complete")
        self.shop.await_balance("acme", "0")
        self.assertEqual(self.shop.payer("secure")["instruments"], [])

        self.add_card("secure", "authentication_required")
        self.shop.await_payment("secure", state="refused", code="authentication_required")
        # This payer closes the browser instead of returning, so only Stripe's events tell.
        self.stripe.finish_checkout(self.checkout("secure", "pay")[0])
        self.shop.await_balance("secure", "0")
        self.travel("2026-11-06T09:00:00")
        self.shop.bill("2026-10", {"secure": 100})
        self.shop.await_balance("secure", "0")
        wait_until("the new card is charged", lambda: len(self.charged()) == 3)
        self.assertEqual(self.charged(), [("acme", 12000), ("secure", 1000), ("secure", 8000)])

    def test_two_pages_charge_a_bill_once(self):
        self.start(acme=1200, globex=800)
        first, second = (self.checkout("acme", "pay")[0] for _ in range(2))
        self.assertRaisesRegex(ValueError, "expired", self.stripe.finish_checkout, first)
        self.stripe.finish_checkout(second)
        # Stripe's events may not have reported this payment yet.
        body = {"purpose": "pay", "return_url": "https://example.com/"}
        status, _ = self.shop.call("POST /v1/customers/acme/payers/acme/checkouts", self.shop.token, body)
        self.assertEqual((status // 100, self.shop.balance("acme")), (4, 0))

        page, _ = self.checkout("globex", "pay")
        self.add_card("globex")
        self.shop.run("payments pay --customer globex --reference now")
        self.shop.await_balance("globex", "0")
        self.assertRaisesRegex(ValueError, "expired", self.stripe.finish_checkout, page)
        self.assertEqual(self.charged(), [("acme", 12000), ("globex", 8000)])

    def work(self):
        return "\n".join(task["detail"] for task in self.shop.json("work list", (0, 2))["tasks"])

    def test_the_merchants_problem_is_listed_and_no_payer_is_dunned(self):
        self.start(acme=1200, globex=800, typo=500)
        rejections = self.stripe.faults.rejections
        rejections["POST /v1/payment_intents"] = StripeError("Not activated.", code="testmode_charges_only")
        self.add_card("acme")
        self.shop.await_payment("acme", code="testmode_charges_only", **{"class": "merchant"})
        rejections.clear()
        rejections["POST /v1/payment_intents/{id}/confirm"] = StripeError("Charges are disabled.", 403)
        self.add_card("globex")
        self.shop.run("instruments add visa --customer typo --card pm_unknown")
        self.shop.await_payment("globex", code="permission_denied", **{"class": "merchant"})
        self.shop.await_payment("typo", code="resource_missing", **{"class": "merchant"})
        self.assertEqual(self.shop.tasks(), [("provider", name) for name in ("acme", "globex", "typo")])

        # Both retry days and the first dunning level have passed.
        rejections.clear()
        self.travel("2026-10-26T09:00:00")
        self.shop.await_balance("acme", "0")
        self.shop.await_balance("globex", "0")
        wait_until("only the wrong token is listed", lambda: self.shop.tasks() == [("provider", "typo")])
        payer = self.shop.payer("typo")
        self.assertEqual((payer["step"], payer["instruments"][0]["state"]), ("clear", "new"))

    def test_clusters_that_share_an_account_take_only_their_own_payments(self):
        self.start(acme=1200, globex=800)
        (self.shop.folder / "other").mkdir()
        other = self.enterContext(Shop(self.shop.binary, self.shop.folder / "other"))
        other.environment |= {key: value for key, value in self.shop.environment.items() if "STRIPE" in key}
        other.open()
        other.sign_up("acme", "globex")
        other.bill("2026-09", {"acme": 2000, "globex": 3000})
        other.run("cluster backup --to backup")

        self.stripe.finish_checkout(self.checkout("acme", "pay")[0])
        self.add_card("globex")
        self.shop.await_balance("acme", "0")
        self.shop.await_balance("globex", "0")
        other.run(f"instruments add visa --customer globex --card {self.stripe.card()[1]}")
        self.stripe.dashboard_refund(other.await_payment("globex", state="received")["provider_id"], 1000)
        other.await_balance("globex", "10")
        self.assertEqual((other.balance("acme"), other.tasks()), (200, [("provider_refund", "globex")]))

        other.restore("backup")
        other.run("payments reconcile --resume")
        self.shop.run("payments reconcile")
        self.assertEqual(
            [other.balance("acme"), other.balance("globex"), other.payer("acme")["instruments"]], [200, 10, []]
        )
        self.assertEqual((self.shop.balance("globex"), self.shop.tasks()), (0, []))
        self.assertEqual(self.charged(), [("acme", 12000), ("globex", 8000), ("globex", 30000)])

    def test_an_object_that_names_no_cluster_counts_only_for_a_known_payment(self):
        self.start(acme=1200, globex=800)
        self.add_card("acme")
        paid = self.shop.await_payment("acme", state="received")["provider_id"]
        self.stripe.faults.rejections["GET /v1/events"] = StripeError("An unknown error occurred.", 500)
        wait_until("the events cannot be read", lambda: "cannot be read" in self.work())
        self.stripe.finish_checkout(self.checkout("globex", "pay")[0])
        self.stripe.remove_metadata("reckoner_cluster")
        self.stripe.dispute(paid)
        self.stripe.faults.rejections.clear()
        self.shop.await_balance("acme", "120")
        wait_until("only the dispute is listed", lambda: self.shop.tasks() == [("dispute", "acme")])
        self.assertEqual(self.shop.balance("globex"), 80)

    def test_a_failing_read_stops_no_other_event_and_is_repeated(self):
        self.start(acme=1200, globex=800, initech=500)
        intents = {}
        for customer in ("acme", "globex"):
            self.add_card(customer)
            intents[customer] = self.shop.await_payment(customer, state="received")["provider_id"]
        session, rejections = self.checkout("initech", "pay")[0], self.stripe.faults.rejections
        rejections[intents["acme"]] = StripeError("No such payment_intent.", 404, code="resource_missing")
        rejections[session] = rejections["GET /v1/refunds"] = StripeError("An unknown error occurred.", 500)
        self.stripe.finish_checkout(session)
        for intent in intents.values():
            self.stripe.dispute(intent)
        self.shop.await_balance("globex", "80")
        wait_until("each failure is listed", lambda: all(key in self.work() for key in (session, *intents.values())))
        self.assertEqual(self.shop.balance("acme"), 0)

        # The events are not read again.
        self.stripe.forget_events()
        rejections.clear()
        self.shop.await_balance("acme", "120")
        wait_until("the card is saved", lambda: self.shop.payer("initech")["instruments"])
        wait_until("the failures are gone", lambda: self.shop.tasks() == [("dispute", "acme"), ("dispute", "globex")])

    def test_a_dispute_exceeds_its_charge_and_is_won_late(self):
        self.start(acme=1200)
        self.add_card("acme")
        dispute = self.stripe.dispute(self.shop.await_payment("acme", state="received")["provider_id"], 12500)
        wait_until("the dispute is listed", lambda: "125.00 EUR, which is more than the payment" in self.work())
        self.stripe.set_dispute(dispute, "lost")
        wait_until("the dispute is lost", lambda: self.shop.tasks() == [("contested", "acme")])
        # 120.00 charged for 3.78, and 125.00 disputed for 15.00.
        self.assertEqual(self.shop.accounts()["Assets:Clearing:Provider"], Decimal("-23.78"))
        self.stripe.set_dispute(dispute, "won")
        self.shop.await_balance("acme", "0")
        self.assertEqual((self.shop.accounts()["Assets:Clearing:Provider"], self.shop.tasks()), (Decimal("101.22"), []))

    def test_three_decimal_amounts_end_in_zero(self):
        self.shop.open(CATALOGUE.replace("EUR", "KWD").replace('"0.10"', '"0.001"'))
        self.shop.sign_up("acme", "hosted")
        self.shop.bill("2026-09", {"acme": 5124, "hosted": 7019})
        self.add_card("acme")
        self.stripe.finish_checkout(self.checkout("hosted", "pay")[0])
        self.shop.await_balance("acme", "0")
        self.shop.await_balance("hosted", "0")
        self.assertEqual(self.charged(), [("acme", 5120), ("hosted", 7010)])

        # The credit first makes up the missing 0.004, and 2.123 are left.
        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 2.127 --reason outage")
        self.shop.await_balance("acme", "-2.123")
        self.shop.run("payments pay-back --customer acme --reference outage")
        self.shop.await_balance("acme", "-0.003")
        self.assertEqual([refund["amount"] for refund in self.stripe.refunds()], [2120])
        # 12.130 charged, fees of 0.148 + 0.030 and 0.203 + 0.030, and 2.120 refunded.
        self.assertEqual(self.shop.accounts()["Assets:Clearing:Provider"], Decimal("9.599"))

    def test_faults_charge_no_card_twice(self):
        calls = {f"c{number}": 100 + number for number in range(30)}
        self.start(**calls)
        faults = self.stripe.faults
        faults.lose_requests = faults.lose_answers = faults.errors = faults.lock_timeouts = 0.1
        rows = "".join(f"{name},visa,card,{'/'.join(self.stripe.card())}\n" for name in calls)
        table = self.shop.write("cards.csv", "customer,name,kind,token\n" + rows)
        self.shop.run(f"payers import -f {table}")
        wait_until("half of the cards are charged", lambda: len(self.charged()) >= 15)

        # An outage outlasts Stripe's idempotency keys.
        faults.down = True
        self.travel("2026-10-08T09:00:00")
        faults.lose_requests = faults.lose_answers = faults.errors = faults.lock_timeouts = 0
        faults.down = False
        self.travel("2026-10-09T10:00:00")
        for name in calls:
            self.shop.await_balance(name, "0")
        self.assertEqual(self.charged(), sorted((name, 10 * count) for name, count in calls.items()))
        self.assertGreater(sum(count for (_, status), count in self.stripe.requests.items() if status != 200), 10)

    def test_a_restore_finds_payments_whose_events_have_expired(self):
        self.start(acme=1200, globex=800)
        self.shop.run("cluster backup --to backup")
        self.add_card("acme")
        intent = self.shop.await_payment("acme", state="received")["provider_id"]
        self.stripe.dispute(intent, 2000)
        self.travel("2026-11-15T09:00:00")
        self.stripe.forget_events()

        self.shop.restore("backup")
        self.assertEqual(self.shop.balance("acme"), 120)
        self.shop.run("payments reconcile --resume")
        self.assertEqual([self.shop.balance(name) for name in ("acme", "globex")], [20, 80])
        self.assertEqual(self.charged(), [("acme", 12000)])

    def test_a_killed_leader_charges_no_card_twice(self):
        self.stripe.faults.rate, self.stripe.faults.delay_seconds = 25, 0.2
        charge_all(self.shop, self.stripe, 120)
        self.assertEqual(len(self.charged()), 120)


class LocalStripeTest(ShopTest):
    def call(self, path, form=None):
        request = Request(
            f"{self.url}/v1/{path}", form and urlencode(form).encode(), {"Authorization": "Bearer sk_test_1"}
        )
        with urlopen(request, timeout=30) as response:
            return json.load(response)

    def card(self, number):
        card = {"card[number]": number, "card[exp_month]": 12, "card[exp_year]": 2090, "card[cvc]": 123}
        method = self.call("payment_methods", {"type": "card", **card})["id"]
        customer = self.call("customers", {"email": "payer@example.com"})["id"]
        self.call(f"payment_methods/{method}/attach", {"customer": customer})
        return method

    def test_charges_declines_and_refunds(self):
        tools.require_package("localstripe")
        address = free_address()
        self.url = f"http://{address}"
        command = [sys.executable, "-u", "local_stripe.py", address.split(":")[1]]
        server = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.addCleanup(server.kill)
        self.assertIn(b"Running", server.stdout.readline())
        self.shop.configure(stripe_key_file=self.shop.write("key", "sk_test_1"), stripe_url=self.url)
        self.shop.open()
        numbers = {"acme": "4242424242424242", "broke": "4000000000000341", "secure": "4000002760003184"}
        self.shop.sign_up(*numbers)
        self.shop.bill("2026-09", dict.fromkeys(numbers, 1200))
        for customer, number in numbers.items():
            self.shop.run(f"instruments add visa --customer {customer} --card {self.card(number)}")

        intent = self.call("payment_intents/" + self.shop.await_payment("acme", state="received")["provider_id"])
        self.assertEqual((intent["status"], intent["amount"], intent["currency"]), ("succeeded", 12000, "eur"))
        self.shop.await_payment("broke", state="refused", code="card_declined")
        self.shop.await_payment("secure", state="refused", code="authentication_required")

        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 20 --reason outage")
        self.shop.await_balance("acme", "-20")
        self.shop.run("payments pay-back --customer acme --reference outage")
        self.shop.await_payment("acme", direction="out", state="paid")
        self.assertEqual([own["amount"] for own in self.call("refunds")["data"]], [2000])
