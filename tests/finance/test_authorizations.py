"""A prepaid image service asks before it serves.

On the plan `pro`, 100 images a month are free, the next 100 cost 0.09 and further ones 0.045. So 18.00 buys 400.
"""

import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta

import tools
from clock_node import SharedClockTest
from harness import free_address, wait_until
from shop import ShopTest

CATALOGUE = """\
kind: Catalogue
name: ai
currency: USD
effective: 2026-09
issuer: { name: Example AI Ltd, payment_days: 0 }
terms: [{ name: standard, steps: [{ id: reminded, after: 4d }, { id: suspended, after: 30d, deny: true }] }]
meters:
  - { id: images, service: ai, usage_type: images }
  - { id: units, service: ai, usage_type: units, attributes: [model], bucket: day }
  - { id: bulk, service: ai, usage_type: bulk }
  - { id: seats, service: ai, usage_type: seats, aggregation: maximum }
skus:
  - { id: images, match: { usage_type: images }, unit: image, rate: "0.20" }
  - { id: units, match: { usage_type: units, attributes: { model: small } }, unit: unit, rate: "1" }
  - { id: bulk, match: { usage_type: bulk }, unit: unit, price: bulk }
prices: [{ id: bulk, model: volume, tiers: [{ up_to: "100", rate: "1" }, { rate: "0.50" }] }]
---
kind: Plan
name: pro
catalogue: ai
effective: 2026-09-01
allowances: [{ id: images, units: "100" }]
prices: [{ id: images, model: graduated, tiers: [{ up_to: "100", rate: "0.10" }, { rate: "0.05" }] }]
discounts: [{ id: ten, percent: "10", of: usage }]
features: { upscale: true, projects: 5 }
caps: [{ id: prepaid-only, unfunded: "0" }]
---
kind: Plan
name: free
catalogue: ai
effective: 2026-09-01
allowances: [{ id: images, units: "20" }]
features: { upscale: false, projects: 8 }
caps: [{ id: included-only, spend: "0", scope: { sku: images } }]
---
kind: Plan
name: monthly
catalogue: ai
effective: 2026-09-01
fees: [{ id: base, amount: "30", period: month, in: arrears }]
caps: [{ id: prepaid-only, unfunded: "0" }]
---
kind: SharedContract
name: trusted
catalogue: ai
effective: 2026-09
features: { projects: 2 }
caps: [{ id: prepaid-only, unfunded: "9" }]
"""

PREPAID = """\
subscriptions: [{ id: main, plan: pro, from: 2026-09-01 }]
clauses: [{ id: prepaid, mechanism: prepayment, amount: "18" }]
"""


