"""A customer's link shows the customer's own records if it allows `records`. A call costs 0.10 EUR."""

import json
import time

from shop import ShopTest

RECORDS = "/v1/customers/acme/records"
AVAILABILITY = "GET /v1/records/availability"


class CustomerRecords(ShopTest):
    def setUp(self):
        super().setUp()
        self.shop.open()
        self.shop.sign_up("acme", "globex")

    def use(self, name, quantity, customer="acme", **properties):
        row = {"id": name, "account": customer, "service": "api", "usage_type": "calls", "start": "2026-09-05"}
        line = json.dumps(row | {"quantity": str(quantity), "properties": properties})
        self.shop.run(f"usage push -f {self.shop.write('usage.jsonl', line)}")

    def link(self, *allow, customer="acme"):
        return self.shop.request(f"POST /v1/customers/{customer}/sessions", {"allow": allow})["path"].split("#")[1]

    def assert_no_internals(self, reply):
        for word in ("vault", "parquet", "shard", "node", "cluster", "archive set", "_owner", str(self.shop.folder)):
            self.assertNotIn(word, json.dumps(reply).lower())

    def test_only_a_link_that_allows_records_sees_them_and_only_those_of_its_customer(self):
        self.shop.run("archive set vault")
        self.use("a", 30, user="ann")
        self.use("b", 12, user="bob")
        self.use("g", 5, "globex", user="gus")
        self.shop.run("cycles close --all --cycle 2026-09")

        stored = self.shop.request("POST /v1/customers/acme/links", {})["path"].split("#")[1]
        for link in (stored, self.link(), self.link("credits", "plans", "cancel", "offers", "address")):
            status, problem = self.shop.call(f"GET {RECORDS}", link)
            self.assertEqual(status, 403, problem)
            self.assertIn("a link that allows `records`", problem["detail"])
            self.assertFalse(self.shop.request(AVAILABILITY, token=link)["available"])

        link = self.link("records")
        self.assertTrue(self.shop.request(AVAILABILITY, token=link)["available"])
        reply = self.shop.request(f"GET {RECORDS}?bill=acme-0001&line=1", token=link)
        self.assertEqual([record["properties"] for record in reply["records"]], [{"user": "ann"}, {"user": "bob"}])
        self.assertEqual(reply["summary"], ["2 records add up to 42, as on the bill; line 1 charges 42 of them"])
        self.assertEqual((reply["bytes_read"], reply["bytes_stored"]), (0, 0))

        for path in ("/v1/customers/globex/records", f"{RECORDS}?bill=globex-0001"):
            self.assertEqual(self.shop.call(f"GET {path}", link)[0], 404, path)
        for query in ("id=g", "account=globex", "where=customer%3Dglobex", "where=user%3Dgus"):
            self.assertEqual(self.shop.request(f"GET {RECORDS}?cycle=2026-09&{query}", token=link)["records"], [])
        status, problem = self.shop.call(f"GET {RECORDS}?where=user", link)
        self.assertEqual(status, 400)
        self.assertIn("write it like user=ann", problem["detail"])

        self.shop.request("DELETE /v1/customers/acme/links")
        self.assertEqual(self.shop.call(f"GET {RECORDS}", link)[0], 401)

    def test_only_the_operator_learns_why_records_are_missing(self):
        link = self.link("records")
        self.assertIn("archive set", self.shop.request(AVAILABILITY)["reason"])
        status, problem = self.shop.call(f"GET {RECORDS}", link)
        self.assertEqual(status, 404)
        availability = self.shop.request(AVAILABILITY, token=link)
        self.assertFalse(availability["available"])
        self.assert_no_internals([problem, availability])

        self.use("early", 7)
        self.shop.run("archive set vault")
        self.use("a", 30)
        reply = self.shop.request(f"GET {RECORDS}", token=link)
        self.assertIn("a difference of 7", reply["summary"][0])
        self.assertEqual(reply["warnings"], ["some of this usage was counted while individual records were not kept"])

        vault = self.shop.folder / "vault"
        for path in (next(vault.glob("*/*.parquet")), vault / "_owner"):
            path.write_text("damaged by a faulty disk")
            self.assertIn("vault", self.shop.call(f"GET {RECORDS}", self.shop.token)[1]["detail"])
            status, problem = self.shop.call(f"GET {RECORDS}", link)
            self.assertIn("cannot be read", problem["detail"])
            self.assert_no_internals(problem)

    def test_the_links_of_one_customer_share_a_limit_that_spares_others(self):
        self.shop.run("archive set vault")
        began, answered = time.monotonic(), 0
        # Each query uses a new link, as a page that is reloaded does.
        while (answer := self.shop.call(f"GET {RECORDS}", self.link("records")))[0] == 200 and answered < 200:
            answered += 1
        self.assertEqual(answer[0], 429, answer)
        self.assertIn("120 queries of records per hour", answer[1]["detail"])
        regained = (time.monotonic() - began) / 30
        self.assertTrue(120 <= answered <= 121 + regained, answered)

        self.shop.request("GET /v1/customers/acme/bills", token=self.link("records"))
        self.shop.request("GET /v1/customers/globex/records", token=self.link("records", customer="globex"))
        self.shop.request(f"GET {RECORDS}")
