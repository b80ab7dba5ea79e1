"""Seats in tiers, trials, add-ons, and the status and events of subscriptions."""

import json

from harness import wait_until
from price_list import catalogue, plan, tax
from shop import ShopTest

TIERS = [{"up_to": "5", "amount": "12"}, {"up_to": "20", "amount": "10"}, {"amount": "8"}]


def monthly(name, amount, **fields):
    return plan(
        name, "2026-07-01", "", fees=[{"id": "base", "amount": amount, "period": "month", "in": "advance"}], **fields
    )


def tiered(name, **fields):
    fee = {"id": "seat", "period": "month", "in": "advance", "per_seat": True, "tiers": TIERS} | fields
    return plan(name, "2026-07-01", "", fees=[fee])


PLANS = [
    monthly("free", "0"),
    monthly("basic", "15", anchor="start"),
    monthly("pro", "30", anchor="start", trial_days=14),
    monthly("team", "60", allowances=[{"id": "calls", "units": "100"}]),
    monthly("backup", "6"),
    tiered("graduated", model="graduated"),
    tiered("volume", model="volume"),
    tiered("arrears", model="volume", **{"in": "arrears"}),
]


class Subscriptions(ShopTest):
    """The clock starts on 1 September 2026. September has 30 days, and October 31."""

    def setUp(self):
        super().setUp()
        self.go("09-01")
        self.shop.configure(cycle_interval_ms=50)
        self.shop.open("\n---\n".join(map(json.dumps, [catalogue(sign_up={"day": "1", "at_once": False}), *PLANS])))
        self.shop.token = self.shop.json("token create app --role billing --lifetime never")["text"]

    def go(self, day, time="09:00:00"):
        self.shop.set_clock(f"2026-{day}T{time}")

    def attempt(self, *documents):
        path = self.shop.write("more.yaml", "\n---\n".join(map(json.dumps, documents)))
        return self.shop.attempt(f"apply -f {path}")

    def sign_up(self, customer="acme", **fields):
        return self.shop.request("POST /v1/signups", {"customer": customer, "close": "manual"} | fields)

    def send(self, action, customer="acme", id="main", **fields):
        return self.shop.request(f"POST /v1/customers/{customer}/subscriptions/{id}", {"action": action} | fields)

    def rejection(self, action, id="main", **fields):
        request = f"POST /v1/customers/acme/subscriptions/{id}"
        status, answer = self.shop.call(request, self.shop.token, {"action": action} | fields)
        self.assertIn(status, (400, 404, 409, 422), answer)
        return json.dumps(answer)

    def check(self, customer="acme", id="main", **expected):
        summaries = self.shop.request(f"GET /v1/customers/{customer}/subscriptions")["subscriptions"]
        [summary] = [summary for summary in summaries if summary["id"] == id]
        self.assertEqual({name: summary.get(name, "") for name in expected}, expected)

    def await_bills(self, *payables, customer="acme"):
        def found():
            bills = self.shop.request(f"GET /v1/customers/{customer}/bills")["bills"]
            return tuple(bill["payable"] for bill in sorted(bills, key=lambda bill: bill["number"]))

        wait_until(f"{customer} has {len(payables)} bills", lambda: len(found()) >= len(payables))
        self.assertEqual(found(), payables)

    def estimate(self, cycle, customer="acme"):
        bills = self.shop.request(f"GET /v1/customers/{customer}/estimate?cycle=2026-{cycle}")["bills"]
        return bills[0]["detail"]["payable"] if bills else "0.00"

    def close(self, cycle, customer="acme"):
        self.shop.run(f"cycles close --customer {customer} --cycle 2026-{cycle}", (0, 2))
        self.shop.run(f"bills export --customer {customer} --cycle 2026-{cycle} --out {customer}{cycle}.json")
        self.shop.run(f"bills verify {customer}{cycle}.json")

    def await_events(self, *expected, customer="acme"):
        """Each event is its action or its type, its day, and its plan."""

        def found():
            events = self.shop.request(f"GET /v1/customers/{customer}/feed")["events"]
            return tuple(
                f"{event['data'].get('action', event['type'].split('.')[1])} {event['data']['from'][5:]} {event['data']['plan']}"
                for event in events
                if event["type"].startswith("subscription.")
            )

        wait_until(f"{customer} has {len(expected)} events", lambda: len(found()) >= len(expected))
        self.assertEqual(found(), expected)

    def test_seats_get_cheaper_in_tiers(self):
        # Graduated, 18 seats cost 60 + 130 and 24 cost 60 + 150 + 32. By volume, they cost 18 x 10 and 24 x 8.
        cases = [("graduated", "190.00", "26.00", "242.00"), ("volume", "180.00", "6.00", "192.00")]
        for name, first, _, _ in cases:
            self.sign_up(name, plan=name, seats=18, at_once=True)
            self.await_bills(first, customer=name)
        self.go("09-16")
        for name, first, due, renewal in cases:
            self.assertEqual(self.send("change", name, seats=24, dry_run=True)["due"], due)
            self.assertEqual(self.send("change", name, seats=24, expect=due)["subscription"]["renewal_amount"], renewal)
            self.await_bills(first, due, customer=name)
        self.go("10-01")
        for name, first, due, renewal in cases:
            self.await_bills(first, due, renewal, customer=name)
            self.close("09", name)

    def test_tiered_seats_are_prorated_in_both_directions(self):
        cases = [
            # Half of 48 - 242, of 48 - 192, and of 168 - 200.
            ("graduated", 24, "change", {"seats": 4, "settle": "time"}, "-97.00", "145.00"),
            ("volume", 24, "change", {"seats": 4, "settle": "time"}, "-72.00", "120.00"),
            ("volume", 20, "change", {"seats": 21}, "-16.00", "184.00"),
            ("volume", 21, "change", {"seats": 20}, "0.00", "168.00"),
            ("volume", 18, "change", {"seats": 24, "settle": "difference"}, "12.00", "192.00"),
            ("graduated", 24, "change", {"plan": "volume", "settle": "time"}, "-25.00", "217.00"),
            ("graduated", 24, "pause", {}, "-121.00", "121.00"),
            ("graduated", 24, "end", {}, "-121.00", "121.00"),
            ("arrears", 18, "change", {"seats": 24}, "0.00", "186.00"),
        ]
        self.go("09-16")
        for number, (name, seats, action, fields, due, _) in enumerate(cases):
            self.sign_up(f"c{number}", plan=name, seats=seats, since="2026-09-01")
            self.assertEqual(self.send(action, f"c{number}", **fields)["due"], due, cases[number])
        self.go("10-02")
        self.assertEqual(
            [self.estimate("09", f"c{number}") for number in range(len(cases))], [case[-1] for case in cases]
        )

    def test_tiered_seats_with_tax_a_coupon_and_a_credit_note(self):
        self.assertEqual(self.attempt(tax("2026-09", "20")).returncode, 0)
        self.sign_up()
        self.shop.request("POST /v1/customers/acme/coupons", {"id": "half", "percent": 50, "forever": True})
        self.send("start", plan="volume", seats=18, at_once=True)
        # 180 x 0.5 x 1.2, and then 6 x 0.5 x 1.2.
        self.await_bills("108.00")
        self.go("09-16")
        self.send("change", seats=24, expect="3.60")
        self.await_bills("108.00", "3.60")
        # The change has already credited the first bill's last 15 days, so a credit note returns only its first 15.
        note = {"amount": "108", "reason": "outage", "reference": "a"}
        self.shop.request("POST /v1/customers/acme/bills/acme-0001/refunds", note)
        # 10 of 30 days of 192 x 0.5 x 1.2.
        self.go("09-21")
        self.assertEqual(self.send("end")["due"], "-38.40")
        self.await_bills("108.00", "3.60", "-54.00", "-38.40")

    def test_unclear_tiers_are_rejected(self):
        for fields, cause in [
            ({}, "no `model`"),
            ({"model": "volume", "amount": "3"}, "both `amount` and `tiers`"),
            ({"model": "volume", "per_seat": False}, "not charged per seat"),
            ({"model": "volume", "prorate": "none"}, "need proration"),
            ({"model": "volume", "tiers": TIERS[:2]}, "exactly once"),
            ({"model": "volume", "tiers": [TIERS[1], TIERS[0], TIERS[2]]}, "exactly once"),
            ({"tiers": []}, "has no `amount`"),
        ]:
            done = self.attempt(tiered("bad", **fields))
            self.assertIn(cause, done.stdout + done.stderr)
            self.assertNotEqual(done.returncode, 0)

    def test_a_trial_starts_at_a_plan_change(self):
        for customer in ("acme", "plain"):
            self.sign_up(customer, plan="free", at_once=True)
        self.go("09-21")
        self.assertEqual(self.send("change", "plain", plan="pro")["due"], "30.00")
        self.shop.run("subscriptions change pro --customer acme --trial-until 2026-10-05 --expect 0")
        self.check(
            status="trial", plan="pro", period_start="2026-09-21", renews_on="2026-10-05", renewal_amount="30.00"
        )
        self.go("10-05")
        self.await_bills("30.00")
        self.assertEqual(self.estimate("09"), "0.00")
        self.check(status="active", trial_until="2026-10-05", period_start="2026-10-05", renews_on="2026-11-05")
        self.await_events("started 09-01 free", "change 09-21 pro", "trial_end 10-05 pro", "renewed 10-05 pro")

    def test_a_trial_is_extended_or_ends_early(self):
        self.go("09-10")
        for customer in ("acme", "early", "leaving"):
            self.sign_up(customer, plan="pro", at_once=True)
        self.go("09-15")
        self.send("cancel", "leaving")
        for customer in ("acme", "leaving"):
            self.assertEqual(self.send("change", customer, trial_until="2026-10-08")["due"], "0.00")
        self.check("leaving", status="trial", renews_on="", ends_on="2026-10-08")
        self.assertEqual(self.send("change", "early", trial_until="now")["due"], "30.00")
        self.assertEqual(self.send("change", "early", trial_until="now")["verdict"], "same")
        self.await_bills("30.00", customer="early")
        self.check("early", status="active", period_start="2026-09-15", renews_on="2026-10-15")
        self.await_events("started 09-10 pro", "change 09-15 pro", "renewed 09-15 pro", customer="early")
        self.assertIn("backdate", self.rejection("change", trial_until="2026-09-14"))
        self.assertIn("remove `settle`", self.rejection("change", trial_until="2026-10-20", settle="full"))

        self.go("10-02")
        self.shop.run("cycles close --customer acme --cycle 2026-09", (0, 2))
        self.assertEqual(self.send("change", trial_until="2026-10-08")["verdict"], "same")
        self.go("10-08")
        self.await_events("started 09-10 pro", "change 09-24 pro", "trial_end 10-08 pro", "renewed 10-08 pro")
        self.assertEqual([self.estimate("10", name) for name in ("leaving", "early")], ["0.00", "30.00"])
        self.await_bills("30.00")

    def test_a_trial_credits_the_paid_days_that_it_covers(self):
        self.sign_up(plan="basic", at_once=True)
        self.go("09-21")
        # 10 of 30 days of 15.00.
        self.assertEqual(self.send("change", plan="pro", trial_until="2026-10-05")["due"], "-5.00")

    def test_an_add_on_ends_with_its_plan(self):
        self.sign_up(plan="basic", since="2026-08-16")
        self.assertIn("check `parent`", self.rejection("start", "extra", plan="backup", parent="mian"))
        self.shop.run("subscriptions start backup --customer acme --id extra --parent main --at-once")
        self.assertIn("itself an add-on", self.rejection("start", "more", plan="backup", parent="extra"))
        self.await_bills("6.00")
        for action, fields, end in [
            ("cancel", {}, "2026-09-16"),
            ("reinstate", {}, ""),
            ("end", {"from": "2026-11-11"}, "2026-11-11"),
        ]:
            self.send(action, **fields)
            self.check(id="extra", parent="main", status="active", ends_on=end)
        contract = {"kind": "Contract", "customer": "acme", "effective": "2026-10"}
        self.assertEqual(self.attempt(contract).returncode, 0)

        # 5 of 31 days of 15.00 come back, and 20 of 30 days of 6.00.
        self.go("09-11")
        self.assertEqual(self.send("end")["due"], "-6.42")
        self.await_bills("6.00", "-4.00")
        self.check(id="extra", status="ended", ends_on="2026-09-11")
        self.go("09-12")
        self.assertIn("ended before", self.rejection("change", "extra", seats=2))
        self.assertIn("check `parent`", self.rejection("start", "extra", plan="backup", parent="main"))
        self.send("start", plan="basic")
        self.check(id="extra", status="ended")
        self.send("start", id="extra", plan="backup", parent="main")
        self.send("cancel")
        self.check(id="extra", status="active", started_on="2026-09-12", ends_on="2026-10-12")

    def test_each_event_is_raised_once_on_its_day(self):
        self.sign_up(plan="team", zone="Asia/Tokyo")
        self.send("start", id="extra", plan="backup", parent="main", **{"from": "2026-10-10"})
        self.check(id="extra", status="scheduled", period_start="")
        self.send("change", plan="free", **{"from": "2026-09-20"})
        self.send("cancel", **{"from": "2026-11-05"})
        self.check(plan="team", next_plan="free", changes_on="2026-10-01", renewal_amount="0.00", ends_on="2026-12-01")
        events = ["started 09-01 team", "start 10-10 backup", "change 10-01 team", "cancel 12-01 team"]
        self.go("09-30", "14:59:00")
        self.await_events(*events)
        self.go("09-30", "15:00:00")
        events += ["update 10-01 free", "renewed 10-01 free"]
        self.await_events(*events)

        # The node is down for two months.
        self.shop.stop(self.shop.processes[0])
        self.go("12-02")
        self.shop.serve("data")
        events += ["started 10-10 backup", "renewed 11-01 free", "renewed 11-01 backup"]
        self.await_events(*events, "ended 12-01 free", "ended 12-01 backup")
        self.check(status="ended", plan="free", renews_on="", ends_on="2026-12-01")

    def test_events_of_sign_ups_imports_documents_and_ends(self):
        self.sign_up(plan="team")
        table = self.shop.write("customers.csv", "customer,plan,at_once\nbulk,team,\nprompt,team,true\n")
        self.shop.run(f"customers import {table} --since 2026-09-01 --close manual")
        self.sign_up("filed")
        main = {"id": "main", "plan": "team", "from": "2026-09-01"}
        self.attempt({"kind": "Contract", "customer": "filed", "effective": "2026-09", "subscriptions": [main]})
        self.await_events("started 09-01 team", customer="filed")
        self.send("cancel", "bulk", **{"from": "2026-10-05"})
        self.go("10-01")
        self.await_events("started 09-01 team", "renewed 10-01 team")
        self.await_events("renewed 10-01 team", customer="prompt")
        self.go("10-10")
        self.shop.run("customers end acme")
        self.go("10-11")
        self.await_events("started 09-01 team", "renewed 10-01 team", "ended 10-11 team")
        self.go("11-01")
        self.await_events("cancel 11-01 team", "ended 11-01 team", customer="bulk")

    def test_a_cancellation_on_the_renewal_day_keeps_the_period(self):
        for customer in ("acme", "dated", "earlier"):
            self.sign_up(customer, plan="team")
        self.go("09-20")
        self.send("cancel", "earlier")
        self.go("10-01")
        usage = self.shop.write(
            "usage.csv", "id,account,service,usage_type,quantity,start\na,acme,api,calls,80,2026-10-01\n"
        )
        self.shop.run(f"usage push -f {usage}")
        self.assertEqual([self.send("cancel")["verdict"] for _ in range(2)], ["changed", "same"])
        self.check(status="active", renews_on="", ends_on="2026-11-01")
        self.assertEqual(self.estimate("10"), "60.00")
        self.assertIn("active, ends on 2026-11-01", self.shop.run("customers allowance acme"))
        self.send("reinstate")
        self.assertIn("active, renews on 2026-11-01", self.shop.run("customers allowance acme"))
        self.assertEqual(self.send("cancel", "earlier")["verdict"], "same")
        self.assertEqual(self.send("cancel", "dated", **{"from": "2026-10-01"})["subscription"]["status"], "ended")

    def test_a_downgrade_on_the_renewal_day_keeps_the_period(self):
        for customer in ("acme", "dated", "earlier"):
            self.sign_up(customer, plan="team")
        self.sign_up("seats", plan="volume", seats=4)
        self.go("09-20")
        self.send("change", "earlier", plan="free")
        self.go("10-01")
        self.assertEqual([self.send("change", plan="free")["verdict"] for _ in range(2)], ["changed", "same"])
        self.check(plan="team", next_plan="free", changes_on="2026-11-01")
        self.send("change", "seats", seats=2)
        self.check("seats", seats="4", next_seats="2", changes_on="2026-11-01")
        self.send("change", "dated", plan="free", **{"from": "2026-10-01"})
        self.assertEqual(self.send("change", "dated", plan="free")["verdict"], "same")
        # The free plan has begun today, so any other plan is an upgrade.
        self.send("change", "earlier", plan="backup")
        estimates = [self.estimate("10", customer) for customer in ("acme", "seats", "dated", "earlier")]
        self.assertEqual(estimates, ["60.00", "48.00", "0.00", "6.00"])

    def test_an_add_on_is_billed_as_promptly_as_its_plan(self):
        self.sign_up(plan="basic", at_once=True)
        self.await_bills("15.00")
        self.go("09-16")
        self.assertEqual(self.send("start", id="extra", plan="backup", parent="main")["due"], "3.00")  # 6 x 15 / 30
        self.await_bills("15.00", "3.00")

    def test_a_returning_customer_is_billed_at_once_again(self):
        self.sign_up(plan="basic", at_once=True)
        self.assertIn("already subscribed to plan basic", self.rejection("start", plan="pro"))
        self.send("cancel")
        self.await_bills("15.00")
        self.go("10-05")
        self.assertEqual([self.send("start", plan="pro")["verdict"] for _ in range(2)], ["changed", "same"])
        self.await_bills("15.00", "30.00")
        self.check(status="active", plan="pro", started_on="2026-10-05", trial_until="", renews_on="2026-11-05")
        self.assertEqual(len(self.shop.json("subscriptions list --customer acme")["subscriptions"]), 1)

    def test_a_start_does_not_warn_of_an_address_that_the_profile_has(self):
        issuer = {"name": "Shop", "address": ["1 Quay"], "country": "IE", "tax_id": "IE6388047V", "e_invoice": True}
        done = self.attempt(catalogue("2026-10", issuer=issuer, rounding={"tax": "per_rate"}), tax("2026-09", "20"))
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.sign_up(name="Acme", address=["2 Road"], country="IE")
        self.assertEqual(self.send("start", plan="team")["warnings"], [])
