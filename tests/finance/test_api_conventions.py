"""Sign-up with JSON, lists, paging, idempotency keys, request ids, and events for several meters."""

import json
from collections import defaultdict

from clock_node import ClockTest, SharedClockTest
from harness import ROOT

ADA = "/v1/customers/ada"


class Conventions(ClockTest):
    def setUp(self):
        super().setUp()
        status, reply, _ = self.send("POST /v1/customers", {"customer": "ada", "plan": "free", "name": "Ada"})
        self.assertEqual((status, reply["verdict"]), (201, "created"))

    def pages(self, path, items, size):
        pages, token = [], ""
        while token or not pages:
            page = self.request(f"GET {path}?page_size={size}&page_token={token}")
            pages.append(page[items])
            token = page["next_page_token"]
        return pages

    def plan(self):
        return self.request(f"GET {ADA}/allowance")["plans"][0]["plan"]

    def test_plans_are_listed_in_their_current_version(self):
        fees = [{"id": "base", "amount": "25", "period": "month", "in": "advance"}]
        later = {"kind": "Plan", "name": "pro", "catalogue": "ai", "effective": "2026-02-01", "fees": fees}
        self.request("POST /v1/documents", later | {"anchor": "start"})
        for day, expected in [("2026-01-31", ("2026-01-01", "20")), ("2026-02-01", ("2026-02-01", "25"))]:
            self.advance(day)
            free, pro = self.request("GET /v1/plans")["plans"]
            self.assertEqual((free["name"], pro["name"], pro["currency"]), ("free", "pro", "USD"))
            self.assertEqual((pro["effective"], pro["document"]["fees"][0]["amount"]), expected)
        self.assertEqual(self.send("GET /v1/plans?catalogue=other")[1]["reason"], "UNKNOWN_CATALOGUE")

    def test_every_list_has_the_same_pages(self):
        self.node.run("archive set archive")
        self.request("POST /v1/customers", {"customer": "bob", "plan": "pro"})
        self.request(f"PUT {ADA}/payers/ada/instruments/visa", {"kind": "card", "token": "tok_visa"})
        self.request(f"POST {ADA}/subscriptions/main", {"action": "change", "plan": "pro"})
        self.advance("2026-04-16")
        numbers = [invoice["number"] for page in self.pages(f"{ADA}/invoices", "invoices", 3) for invoice in page]
        self.assertEqual(numbers, [f"ada-{number:04}" for number in range(len(numbers), 0, -1)])
        self.assertGreaterEqual(len(numbers), 4)

        roles = " ".join(f"--role {role}" for role in ("billing", "auditor", "operator", "grant"))
        self.token = self.node.json(f"token create all {roles}")["text"]
        paths = json.loads((ROOT / "client/openapi.json").read_text())["paths"]
        lists = {path: verbs["get"]["x-list"] for path, verbs in paths.items() if "x-list" in verbs.get("get", {})}
        longer = 0
        for template, items in lists.items():
            with self.subTest(template):
                path = template.format(customer="ada", name="ai", cycle="2026-01")
                whole = [item for page in self.pages(path, items, 10_000) for item in page]
                pages = self.pages(path, items, 1)
                self.assertEqual([item for page in pages for item in page], whole)
                self.assertLessEqual(max(map(len, pages)), 1)
                longer += len(whole) > 1
        self.assertGreaterEqual(longer, 10)
        for query in ("page_size=10001", "page_size=-1", "page_token=nonsense"):
            self.assertEqual(self.send(f"GET /v1/plans?{query}")[0], 400)

    def test_a_repeated_key_returns_the_first_reply_and_changes_nothing(self):
        path, upgrade = f"POST {ADA}/subscriptions/main", {"action": "change", "plan": "pro"}
        _, first, headers = self.send(path, upgrade, idempotency_key="k1")
        self.assertEqual((first["due"], headers.get("idempotent-replayed")), ("20.00", None))
        self.request(path, {"action": "change", "plan": "free", "settle": "time"})

        self.node.stop(self.process)
        self.node.serve("data", flags="--test-clock")
        status, again, headers = self.send(path, upgrade, idempotency_key="k1")
        self.assertEqual((status, again, headers["idempotent-replayed"], self.plan()), (200, first, "true", "free"))
        for other, body in [(path, {"action": "cancel"}), ("POST /v1/customers", {"customer": "bob"})]:
            status, problem, _ = self.send(other, body, idempotency_key="k1")
            self.assertEqual((status, problem["reason"]), (409, "ID_REUSED"))
        self.assertEqual(self.send("GET /v1/customers/bob")[0], 404)

        # A failure uses no key up, and a key is forgotten after a day.
        self.assertNotEqual(self.send(path, {"action": "change", "plan": "gold"}, idempotency_key="k2")[0], 200)
        self.assertEqual(self.send("POST /v1/customers", {"customer": "bob"}, idempotency_key="k2")[0], 201)
        self.advance("2026-01-17")
        self.send(path, upgrade, idempotency_key="k1")
        self.assertEqual(self.plan(), "pro")

    def test_a_key_belongs_to_one_token_and_can_accompany_an_id(self):
        credit = {"id": "welcome", "amount": 5}
        replies = [self.send(f"POST {ADA}/credits", credit, idempotency_key="k")[1]["verdict"] for _ in range(2)]
        self.assertEqual(replies[0], replies[1])
        self.assertEqual(self.request(f"POST {ADA}/credits", credit)["verdict"], "same")

        link = self.send(f"POST {ADA}/links", {}, idempotency_key="link")[1]
        self.assertEqual(self.send(f"POST {ADA}/links", {}, idempotency_key="link")[1], link)
        self.token = self.node.json("token create other --role billing")["text"]
        self.assertNotIn("idempotent-replayed", self.send(f"POST {ADA}/links", {}, idempotency_key="link")[2])

    def test_an_error_has_a_request_id_and_names_a_route(self):
        status, problem, headers = self.send(f"POST {ADA}/erase", {})
        self.assertEqual((status, problem["request_id"]), (409, headers["request-id"]))
        self.assertTrue(problem["detail"].endswith("; end it first"), problem)
        self.assertEqual(problem["next_step"], {"name": "end_customer", "route": "POST /v1/customers/{customer}/end"})
        self.assertIn("next: 'reckoner customers end'", self.node.attempt("customers erase ada").stderr)
        self.assertNotEqual(self.send("GET /v1/me")[2]["request-id"], headers["request-id"])

    def test_one_event_feeds_three_meters_once(self):
        def event(name, **quantity):
            head = {"specversion": "1.0", "source": "gateway", "id": name, "type": "llm", "subject": "ada"}
            return head | {"time": "2026-01-15T09:00:00Z", "data": {"model": "large", "quantity": quantity}}

        def push(*events):
            return [(entry["id"], entry["verdict"]) for entry in self.send("POST /v1/events", events)[1]["events"]]

        self.request(f"POST {ADA}/credits", {"id": "welcome", "amount": 5})
        whole = event("r1", input=20_000, cached=100_000, output=2_000)
        self.assertTrue(self.request("POST /v1/authorizations", whole)["allowed"])
        self.assertEqual(self.request(f"GET {ADA}/allowance")["hold_count"], 3)
        mistyped = event("r2", input=1_000_000, outptu=100_000)
        self.assertEqual(push(mistyped, whole, event("r3")), [("r2", "refused"), ("r1", "accepted"), ("", "refused")])
        corrected = event("r2", input=1_000_000, cached=0, output=100_000)
        self.assertEqual(push(whole, corrected), [("r1", "duplicate"), ("r2", "accepted")])

        # r1 costs 0.06 + 0.03 + 0.03, and r2 costs 3.00 + 1.50.
        account = self.request(f"GET {ADA}/allowance")
        [credit] = [row for row in account["allowances"] if row["kind"] == "credit"]
        self.assertEqual((account["hold_count"], credit["left"]), (0, "0.38"))


