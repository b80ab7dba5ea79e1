"""Top-ups, grants and subscription changes through the API, with cards, the audit log and archived cycles."""

import json
from concurrent.futures import ThreadPoolExecutor

from clock_node import SharedClockTest
from harness import free_address, wait_until
from price_list import catalogue, plan, tax
from shop import ShopTest

ACME = "/v1/customers/acme"
FEES = [{"id": "base", "amount": "30", "period": "month", "in": "advance"}]
PAID_PLAN = {"action": "start", "plan": "pro", "at_once": True, "after_payment": True}


class SelfServe(ShopTest):
    def open(self, card="", **issuer):
        shop, provider = self.shop, free_address()
        shop.spawn(f"sandbox --listen {provider}", "sandbox.log")
        shop.configure(payment_provider=f"http://{provider}", cycle_interval_ms=100)
        prices = catalogue(terms=[{"name": "standard"}], issuer={"name": "Shop", "payment_days": 0} | issuer)
        documents = [prices, plan("pro", "2026-07-01", "30", anchor="start", fees=FEES), tax("2026-07", "20")]
        shop.open("\n---\n".join(map(json.dumps, documents)))
        shop.token = shop.json("token create app --role billing --role auditor --lifetime never")["text"]
        shop.request("POST /v1/signups", {"customer": "acme", "name": "Private Name", "close": "manual"})
        if card:
            self.use_card(card)

    def use_card(self, token):
        self.shop.request(f"PUT {ACME}/payers/acme/instruments/{token}", {"kind": "card", "token": token})

    def top_up(self, name, amount=10, **fields):
        return self.shop.request(f"POST {ACME}/top-ups", {"id": name, "amount": amount} | fields)["verdict"]

    def left(self):
        rows = self.shop.request(f"GET {ACME}/allowance")["allowances"]
        return sum(float(row["left"]) for row in rows if row["kind"] == "prepayment")

    def payables(self):
        return sorted(bill["payable"] for bill in self.shop.request(f"GET {ACME}/bills")["bills"])

    def payments(self):
        return sorted((payment["state"], payment["amount"]) for payment in self.shop.payer("acme")["payments"])

    def events(self, kind):
        return [event["data"] for event in self.shop.request(f"GET {ACME}/feed")["events"] if kind in event["type"]]

    def verify(self):
        self.shop.run("bills export --customer acme --cycle 2026-10 --out bills.json")
        self.shop.run("bills verify bills.json")
        (self.shop.folder / "bills.json").unlink()

    def test_a_top_up_counts_only_when_it_is_paid(self):
        self.open("tok_stolen")
        self.assertEqual(self.top_up("order", 50, after_payment=True), "waiting")
        wait_until("the top-up is dropped", lambda: self.events("grant.changed"))
        self.assertEqual((self.left(), self.payables()), (0, []))

        self.use_card("tok_slow")
        for _ in range(2):
            self.shop.run("customers top-up acme --id order --amount 50 --after-payment")
        wait_until("the balance rises", lambda: self.left() == 50)
        self.assertEqual(self.top_up("order", 50, after_payment=True), "same")
        self.assertEqual((self.payables(), self.shop.balance("acme")), (["60.00"], 0))
        self.assertEqual(self.payments(), [("received", "60.00"), ("refused", "60.00")])
        self.assertEqual([event["action"] for event in self.events("grant.changed")], ["dropped", "top_up"])

    def test_an_automatic_top_up_waits_for_a_card_that_pays(self):
        self.open("tok_stolen")
        self.shop.run("customers auto-top-up acme --amount 50 --below 20 --after-payment")
        self.shop.await_payment("acme", state="refused")
        self.assertEqual((self.left(), self.payables()), (0, []))
        self.use_card("tok_visa")
        self.shop.set_clock("2026-10-06T10:00:00")
        wait_until("the balance rises", lambda: self.left() == 50)
        self.assertEqual(self.payments(), [("received", "60.00"), ("refused", "60.00")])

    def test_a_paid_plan_survives_a_credit_and_a_paid_top_up(self):
        self.open("tok_slow")
        self.shop.request(f"POST {ACME}/subscriptions/main", PAID_PLAN)
        self.shop.request(f"POST {ACME}/credits", {"id": "welcome", "amount": 5, "effective": "2026-11"})
        self.top_up("order", after_payment=True)
        wait_until("the balance rises", lambda: self.left() == 10)
        self.assertEqual((self.payables(), self.shop.balance("acme")), (["12.00", "36.00"], 0))
        self.verify()

        self.shop.request(f"POST {ACME}/subscriptions/main", {"action": "cancel", "settle": "time"})
        wait_until("the fee is credited", lambda: "-36.00" in self.payables())
        phases = self.shop.request(f"POST {ACME}/subscriptions/main", {"action": "start", "plan": "pro"})["phases"]
        self.assertEqual([(phase["id"], phase["to"]) for phase in phases], [("main", "")])
        self.assertIn("applies to no cycle", self.shop.run("customers end-grant acme --id welcome"))

    def test_simultaneous_top_ups_get_numbered_invoices(self):
        self.open(numbering={"invoices": {"pattern": "N-{n}"}})
        with ThreadPoolExecutor(8) as pool:
            self.assertEqual(set(pool.map(self.top_up, "abcdefgh")), {"changed"})
        wait_until("each has an invoice", lambda: self.payables() == ["12.00"] * 8)
        numbers = sorted(bill["invoice_number"] for bill in self.shop.request(f"GET {ACME}/bills")["bills"])
        self.assertEqual((numbers, self.left()), ([f"N-{n}" for n in range(1, 9)], 80))
        self.verify()

    def test_a_document_creates_a_single_account_without_the_cluster_metadata(self):
        self.open()
        shop = self.shop
        document = {"catalogue": "shop", "cycles": {"first": "2026-08", "day": 9, "zone": "Asia/Tokyo"}}

        def put(name, **fields):
            """Returns the status, and the numbers of new jobs and new audit entries in the metadata group."""
            jobs, newest = shop.request("GET /v1/jobs")["jobs"], shop.request("GET /v1/audit")["newest"]
            status = shop.call(f"PUT /v1/customers/{name}", shop.token, document | fields)[0]
            new_jobs = len(shop.request("GET /v1/jobs")["jobs"]) - len(jobs)
            return status, new_jobs, shop.request("GET /v1/audit")["newest"] - newest

        self.assertEqual(put("solo"), (201, 0, 0))
        self.assertEqual(put("solo"), (200, 1, 2))
        self.assertEqual(put("named?job=mine"), (201, 1, 2))
        self.assertEqual(put("family", accounts=[{"id": "team"}]), (201, 1, 2))
        self.assertEqual(put("team"), (422, 0, 2))
        self.assertEqual(put("lost", catalogue="unknown"), (422, 0, 2))
        self.assertEqual(len(shop.request("GET /v1/audit/customers?customer=solo")["lines"]), 1)
        solo, named = (shop.request(f"GET /v1/customers/{name}/documents") for name in ("solo", "named"))
        self.assertEqual(solo["hierarchy"]["cycles"], named["hierarchy"]["cycles"])

        reply = shop.request("PUT /v1/customers/polled", document)
        self.assertEqual(reply["hierarchy"]["first_cycle"], "2026-08")
        self.assertEqual(shop.request(f"GET /v1/jobs/{reply['job']}")["state"], "done")
        stranger = shop.json("token create other --role billing --customer solo")["text"]
        for job, token in [
            (reply["job"], stranger),
            (reply["job"] + "61", shop.token),
            (reply["job"] + "6", shop.token),
        ]:
            self.assertEqual(shop.call(f"GET /v1/jobs/{job}", token)[0], 404)

    def test_changes_are_audited_outside_the_cluster_metadata(self):
        self.open()
        shop, newest = self.shop, self.shop.request("GET /v1/audit")["newest"]
        shop.request("POST /v1/signups", {"customer": "other", "plan": "pro"})
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(self.top_up, [f"order-{n % 40}" for n in range(50)]))
        self.assertEqual(shop.request("GET /v1/audit")["newest"], newest)
        self.assertEqual(shop.call(f"POST {ACME}/top-ups", shop.token, {"id": "order-1", "amount": 11})[0], 409)
        self.assertEqual(len(shop.request("GET /v1/audit/customers?customer=acme")["lines"]), 41)
        self.assertEqual(self.events("customer.created"), [{"customer": "acme"}])

        text = shop.run("audit export")
        lines = text.splitlines()
        self.assertEqual([text.count(part) for part in ("Amendments.TopUp", "Profiles.Create", "Private")], [41, 2, 0])
        later = shop.run(f"audit export --after {json.loads(lines[-1])['n']}")
        shop.run(f"audit verify {shop.write('whole', text + later)}")
        for position in (0, 20, 41, 42):
            damaged = "\n".join(lines[:position] + lines[position + 1 :])
            shop.run(f"audit verify {shop.write('damaged', damaged)}", (1,))

        shop.run("cluster backup --to backup")
        shop.restore("backup")
        self.assertEqual(shop.run("audit export").splitlines()[:43], lines[:43])
        self.verify()

    def printed(self, bill):
        self.shop.run(f"bills print --customer acme --bill {bill} --out bill.html")
        return (self.shop.folder / "bill.html").read_text()

    def test_archived_top_ups_can_be_printed_and_credited(self):
        self.open()
        shop = self.shop
        for number in range(20):
            self.top_up(f"order-{number}")
        printed = self.printed("acme-0003")
        shop.set_clock("2027-03-06T09:00:00")
        for cycle in ("2026-10", "2026-11", "2026-12", "2027-01"):
            shop.run(f"cycles close --customer acme --cycle {cycle}")

        def versions(query):
            return len(shop.request(f"GET {ACME}/documents{query}")["contracts"])

        wait_until("October is archived", lambda: versions("?recent=true") == 1)
        self.assertEqual((versions(""), self.printed("acme-0003")), (20, printed))
        shop.run("export focus --cycle 2026-10 --out focus")
        self.verify()
        shop.run("bills refund --customer acme --bill acme-0019 --amount 12 --reason mistake")
        self.assertEqual((self.left(), self.top_up("order-2")), (190, "same"))
        self.verify()


