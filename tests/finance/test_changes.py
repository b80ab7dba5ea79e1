"""Simultaneous changes, conditional requests, rejected jobs and previews."""

import http.client
import itertools
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from price_list import PriceListTest, catalogue, customer, plan, tax


class ChangesTest(PriceListTest):
    def send(self, request, body=None, **headers):
        """Returns the status and the ETag."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        headers |= {"authorization": f"Bearer {self.shop.token}", "content-type": "application/json"}
        with closing(http.client.HTTPConnection(self.shop.address, timeout=60)) as connection:
            connection.request(*request.split(" "), body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.headers["etag"]

    def at_once(self, *calls):
        with ThreadPoolExecutor(len(calls)) as pool:
            return list(pool.map(lambda call: call(), calls))

    def test_a_price_a_tax_and_a_plan_give_the_same_bill_in_any_order_and_at_once(self):
        for number, order in enumerate([*itertools.permutations(range(3)), None, None]):
            name = f"shop{number}"
            self.apply(catalogue(name=name))
            changes = [
                catalogue("2026-08", "2", name=name),
                tax("2026-09", "25", catalogue=name),
                plan("team", "2026-07-01", "40", catalogue=name),
            ]
            for index in order or ():
                self.apply(changes[index])
            if not order:
                self.at_once(*[lambda change=change: self.apply(change) for change in changes])
            self.shop.run(f"customers create {name} --catalogue {name} --plan team --since 2026-08-01 --close manual")
            self.use(name, "2026-08-10", "2026-09-10")
            # 40 + 100 x 2, with 25% of tax from September.
            self.assertEqual(
                [self.estimate(name, cycle) for cycle in ("2026-08", "2026-09")], ["240.00", "300.00"], order
            )

    def test_repeated_estimates_follow_every_input_of_the_cached_terms_and_bills(self):
        def check(name, cycle, expected):
            self.assertEqual([self.estimate(name, cycle) for _ in range(3)], [expected] * 3)

        rates = [{"name": "VAT", "percent": "19", "countries": ["DE"]}, {"name": "VAT", "percent": "10"}]
        self.apply(customer("acme", "2026-09"), customer("birch", "2026-09"), tax("2026-09", "", rates=rates))
        self.use("acme", "2026-09-10", "2026-10-01")
        self.use("birch", "2026-09-10")
        check("acme", "2026-09", "330.00")  # 100 x 3, and 10%
        self.shop.request("PATCH /v1/customers/acme/profile", {"country": "DE"})
        check("acme", "2026-09", "357.00")  # 19%
        check("birch", "2026-09", "330.00")
        check("acme", "2026-10", "357.00")
        self.apply(tax("2026-10", "20"))
        check("acme", "2026-10", "360.00")
        check("acme", "2026-09", "357.00")
        self.close("acme", "2026-09")
        self.shop.request("POST /v1/customers/acme/credits", {"id": "welcome", "amount": 100})
        check("acme", "2026-10", "240.00")  # (300 - 100) x 1.2
        for day in ("2026-10-02", "2026-10-03"):
            self.shop.run("bills issue --customer acme --cycle 2026-10")
            self.use("acme", day)
            check("acme", "2026-10", "360.00")  # only the usage since the interim bill

    def test_changes_of_one_customer_are_merged_and_an_account_gets_one_owner(self):
        self.apply(customer("acme"), customer("birch"))
        for days in range(1, 6):
            requests = [
                ("POST /v1/customers/acme/accounts", {"id": f"shared{days}"}),
                ("POST /v1/customers/birch/accounts", {"id": f"shared{days}"}),
                ("POST /v1/customers/acme/accounts", {"id": f"lab{days}"}),
                ("PUT /v1/customers/acme", {"cycles": {"grace": f"{days}h"}}),
            ]
            statuses = self.at_once(*[lambda request=request: self.send(*request)[0] for request in requests])
            self.assertEqual([sorted(statuses[:2]), statuses[2:]], [[201, 422], [201, 200]])
            trees = [
                self.shop.request(f"GET /v1/customers/{name}/documents")["hierarchy"] for name in ("acme", "birch")
            ]
            self.assertEqual(trees[0]["cycles"]["grace"], f"{days}h")
            self.assertEqual(sum(len(tree.get("accounts", [])) for tree in trees), 2 * days)

    def test_only_one_of_two_changes_with_the_same_etag_is_applied(self):
        self.apply(customer("acme"))
        price = {"sku": "calls", "from": "2026-10-10"}
        for read, write, bodies in [
            ("catalogues/shop", "PUT /v1/catalogues/shop", [catalogue(calls="4"), catalogue(calls="5")]),
            ("catalogues/shop", "POST /v1/documents", [tax("2026-10", "7"), tax("2026-10", "8")]),
            ("catalogues/shop", "POST /v1/catalogues/shop/price-changes", [price | {"rate": 1}, price | {"rate": 2}]),
            ("customers/acme", "PUT /v1/customers/acme", [{"accounts": [{"id": name}]} for name in "ab"]),
            (
                "customers/acme/documents",
                "PUT /v1/customers/acme/contract",
                [{"effective": "2026-10", "until": until} for until in ("2027-01", "2027-02")],
            ),
            ("customers/acme/profile", "PATCH /v1/customers/acme/profile", [{"name": "One"}, {"name": "Two"}]),
        ]:
            etag = self.send(f"GET /v1/{read}")[1]

            def change(index, write=write, bodies=bodies, etag=etag):
                return self.send(write, bodies[index], if_match=etag, idempotency_key=f"{etag}{index}")[0]

            statuses = self.at_once(lambda: change(0), lambda: change(1))
            self.assertEqual(sorted(statuses), [200, 412], write)
            self.assertNotEqual(self.send(f"GET /v1/{read}")[1], etag)
            if "profile" not in write:
                self.assertEqual([change(0), change(1)], statuses, "a retry gets the first result")
        self.assertEqual(self.send("PUT /v1/customers/new", {"catalogue": "shop"}, if_match="*")[0], 412)
        self.assertEqual(self.send("PUT /v1/customers/acme", {"catalogue": "shop"}, if_match="*")[0], 200)
        self.assertEqual(self.send("DELETE /v1/customers/acme", if_match="*")[0], 400)

    def test_previews_reject_what_apply_rejects_and_nothing_is_left_behind(self):
        self.apply(customer("acme", accounts=[{"id": "lab"}]), customer("birch"))
        self.use("lab", "2026-07-05", "2026-08-20")
        self.close("acme", "2026-07")
        contract = {"kind": "Contract", "customer": "acme", "effective": "2026-08"}
        clause = {"id": "cheap", "mechanism": "private_rate", "scope": {"sku": "nothing"}, "rate": "1"}
        valid = [plan("team", "2026-10-01", "5"), customer("newcomer")]
        for wrong, message in [
            (catalogue(calls="9"), "already closed"),
            (contract | {"effective": "2026-07"}, "the earliest possible cycle is 2026-08"),
            (contract | {"clauses": [clause]}, "no SKU"),
            (customer("acme", accounts=[]), "'lab'"),
            (customer("cedar", wave="first"), "wave"),
            (customer("cedar", accounts=[{"id": "lab"}]), "'lab'"),
        ]:
            for verb in ("diff", "validate --cluster", "apply"):
                code, output = self.attempt(verb, *valid, wrong)
                self.assertEqual((code, message in output), (1, True), (verb, output))
            self.assertEqual(self.send("POST /v1/documents/check", wrong), self.send("POST /v1/documents", wrong))
        self.assertEqual([self.attempt(verb, *valid)[0] for verb in ("diff", "validate --cluster")], [2, 0])
        self.assertEqual((self.versions(), self.send("GET /v1/customers/newcomer")[0]), (1, 404))

        for arguments, code in [
            ("birch --at 2026-08-01", 1),
            ("nobody --at 2026-09-01", 1),
            ("birch --at 2026-09-01", 2),
        ]:
            self.shop.run(f"accounts move lab --to {arguments} --plan", (code,))
            self.shop.run(f"accounts move lab --to {arguments} --apply", (code % 2,))

    def test_a_dry_run_of_usage_rejects_the_same_rows_as_a_push(self):
        self.apply(customer("acme", "2026-09"))
        rows = [(1, "2026-08-31"), (1, "2026-09-01"), (-1, "2026-09-02"), (1, "2028-01-01")]
        text = "".join(f"{day},acme,api,calls,{quantity},{day}\n" for quantity, day in rows)
        push = "usage push -f " + self.shop.write("usage.csv", "id,account,service,usage_type,quantity,start\n" + text)
        for line in (f"{push} --dry-run", push):
            reasons = sorted(problem["reason"] for problem in self.shop.json(line, (1,))["problems"])
            self.assertEqual(reasons, ["NEGATIVE_QUANTITY", "TOO_EARLY", "TOO_FAR_AHEAD"], line)
        self.assertEqual(self.estimate("acme", "2026-09"), "3.00")
