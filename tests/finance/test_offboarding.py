"""Ending, erasing and deleting customers, and the filters of webhook endpoints. A call costs 1.00."""

import json
import threading
from calendar import monthrange
from datetime import date
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from clock_node import SharedClockTest
from harness import wait_until


class OffboardingTest(SharedClockTest):
    start = "2026-04-10T15:00:00Z"

    def use(self, customer, quantity, **fields):
        return self.request("POST /v1/events", self.event(customer, quantity, **fields))

    def invoice(self, customer, amount):
        lines = [{"description": "Workshop", "unit_price": amount}]
        self.request(f"POST /v1/customers/{customer}/invoices", {"reference": f"order-{amount}", "lines": lines})

    def receiver(self):
        """Returns the URL of a webhook receiver, and the list of the events that arrive."""
        events = []

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self):
                events.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}/", events

    def test_an_end_without_a_date_bills_todays_usage_whenever_it_arrives(self):
        self.advance(f"{self.day(1)}T15:00:00Z")
        morning = f"{self.day()}T09:00:00Z"
        for name in ("counted", "late", "both"):
            self.sign_up(name)
        self.use("counted", 20, time=morning)
        self.use("both", 20, time=morning)
        self.request("POST /v1/customers/counted/end", {})
        self.request("POST /v1/customers/both/end", {})
        self.node.run("customers end late")
        self.assertEqual((self.billed("counted"), self.billed("late")), ([20], []))

        self.use("late", 7, time=morning)
        self.use("both", 7, time=morning)
        self.advance(self.day(3))
        self.assertEqual([self.billed(name) for name in ("counted", "late", "both")], [[20], [7], [20, 7]])

    def test_an_end_date_is_the_first_day_without_fees_and_usage(self):
        today = date.fromisoformat(self.day())
        for name, flags, days in [("undated", "", today.day), ("dated", f"--on {today}", today.day - 1)]:
            self.sign_up(name, plan="pro", since=str(today.replace(day=1)))
            self.node.run(f"customers end {name} {flags}")
            fee = Decimal(30) * days / monthrange(today.year, today.month)[1]
            self.assertEqual(self.billed(name), [round(fee, 2)])
        self.assertIn("TOO_FAR_AHEAD", str(self.send("POST /v1/events", self.event("dated", 1))[1]))

    def test_delete_drops_no_charge(self):
        self.sign_up("fee", plan="pro", at_once=False)
        for name in ("usage", "unpriced", "unpaid", "credit"):
            self.sign_up(name)
        self.use("usage", 1)
        self.use("unpriced", 1, type="unpriced")
        self.invoice("unpaid", 40)
        self.request("POST /v1/customers/credit/top-ups", {"id": "order", "amount": 10})
        self.request(f"PUT {self.sign_up('imported')}/payers/imported/openings/old", {"amount": 40})
        for name in ("fee", "usage", "unpriced", "unpaid", "credit", "imported"):
            self.assertIn("IN_USE", self.rejection(f"DELETE /v1/customers/{name}"))
        self.assertIn("unbilled charges", self.node.attempt("customers delete fee").stderr)
        self.request(f"DELETE {self.sign_up('trial', plan='pro', trial_until=self.day(60))}")

    def test_erase_drops_no_charge(self):
        path = self.sign_up("leaver", name="Private Name")
        held, late = self.event("leaver", 5), self.event("leaver", 7)
        self.request("POST /v1/authorizations?ttl=3600", held)
        self.request(f"POST {path}/end", {})
        self.assertIn("authorized usage", self.rejection(f"POST {path}/erase", {}))
        for event in (held, late):
            self.request("POST /v1/events", event)
            self.rejection(f"POST {path}/erase", {})
        self.advance(self.day(2))
        self.assertEqual(sum(self.billed("leaver")), 5 + 7)
        self.assertIn("unpaid bills", self.rejection(f"POST {path}/erase", {}))
        self.request(f"POST {path}/payers/leaver/receipts", {"reference": "final", "amount": 5 + 7})
        self.request(f"POST {path}/erase", {})
        self.assertNotIn("Private", str(self.request(f"GET {path}/profile")))

    def test_erase_waits_for_a_decision_on_unpriced_usage(self):
        path, cycle = self.sign_up("undecided"), self.day()[:7]
        self.use("undecided", 3, type="unpriced")
        self.request(f"POST {path}/end", {})
        self.assertIn("unpriced usage", self.rejection(f"POST {path}/erase", {}))
        self.request(f"DELETE {path}/cycles/{cycle}/unpriced")
        self.request(f"POST {path}/erase", {})

    def test_the_next_customer_of_a_name_inherits_no_access_and_no_events(self):
        path, (url, delivered) = self.sign_up("studio", "tok_visa", plan="free"), self.receiver()
        self.request(f"POST {path}/credits", {"id": "private-gift", "amount": 5})
        self.request("PUT /v1/endpoints/studio", {"url": url, "customer": "studio"})
        self.node.run("token create rotated --role reader --customer studio")
        tokens = [
            self.node.json("token create dashboard --role reader --customer studio")["text"],
            self.node.json("token rotate rotated")["text"],
            *(self.request(f"POST {path}/{kind}", {})["path"].split("#")[1] for kind in ("links", "sessions")),
        ]

        def statuses():
            return [self.node.call(f"GET {path}/bills", token)[0] for token in tokens]

        self.assertEqual(statuses(), [200] * 4)
        self.request(f"DELETE {path}")
        self.sign_up("studio")
        self.invoice("studio", 40)
        self.advance()
        self.assertLessEqual(set(statuses()), {401, 403})
        self.assertEqual([event for event in delivered if event["type"] == "bill.issued"], [])
        self.assertEqual([event["type"] for event in self.feed("studio")], ["customer.created", "bill.issued"])
        self.assertNotIn("private-gift", self.node.run("events list --customer studio -o json"))

    def test_the_next_customers_endpoint_cannot_replay_earlier_events(self):
        path, (url, delivered) = self.sign_up("agency", plan="free"), self.receiver()
        self.request(f"POST {path}/credits", {"id": "private-gift", "amount": 5})
        first = self.feed("agency")[0]["id"]
        self.request(f"DELETE {path}")
        self.sign_up("agency")
        self.request("PUT /v1/endpoints/agency", {"url": url, "customer": "agency"})
        self.addCleanup(self.request, "DELETE /v1/endpoints/agency")
        self.request("POST /v1/endpoints/agency/replay", {"from": first})
        self.invoice("agency", 40)
        wait_until("the bill arrives", lambda: "agency-0001" in str(delivered))
        self.assertNotIn("private-gift", str(delivered))

    def test_a_token_for_several_customers_blocks_a_deletion(self):
        path, _ = self.sign_up("left"), self.sign_up("right")
        self.node.run("token create shared --role reader --customer left --customer right")
        self.assertIn("token 'shared'", self.rejection(f"DELETE {path}"))
        self.node.run("token revoke shared")
        self.request(f"DELETE {path}")

    def test_changing_an_endpoint_keeps_its_filters(self):
        url, delivered = self.receiver()
        self.sign_up("owner")
        self.sign_up("stranger")

        def change(**fields):
            self.request("PUT /v1/endpoints/erp", {"url": url} | fields)
            [endpoint] = [row for row in self.request("GET /v1/endpoints")["endpoints"] if row["name"] == "erp"]
            return endpoint["customer"], endpoint["types"]

        filters = ("owner", ["bill.issued"])
        self.assertEqual(change(customer="owner", types=["bill.issued"]), filters)
        self.addCleanup(self.request, "DELETE /v1/endpoints/erp")
        self.node.run(f"endpoints put erp --url {url} --round 2")
        for fields in ({"round": 3}, {"off": True}, {"url": f"{url}new"}, {"customer": "", "types": []}):
            self.assertEqual(change(**fields), filters, fields)
        self.invoice("stranger", 30)
        self.request("POST /v1/customers/owner/credits", {"id": "gift", "amount": 5})
        self.invoice("owner", 40)
        self.advance()
        seen = [(event["type"], event["data"]["customer"]) for event in delivered if event["type"] != "ping"]
        self.assertEqual(seen, [("bill.issued", "owner")])

        self.assertEqual(change(types=["*"]), ("owner", []))
        self.node.run(f"endpoints put erp --url {url} --customer '*' --type bill.settled")
        self.assertEqual(change(), ("", ["bill.settled"]))
