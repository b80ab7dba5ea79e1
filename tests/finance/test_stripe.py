"""Card payments through Stripe. The fake's fee is 2.9 % + 0.30 for a charge, and 15.00 for a dispute."""

import json
import subprocess
import sys
import time
from datetime import datetime
from decimal import Decimal
from urllib.parse import urlencode
from urllib.request import Request, urlopen

from fake_stripe import FakeStripe
from harness import free_address, wait_until
from many_cards import charge_all
from shop import ShopTest, optional_module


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
        optional_module("localstripe")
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