class AuthorizationTest(ShopTest):
    def setUp(self):
        super().setUp()
        self.at("09-03T10:00:00")
        self.shop.open(CATALOGUE)
        self.shop.token = self.token("app", "--role billing --role producer")
        self.ids = itertools.count()
        self.customer("acme", PREPAID)

    def token(self, name, flags):
        return self.shop.json(f"token create {name} {flags}")["text"]

    def at(self, time):
        self.now = f"2026-{time}Z"
        self.shop.set_clock(self.now[:-1])

    def customer(self, name, terms, accounts=()):
        listed = ", ".join(f"{{ id: {account} }}" for account in accounts)
        hierarchy = (
            f"customer: {name}\ncatalogue: ai\naccounts: [{listed}]\ncycles: {{ first: 2026-09, close: manual }}"
        )
        text = f"kind: Hierarchy\n{hierarchy}\n---\nkind: Contract\ncustomer: {name}\neffective: 2026-09\n{terms}"
        self.shop.run(f"apply -f {self.shop.write(name + '.yaml', text)}")

    def event(self, quantity, account="acme", meter="images", model="small"):
        head = {"specversion": "1.0", "source": "gw", "id": f"r{next(self.ids)}", "time": self.now}
        data = {"quantity": quantity} | ({"model": model} if meter == "units" else {})
        return head | {"type": meter, "subject": account, "data": data}

    def ask(self, *events, query="", token=""):
        return self.shop.request(f"POST /v1/authorizations?{query}", list(events), token)

    def report(self, event, quantity=None):
        data = event["data"] | ({} if quantity is None else {"quantity": quantity})
        self.shop.request("POST /v1/events", [event | {"data": data}])

    def allowance(self, customer="acme", query=""):
        return self.shop.request(f"GET /v1/customers/{customer}/allowance?{query}")

    def left(self, customer="acme"):
        return self.allowance(customer)["allowances"][-1]["left"]

    def assert_limit(self, quantity, cap="prepaid-only", *where):
        answers = [self.ask(self.event(units, *where), query="dry_run=true") for units in (quantity, quantity + 1)]
        self.assertEqual([(answer["allowed"], answer.get("cap")) for answer in answers], [(True, None), (False, cap)])

    def test_simultaneous_calls_get_exactly_what_is_paid_for(self):
        self.customer("counted", PREPAID)
        for customer, query in [("acme", "feature=upscale"), ("counted", "count=true")]:
            events = [self.event(10, customer) for _ in range(200)]
            with ThreadPoolExecutor(200) as pool:
                answers = list(pool.map(lambda event, query=query: self.ask(event, query=query), events))
            allowed = [event for event, answer in zip(events, answers, strict=True) if answer["allowed"]]
            self.assertEqual((len(allowed), {answer["guaranteed"] for answer in answers}), (40, {True}))
            counts = self.shop.request("POST /v1/events", allowed)["counts"]
            self.assertEqual(counts, {"accepted" if customer == "acme" else "duplicate": 40})
            [estimate] = self.shop.request(f"GET /v1/customers/{customer}/estimate")["bills"]
            self.assertEqual(estimate["detail"]["payable"], "0.00")
            self.assertEqual(self.ask(self.event(1, customer))["cap"], "prepaid-only")

    def test_a_hold_is_settled_released_or_expires(self):
        for name, left in [("less", "13.14"), ("more", "11.70"), ("released", "13.50"), ("expired", "13.50")]:
            self.customer(name, PREPAID)
            self.report(self.event(150, name))
            event = self.event(10, name)
            first, again = self.ask(event), self.ask(event)
            self.assertEqual((first["left"][0]["left"], self.left(name)), ("12.60", "12.60"))
            self.assertEqual(again, first | {"duplicate": True})
            self.assertEqual(self.shop.json(f"customers totals {name}")["balances"][0]["left"], "13.50")
            self.assertEqual(self.shop.json(f"customers allowance {name}")["holds"][0]["quantity"], "10")
            for is_first in (True, False):
                if name == "released":
                    reply = self.shop.request(f"DELETE /v1/authorizations?account={name}&source=gw&id={event['id']}")
                    self.assertEqual(reply["released"], is_first)
                elif name == "expired":
                    self.at("09-03T10:04:00")
                else:
                    self.report(event, 4 if name == "less" else 20)
                    self.assertTrue(self.ask(event)["duplicate"])
                self.assertEqual((self.left(name), self.allowance(name)["hold_count"]), (left, 0))
        self.assertEqual(self.shop.metric("reckoner_unheld_records_total"), [1])

    def test_caps_apply_anywhere_in_a_hierarchy(self):
        for name, size in [("small", 0), ("large", 300)]:
            web, batch, others = f"{name}-web", f"{name}-batch", [f"{name}-{number}" for number in range(size)]
            caps = (
                f'caps: [{{ id: all, spend: "{100 + size}" }}, {{ id: web, spend: "30", scope: {{ account: {web} }} }}]'
            )
            self.customer(name, caps, [web, batch, *others])
            self.shop.request("POST /v1/events", [self.event(1, account, "units") for account in others])
            self.assert_limit(30, "web", web, "units")
            self.assertEqual(self.ask(self.event(31, web, "units"), self.event(1, batch, "units"))["cap"], "web")
            self.assertTrue(self.ask(self.event(30, web, "units"))["guaranteed"])
            self.assert_limit(70, "all", batch, "units")

    def test_an_earlier_cycle_keeps_its_share_of_the_balance(self):
        self.at("09-30T23:58:00")
        used, held, later = self.event(120), self.event(80), self.event(1)
        self.report(used)
        self.ask(held, query="ttl=3600")
        self.at("10-01T00:01:00")
        self.assert_limit(200)
        # September cannot take the money that October's hold relies on.
        self.ask(self.event(200))
        self.assertEqual(self.ask(later)["cap"], "prepaid-only")

        self.at("10-01T00:20:00")
        self.assert_limit(200)
        self.shop.run("cycles close --customer acme --cycle 2026-09")
        self.assert_limit(200)
        self.report(held)
        self.assert_limit(200)

    def test_denials_name_their_reasons(self):
        self.assertEqual(self.ask(self.event(1, meter="units", model="new"))["reason"], "unpriced")
        self.ask(self.event(400), query="count=true")
        self.assertEqual(self.ask(self.event(1))["reason"], "cap")
        self.shop.run("customers top-up acme --id more --amount 9")
        self.assert_limit(200)

        self.shop.request("POST /v1/customers/acme/subscriptions/main", {"action": "pause", "from": "2026-10-01"})
        self.assertTrue(self.ask(query="account=acme&feature=upscale")["allowed"])
        self.at("10-02T10:00:00")
        self.assertEqual(self.ask(self.event(1), query="feature=upscale")["reason"], "feature")
        self.assert_limit(45)
        self.shop.run("customers end acme --on 2026-10-04")
        self.at("10-05T10:00:00")
        self.assertEqual(self.ask(self.event(1))["reason"], "ended")

    def test_a_balance_pays_fees_before_usage(self):
        plan = "subscriptions: [{ id: main, plan: monthly, from: 2026-09-01 }]\n"
        # The fee is 30 and a unit costs 1.
        for name, fund, overdraft, limit in [
            ("credit", 'credit, amount: "40"', 0, 40 - 30),
            ("prepaid", 'prepayment, amount: "40"', 0, 40 - 30),
            ("credit-overdraft", 'credit, amount: "35"', 50, 35 - 30 + 50),
            ("prepaid-overdraft", 'prepayment, amount: "30"', 50, 50),
            ("short", 'prepayment, amount: "20"', 50, 50),
            ("scoped", 'prepayment, amount: "40", scope: { sku: units }', 0, 40),
        ]:
            cap = f'caps: [{{ id: prepaid-only, unfunded: "{overdraft}" }}]'
            self.customer(name, f"{plan}clauses: [{{ id: fund, mechanism: {fund} }}]\n{cap}")
            for units in (1, 10, 11, 30, 32, 40, 41, 50, 51, 55, 56, 71):
                answer = self.ask(self.event(units, name, "units"), query="dry_run=true")
                self.assertEqual((answer["allowed"], answer["guaranteed"]), (units <= limit, True), (name, units))

    def open_wallet_for_fees(self, rule="null"):
        """The wallet that a top-up opens by itself pays only for usage."""
        wallet = f'{{ id: prepaid, mechanism: prepayment, amount: "0", purchase: true, auto_top_up: {rule} }}'
        contract = f"kind: Contract\ncustomer: new\neffective: 2026-09\nclauses: [{wallet}]"
        self.shop.run(f"apply -f {self.shop.write('wallet.yaml', contract)}")

    def test_a_producer_without_balances_gets_the_same_limits(self):
        token = self.token("gateway", "--role producer")
        self.shop.request("POST /v1/signups", {"customer": "new", "plan": "monthly", "since": "2026-09-01"})

        def allowed(calls):
            return sum(self.ask(self.event(1, "new", "units"), token=token)["allowed"] for _ in range(calls))

        # The fee is 30 and a unit costs 1.
        self.open_wallet_for_fees()
        self.shop.run("customers top-up new --id first --amount 130")
        self.assertEqual(allowed(5), 5)
        self.report(self.event(90, "new", "units"))
        self.assertEqual(allowed(10), 5)
        self.shop.run("customers top-up new --id second --amount 100")
        self.assertEqual(allowed(110), 100)

    def test_a_balance_outlasts_an_upgrade(self):
        fee = 'fees: [{{ id: base, amount: "{}", period: month, in: advance }}]'.format
        head = (
            "kind: Plan\nname: {}\ncatalogue: ai\neffective: 2026-09-01\ncaps: [{{ id: prepaid-only, unfunded: '0' }}]"
        )
        plans = "\n---\n".join(f"{head.format(name)}\n{fee(amount)}" for name, amount in [("low", 30), ("high", 60)])
        self.shop.run(f"apply -f {self.shop.write('plans.yaml', plans)}")
        self.shop.request(
            "POST /v1/signups", {"customer": "new", "plan": "low", "since": "2026-09-01", "at_once": True}
        )
        wait_until("the fee is invoiced", lambda: self.shop.json("bills list --customer new")["bills"])
        self.open_wallet_for_fees()
        self.shop.run("customers top-up new --id first --amount 40")
        self.shop.request("POST /v1/customers/new/subscriptions/main", {"action": "change", "plan": "high"})
        # 28 days cost 56 instead of 28.
        self.assert_limit(40 - 28, "prepaid-only", "new", "units")

    def test_rules_watch_the_balance_that_can_be_authorized(self):
        self.shop.request("POST /v1/signups", {"customer": "new", "plan": "monthly", "since": "2026-09-01"})
        self.open_wallet_for_fees()
        self.shop.run("customers top-up new --id first --amount 100")
        # The fee of 30 is not due yet.
        self.report(self.event(65, "new", "units"))
        self.shop.run("signals watch low --customer new --low-balance 20")
        text = "new has 5.00 USD left, below the 20.00"
        wait_until("the alert is raised", lambda: text in self.shop.run("signals list --customer new -o json"))
        self.open_wallet_for_fees('{ amount: "100", below: "20" }')
        wait_until("100 more are bought", lambda: self.allowance("new")["allowances"][0]["granted"] == "200.00")
        self.assert_limit(200 - 30 - 65, "prepaid-only", "new", "units")

    def test_a_settled_id_does_not_authorize_other_work(self):
        event = self.event(10)
        self.ask(event)
        self.report(event, 4)
        self.assertEqual(self.ask(event, query="feature=other")["reason"], "feature")
        later = event | {"time": "2026-09-03T10:00:01Z"}
        status, problem = self.shop.call("POST /v1/authorizations", self.shop.token, [later])
        self.assertEqual((status // 100, problem["reason"]), (4, "ID_REUSED"))

    def test_a_customer_ends_after_its_holds(self):
        event = self.event(110)
        self.ask(event)
        self.assertIn("authorized usage", self.shop.attempt("customers end acme --on 2026-09-03").stderr)
        self.assertEqual(self.shop.request("POST /v1/customers/acme/end", {})["ends_on"], "2026-09-04")
        # The final bill may come first.
        self.assertIn(self.shop.request("POST /v1/events", [event])["counts"], [{"accepted": 1}, {"late": 1}])
        self.assertIn("has ended", self.shop.attempt("customers totals acme").stderr)

    def test_a_suspended_payer_is_denied(self):
        self.report(self.event(500))
        self.at("10-01T10:00:00")
        self.shop.run("cycles close --customer acme --cycle 2026-09")
        for time, level, reason in [("10-20T10:00:00", "reminded", None), ("11-20T10:00:00", "suspended", "dunning")]:
            self.at(time)
            wait_until(f"acme is {level}", lambda level=level: self.shop.payer("acme")["step"] == level)
            self.assertEqual(self.ask(self.event(1)).get("reason"), reason)

    def test_a_volume_price_has_no_guarantee(self):
        self.customer("bulk", 'caps: [{ id: budget, spend: "80" }]')
        done = self.shop.attempt("validate -f shop.yaml -f bulk.yaml")
        self.assertIn("cap budget is not guaranteed", done.stdout + done.stderr)
        answer = self.ask(self.event(150, "bulk", "bulk"))
        self.assertEqual((answer["allowed"], answer["guaranteed"], answer["left"][0]["left"]), (True, False, "5.00"))

    def test_contracts_replace_the_features_and_caps_of_plans(self):
        self.shop.request("POST /v1/signups", {"customer": "new", "plan": "free", "since": "2026-09-01"})
        self.assert_limit(20, "included-only", "new")
        self.assertEqual(self.ask(query="account=new&feature=upscale")["reason"], "feature")
        self.shop.request("POST /v1/customers/new/subscriptions/second", {"action": "start", "plan": "pro"})
        self.assertEqual(self.allowance("new")["features"], {"projects": 8, "upscale": True})

        self.customer("known", PREPAID + "extends: trusted\nfeatures: { upscale: false }")
        self.assert_limit(600, "prepaid-only", "known")
        self.shop.run("customers credit known --id gift --amount 1")
        reply = self.allowance("known")
        self.assertEqual((reply["features"], reply["plans"][0]["plan"]), ({"projects": 2, "upscale": False}, "pro"))

    def test_a_malformed_call_holds_nothing(self):
        self.customer("other", PREPAID)
        good = self.event(1)
        for events, query, words in [
            ([self.event(0)], "", "not above zero"),
            ([self.event(-1)], "count=true", "not above zero"),
            ([self.event(1, meter="seats")], "", "cannot be authorized"),
            ([self.event(1, meter="video")], "", "unknown meter"),
            ([self.event(1, "nobody")], "", "known customer"),
            ([self.event(1, "other")], "", "different customers"),
            ([self.event(1) | {"time": "2026-09-03T09:50:00Z"}], "count=true", "five minutes"),
            ([good], "", "two events"),
            ([self.event(1) for _ in range(20)], "", "limit is 20"),
            ([], "ttl=3601", "ttl"),
            ([], "feature=", "empty"),
            ([], "dryrun=true", "dry_run"),
        ]:
            status, problem = self.shop.call(f"POST /v1/authorizations?{query}", self.shop.token, [good, *events])
            self.assertTrue(400 <= status < 500 and words in str(problem), (words, status, problem))
        self.assert_limit(400)

    def test_a_token_reaches_only_what_it_may(self):
        self.assertEqual(self.ask(self.event(1), token=self.token("gateway", "--role producer"))["left"], [])
        for number, flags in enumerate(["reader", "producer --customer other", "producer --producer other"]):
            token = self.token(f"t{number}", f"--role {flags}")
            self.assertGreaterEqual(self.shop.call("POST /v1/authorizations", token, [self.event(1)])[0], 400)
            self.assertGreaterEqual(
                self.shop.call("DELETE /v1/authorizations?account=acme&source=gw&id=r0", token)[0], 400
            )
        self.shop.run("cluster backup --to backup")
        self.shop.restore("backup")
        self.assertEqual([hold["id"] for hold in self.allowance()["holds"]], ["r0"])

    def test_a_low_balance_raises_an_event(self):
        self.report(self.event(300))
        self.shop.run("signals watch low --customer acme --low-balance 5")
        text = "acme has 4.50 USD left, below the 5.00"
        wait_until("the alert is raised", lambda: text in self.shop.run("signals list --customer acme -o json"))

    def test_a_low_balance_includes_late_usage(self):
        self.at("10-02T10:00:00")
        self.shop.run("cycles close --customer acme --cycle 2026-09")
        self.report(self.event(300) | {"time": "2026-09-20T10:00:00Z"})
        self.shop.run("signals watch low --customer acme --low-balance 5")
        wait_until("the alert is raised", lambda: "4.50 USD" in self.shop.run("signals list --customer acme -o json"))

    def test_the_python_client_holds_works_and_settles(self):
        reckoner = tools.module("reckoner")
        url, time = f"http://{self.shop.address}", datetime.fromisoformat(self.now)

        async def generate():
            async with (
                reckoner.AsyncReckoner(url, self.shop.token) as client,
                client.authorize({"images": 30, "bulk": 2}, "acme", time=time) as hold,
            ):
                hold.quantities |= {"images": 20, "bulk": 0}

        with reckoner.Reckoner(url, self.shop.token) as client:
            with client.authorize("images", "acme", 400, feature="upscale", time=time) as hold:
                with self.assertRaisesRegex(reckoner.Denied, "prepaid-only"):
                    client.authorize("images", "acme", 1, time=time)
                hold.quantity = 100
            client.flush()
            with self.assertRaises(ZeroDivisionError), client.authorize("images", "acme", 300, time=time):
                raise ZeroDivisionError
            client.authorize("images", "acme", 3, count=True, time=time)
            asyncio.run(generate())
            self.assertEqual(client.customer("acme").entitlements().holds, [])

        # The first address does not answer.
        urls = [f"http://{free_address()}", url]
        with self.assertRaises(reckoner.Unavailable):
            reckoner.Reckoner(urls, self.shop.token).authorize("images", "acme", 7, time=time, timeout=0)
        with (
            reckoner.Reckoner(urls, self.shop.token) as client,
            client.authorize("images", "acme", 7, time=time, timeout=0, on_unavailable="allow") as hold,
        ):
            self.assertIsNone(hold.decision)
        self.assert_limit(400 - 100 - 3 - 20 - 7)


class CapsAndHoldsTest(SharedClockTest):
    """A call costs 1.00 and a page 2.00. The plan `prepaid` serves what is paid for, and `budget` 50.00 a month."""

    start = "2026-02-24T09:00:00Z"

    def answer(self, event, query="dry_run=true"):
        reply = self.request(f"POST /v1/authorizations?{query}", event)
        return "allowed" if reply["allowed"] else reply.get("cap") or reply["reason"]

    def assert_limit(self, account, calls, cap, **fields):
        answers = [self.answer(self.event(account, quantity, **fields)) for quantity in (calls, calls + 1)]
        self.assertEqual(answers, ["allowed", cap], (account, fields))

    def prepaid(self, customer, **fields):
        path = self.sign_up(customer, plan="prepaid", **fields)
        self.request(f"POST {path}/top-ups", {"id": "first", "amount": 100})
        return path

    def hold(self, account, quantity, **fields):
        event = self.event(account, quantity, **fields)
        self.assertEqual(self.answer(event, "ttl=3600"), "allowed")
        return event

    def release(self, event):
        query = f"account={event['subject']}&source=gw&id={event['id']}"
        return self.request(f"DELETE /v1/authorizations?{query}")["released"]

    def standing(self, customer):
        return self.request(f"GET /v1/customers/{customer}/allowance")["hold_count"], self.credit_left(customer)

    def test_caps_hold_before_and_after_a_plan_and_across_midnight(self):
        changes = [
            ("starts", "", {"action": "start", "plan": "budget"}),
            ("ends", "budget", {"action": "end"}),
            ("tightens", "free", {"action": "change", "plan": "budget", "settle": "time"}),
            ("loosens", "budget", {"action": "change", "plan": "free", "settle": "time"}),
        ]
        # The first midnight lies within a cycle. The second lies between two, and each of them has its own caps.
        month_end = (date.fromisoformat(self.day(2)).replace(day=1) + timedelta(31)).replace(day=1) - timedelta(1)
        for eve in (self.day(1), str(month_end)):
            self.advance(f"{eve}T23:57:00Z")
            day = self.day(1)
            for name, plan, action in changes:
                path = self.sign_up(f"{name}-{day}", plan=plan)
                self.request(f"POST {path}/subscriptions/main", action | {"from": day})
            self.request(f"POST {self.prepaid(f'spent-{day}')}/subscriptions/main", {"action": "end", "from": day})

            before, after = f"{eve}T23:59:00Z", f"{day}T00:01:00Z"
            is_new_cycle = day.endswith("-01")
            for now, time, uncapped in [
                (before, before, "tightens"),
                (before, after, "loosens" if is_new_cycle else ""),
                (after, before, "tightens" if is_new_cycle else ""),
                (after, after, "loosens"),
            ]:
                if self.now() < now:
                    self.advance(now)
                with self.subTest(now=now, time=time):
                    self.assert_limit(f"spent-{day}", 100, "prepaid", time=time)
                    for name in {name for name, *_ in changes} - {uncapped}:
                        self.assert_limit(f"{name}-{day}", 50, "budget", time=time)
                    if uncapped:
                        self.assertEqual(self.answer(self.event(f"{uncapped}-{day}", 5000, time=time)), "allowed")

    def test_caps_hold_for_days_without_a_plan_until_an_uncapped_one_starts(self):
        start = {"action": "start", "plan": "budget", "from": self.day(40)}
        self.request(f"POST {self.sign_up('waiting')}/subscriptions/main", start)
        path = self.prepaid("former")
        self.request(f"POST {path}/subscriptions/main", {"action": "end", "from": self.day(1)})
        self.advance(f"{self.day(2)}T09:00:00Z")
        self.assert_limit("waiting", 50, "budget")
        self.assertEqual(self.answer(self.event("former", 60), "count=true"), "allowed")
        self.assert_limit("former", 100 - 60, "prepaid")
        self.request(f"POST {path}/subscriptions/main", {"action": "start", "plan": "free"})
        self.assertEqual(self.answer(self.event("former", 5000)), "allowed")

    def test_an_events_id_settles_or_releases_all_its_meters(self):
        def settle(event, quantity, **fields):
            self.request("POST /v1/events", event | {"data": {"quantity": quantity}} | fields)

        def settle_as_row(event):
            row = {"id": f"{event['id']}/pages", "account": event["subject"], "service": "api", "usage_type": "pages"}
            rows = [row | {"quantity": "5", "start": event["time"]}]
            self.request("POST /v1/usage", {"producer": "gw", "rows": rows})

        for name, finish, cost in [
            ("released", lambda event: self.assertEqual([self.release(event) for _ in range(2)], [True, False]), 0),
            ("both", lambda event: settle(event, {"calls": 10, "pages": 5}), 10 + 5 * 2),
            ("omitted", lambda event: settle(event, {"pages": 5}), 5 * 2),
            ("zero", lambda event: settle(event, {"calls": 0, "pages": 5}), 5 * 2),
            ("single", lambda event: settle(event, 10, type="calls"), 10),
            ("row", settle_as_row, 5 * 2),
        ]:
            with self.subTest(name):
                self.prepaid(name)
                event = self.hold(name, {"calls": 30, "pages": 20}, type="api", id=name)
                # This id only begins like the other one.
                self.hold(name, {"calls": 1, "pages": 1}, type="api", id=f"{name}2")
                self.assertEqual(self.standing(name), (4, 100 - 70 - 3))
                finish(event)
                self.assertEqual(self.standing(name), (2, 100 - cost - 3))

    def test_an_event_for_several_meters_settles_a_hold_on_one(self):
        self.prepaid("grown")
        event = self.hold("grown", 30)
        self.request("POST /v1/events", event | {"type": "api", "data": {"quantity": {"calls": 10, "pages": 5}}})
        self.assertEqual(self.standing("grown"), (0, 100 - 10 - 5 * 2))

    def test_a_hold_keeps_its_account_from_moving(self):
        path, today = self.prepaid("seller"), self.day()
        self.sign_up("buyer", plan="budget")
        for account in ("team", "idle"):
            self.request(f"POST {path}/accounts", {"id": account})
        event, move = self.hold("team", 100), {"to": "buyer", "at": today}
        self.assertIn("authorized usage", self.rejection("POST /v1/accounts/team/move", move))
        self.assertIn(
            "authorized usage", self.node.attempt(f"accounts move team --to buyer --at {today} --apply").stderr
        )

        members = [{"id": "team", "until": today}, {"id": "idle"}]
        document = {"catalogue": "app", "cycles": {"first": today[:7]}, "accounts": members}
        self.assertIn("must remain in the hierarchy", self.rejection(f"PUT {path}", document))
        self.request("POST /v1/accounts/idle/move", move)
        self.assertEqual(self.standing("seller"), (1, 0))

        self.assertTrue(self.release(event))
        self.request("POST /v1/accounts/team/move", move)
        self.assertEqual(self.standing("seller"), (0, 100))
        self.assert_limit("team", 50, "budget")

    def test_a_hold_keeps_its_customer_from_being_deleted(self):
        for name in ("freed", "expired", "served"):
            path = self.sign_up(name, plan="budget")
            event = self.hold(name, 50)
            self.assertIn("authorized usage", self.rejection(f"DELETE {path}"))
            if name == "served":
                self.assertEqual(self.request("POST /v1/events", event)["counts"], {"accepted": 1})
                self.assertIn("IN_USE", self.rejection(f"DELETE {path}"))
                continue
            if name == "freed":
                self.release(event)
            else:
                self.advance((datetime.fromisoformat(self.now()) + timedelta(hours=2)).isoformat())
            self.request(f"DELETE {path}")

    def test_an_ended_customer_is_denied(self):
        self.advance(f"{self.day(1)}T23:57:00Z")
        today, tomorrow = self.day(), self.day(1)
        for name, body in [("now", {}), ("today", {"on": today}), ("tomorrow", {"on": tomorrow})]:
            path = self.sign_up(name, plan="budget", since=self.day(-1))
            self.request(f"POST {path}/accounts", {"id": f"{name}-team"})
            self.request(f"POST {path}/end", body)
        self.assertEqual(self.answer(self.event("tomorrow", 1)), "allowed")
        self.assertEqual(self.answer(self.event("tomorrow", 1, time=f"{tomorrow}T00:01:00Z")), "ended")

        for now, names in [("", ["now", "today"]), (f"{tomorrow}T00:01:00Z", ["now", "today", "tomorrow"])]:
            self.advance(now)
            for account in (*names, *(f"{name}-team" for name in names)):
                answers = [self.answer(self.event(account, 1), query) for query in ("", "count=true", "dry_run=true")]
                self.assertEqual([*answers, self.answer([], f"account={account}")], ["ended"] * 4, account)