class CardFirstTest(SharedClockTest):
    """Top-ups without `after_payment`, on a plan that serves only what is paid for. A call costs 1.00."""

    def allows(self, customer, calls):
        return self.request("POST /v1/authorizations?dry_run=true", self.event(customer, calls))["allowed"]

    def payments(self, customer):
        payments = self.request(f"GET /v1/customers/{customer}/payers")["payers"][0]["payments"]
        return sorted((payment["state"], payment["amount"]) for payment in payments)

    def failing(self, customer):
        tasks = self.node.json("work list", (0, 2))["tasks"]
        return [task["subject"] for task in tasks if (task["kind"], task["customer"]) == ("failing", customer)]

    def test_a_declined_card_buys_nothing(self):
        order = {"id": "order", "amount": 500}
        for card in ("tok_stolen", "tok_no_funds"):
            name = card.removeprefix("tok_")
            path = self.sign_up(name, card, plan="prepaid")
            self.assertIn("card payment failed", self.rejection(f"POST {path}/top-ups", order))
            # A card that is known to be dead does not turn its payer into one that buys on account.
            self.node.run(f"customers top-up {name} --id other --amount 500", (1,))
            self.advance()
            self.assertEqual((self.credit_left(name), self.billed(name), self.allows(name, 1)), (0, [], False))

            self.add_card(name, "tok_visa")
            verdicts = [self.request(f"POST {path}/top-ups", order)["verdict"] for _ in range(2)]
            self.assertEqual(
                (verdicts, self.allows(name, 500), self.allows(name, 501)), (["changed", "same"], True, False)
            )
            self.advance()
            received = [amount for state, amount in self.payments(name) if state == "received"]
            self.assertEqual((self.billed(name), received), ([500], ["500.00"]))

    def test_credit_cannot_be_spent_while_its_payment_is_pending(self):
        path = self.sign_up("slow", "tok_slow", plan="prepaid")
        with ThreadPoolExecutor() as pool:
            reply = pool.submit(self.request, f"POST {path}/top-ups", {"id": "order", "amount": 40})
            wait_until("the card is charged", lambda: self.payments("slow"))
            is_allowed, [(state, _)] = self.allows("slow", 1), self.payments("slow")
            self.assertTrue(state == "received" or not is_allowed)
            self.assertEqual((reply.result()["verdict"], self.allows("slow", 40)), ("changed", True))

    def test_simultaneous_top_ups_are_each_paid_once(self):
        path = self.sign_up("busy", "tok_visa", plan="prepaid")
        orders = [{"id": f"order-{amount}", "amount": amount} for amount in (10, 20, 30, 40, 10, 20)]
        with ThreadPoolExecutor(6) as pool:
            list(pool.map(lambda order: self.request(f"POST {path}/top-ups", order), orders))
        self.advance()
        received = [("received", f"{amount}.00") for amount in (10, 20, 30, 40)]
        self.assertEqual((self.credit_left("busy"), self.payments("busy")), (100, received))

    def test_a_payer_without_a_card_buys_on_account(self):
        path = self.sign_up("invoiced", plan="prepaid")
        self.request(f"POST {path}/top-ups", {"id": "order", "amount": 40})
        self.assertEqual((self.allows("invoiced", 40), self.payments("invoiced")), (True, []))

    def test_an_automatic_top_up_that_keeps_failing_adds_nothing_and_is_listed(self):
        for name, card in [("dead", "tok_stolen"), ("empty", "tok_no_funds")]:
            path = self.sign_up(name, card, plan="prepaid")
            self.request(f"PUT {path}/auto-top-up", {"amount": 50, "below": 20})
            tomorrow = self.day(1)
            for minutes in (10, 20, 30):
                self.advance(f"{tomorrow}T00:{minutes}:00Z")
            self.assertEqual((self.credit_left(name), self.billed(name), self.failing(name)), (0, [], ["top-up"]))

            self.add_card(name, "tok_visa")
            self.advance(f"{self.day()}T01:00:00Z")
            self.assertEqual((self.credit_left(name), self.billed(name), self.failing(name)), (50, [50], []))