class ReusedKeyTest(SharedClockTest):
    def test_a_key_fails_on_every_other_route(self):
        path = self.sign_up("ada", plan="free")
        self.assertEqual(self.send(f"POST {path}/credits", {"amount": 5}, idempotency_key="used")[0], 200)
        parts = {"customer": "ada", "payer": "ada", "account": "ada", "number": "ada-0001", "cycle": "2026-02"}
        document = json.loads((ROOT / "client/openapi.json").read_text())

        def sample(schema):
            """A value with only the required fields, because a malformed request is rejected before its key is read."""
            if "$ref" in schema:
                return sample(document["components"]["schemas"][schema["$ref"].split("/")[-1]])
            if schema.get("type") == "array":
                return [sample(schema["items"])]
            if schema.get("type", "object") == "object":
                return {name: sample(schema["properties"][name]) for name in schema.get("required", [])}
            return "1"

        bodies = {
            "/v1/customers": {"customer": "new"},
            "/v1/accounts/{account}/move": {"to": "new", "at": "2026-03-01"},
            "/v1/tokens": {"name": "new", "grant": {"roles": ["billing"]}},
        }
        posts = {route: verbs["post"] for route, verbs in document["paths"].items() if "post" in verbs}
        keyed = {route: post for route, post in posts.items() if "idempotency" in str(post.get("parameters")).lower()}
        self.assertGreater(len(keyed), 40)
        for route, post in keyed.items():
            with self.subTest(route):
                content = post.get("requestBody", {}).get("content", {})
                body = bodies.get(route) or sample(content.get("application/json", {}).get("schema", {}))
                request = "POST " + route.format_map(defaultdict(lambda: "1", parts))
                # The route that took the key as an id compares the terms itself.
                reason = "VERSION_CONFLICT" if route.endswith("}/credits") else "ID_REUSED"
                self.assertIn(reason, self.rejection(request, body, idempotency_key="used"))

    def test_a_key_that_serves_as_an_id_or_a_reference_is_bound_to_its_request(self):
        bob, eve = self.sign_up("bob", plan="free"), self.sign_up("eve", plan="free")
        lines = [{"description": "Workshop", "unit_price": "40"}]
        for route, body, other in [
            ("credits", {"amount": 5}, {"amount": 6}),
            ("coupons", {"percent": 5}, {"percent": 6}),
            ("invoices", {"lines": lines}, {"lines": lines * 2}),
            ("top-ups", {"amount": 10}, {"amount": 11}),
            ("bills/bob-0001/refunds", {"amount": 3, "reason": "late"}, {"amount": 4, "reason": "late"}),
            ("payers/bob/receipts", {"amount": 60}, {"amount": 61}),
            ("payers/bob/paybacks", {"amount": 2, "by_hand": True}, {"amount": 1, "by_hand": True}),
        ]:
            with self.subTest(route):
                key = route.split("/")[-1]
                self.advance()
                for _ in range(2):
                    self.assertIn(self.send(f"POST {bob}/{route}", body, idempotency_key=key)[0], (200, 201))
                self.assertIn("VERSION_CONFLICT", self.rejection(f"POST {bob}/{route}", other, idempotency_key=key))
                for request, changed in [
                    (f"POST {eve}/{route.replace('bob', 'eve')}", body),
                    (f"POST {eve}/credits", {"amount": 7}),
                    (f"POST {eve}/end", {}),
                ]:
                    self.assertIn("ID_REUSED", self.rejection(request, changed, idempotency_key=key))
        [balance] = self.request(f"GET {bob}/payers")["payers"][0]["balances"]
        self.assertEqual((self.billed("bob"), float(balance["balance"])), ([40, 10, -3], 40 + 10 - 3 - 60 + 2))
        self.assertEqual((self.billed("eve"), self.feed("eve", "types=grant.changed")), ([], []))
