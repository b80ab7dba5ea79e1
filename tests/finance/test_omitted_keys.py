"""A new version keeps what it omits, and new ids get the defaults. Each use is 100 units, and a call costs 3.00."""

from price_list import PriceListTest, catalogue, customer, plan, sku, tax

DISCOUNT = {"id": "deal", "mechanism": "percent", "kind": "cross_service", "percent": "10"}
DISK = {"id": "disk", "service": "api", "usage_type": "disk", "aggregation": "time_weighted"}


def contract(effective, **fields):
    return {"kind": "Contract", "customer": "acme", "effective": effective} | fields


def with_disk(effective, **fields):
    prices = catalogue(effective)
    return prices | {"meters": [*prices["meters"], DISK | fields], "skus": [*prices["skus"], sku("disk", rate="2")]}


class OmittedKeysTest(PriceListTest):
    def setUp(self):
        super().setUp()
        self.apply(customer("acme"))

    def months(self, *months):
        return [self.estimate("acme", f"2026-{month:02}") for month in months]

    def accounts(self):
        hierarchy = self.shop.request("GET /v1/customers/acme/documents")["hierarchy"]
        return [account["id"] for account in hierarchy.get("accounts", [])]

    def test_a_contract_keeps_its_clauses_until_it_states_none(self):
        setup = {"id": "setup", "mechanism": "fee", "amount": "50", "once": True}
        self.apply(contract("2026-07", clauses=[DISCOUNT, setup]))
        renamed = contract("2026-08", bill_to=[{"name": "Acme Ltd"}])
        self.assertIn("keeps `clauses`", self.apply(renamed))
        self.assertEqual(self.attempt("diff", renamed)[0], 0)
        self.apply(contract("2026-09", clauses=[]))
        self.use("acme", "2026-07-05", "2026-08-05", "2026-09-05")
        # 300 less 10%, and the fee only once.
        self.assertEqual(self.months(7, 8, 9), ["320.00", "270.00", "300.00"])

    def test_a_contract_leaves_shared_terms_only_when_it_says_so(self):
        shared = {"kind": "SharedContract", "name": "standard", "catalogue": "shop", "effective": "2026-07"}
        self.apply(shared | {"clauses": [DISCOUNT]}, contract("2026-07", extends="standard"))
        self.apply(shared | {"effective": "2026-08", "features": {"sso": True}})
        self.apply(contract("2026-08", name="Acme"), contract("2026-09", extends=None))
        self.use("acme", "2026-08-05", "2026-09-05")
        self.assertEqual(self.months(8, 9), ["270.00", "300.00"])

    def test_the_year_of_a_clause_survives_an_amendment(self):
        def rates(name, first):
            tiers = [{"up_to": "100", "rate": first}, {"rate": "1"}]
            clause = {"id": name, "mechanism": "private_rate", "scope": {"sku": "calls"}, "tiers": tiers}
            return [clause | {"period": "contract_year"}]

        self.apply(contract("2026-07", clauses=rates("deal", "2")))
        self.use("acme", "2026-07-05", "2026-08-05", "2026-09-05", "2026-10-05")
        self.close("acme", "2026-07")
        # July has used up the first tier, also for a clause with another id.
        for month, name in [(8, "deal"), (9, "successor"), (10, "successor")]:
            version = contract(f"2026-{month:02}", clauses=rates(name, f"1.{month}"))
            self.apply(version)
            self.assertEqual((self.attempt("diff", version)[0], self.months(month)), (0, ["100.00"]))

    def test_a_successor_in_an_amendment_takes_over_the_year(self):
        tiers = [{"up_to": "100", "rate": "2"}, {"rate": "1"}]
        rate = {"mechanism": "private_rate", "scope": {"sku": "calls"}, "tiers": tiers, "period": "contract_year"}
        self.apply(contract("2026-07", clauses=[rate | {"id": "a"}]))
        clauses = [rate | {"id": "a", "until": "2026-09"}, rate | {"id": "b", "effective": "2026-09"}]
        self.apply(contract("2026-08", clauses=clauses))
        self.use("acme", "2026-07-05", "2026-09-05")
        self.close("acme", "2026-07")
        self.assertEqual(self.months(9), ["100.00"])

    def test_a_contract_and_its_amendment_can_be_applied_again(self):
        versions = [contract("2026-07", clauses=[DISCOUNT]), contract("2026-08", name="Acme")]
        self.apply(*versions)
        for cycle in ["2026-07", "2026-08"]:
            self.close("acme", cycle)
            self.apply(*versions)
            self.assertEqual(self.attempt("diff", *versions)[0], 0)
        self.assertIn("EFFECTIVE_TOO_EARLY", self.attempt("apply", contract("2026-07", clauses=[]), versions[1])[1])

    def test_a_renewal_keeps_its_terms_and_must_name_its_subscriptions_and_totals(self):
        licence = {"id": "licence", "mechanism": "fee", "amount": "500", "once": True}
        main = {"id": "main", "plan": "pro", "from": "2026-07-01"}
        self.apply(plan("pro", "2026-07-01", "100"))
        self.apply(contract("2026-07", until="2026-09", clauses=[DISCOUNT, licence], subscriptions=[main]))
        self.assertIn("subscription main ends with", self.attempt("apply", contract("2026-09"))[1])
        renewal = contract("2026-09", subscriptions=[main | {"from": "2026-09-01"}])
        self.assertIn("give the clause a new `id`", self.attempt("apply", renewal | {"clauses": [licence]})[1])
        self.apply(renewal)
        self.use("acme", "2026-09-05")
        # (100 + 300) less 10%, and no second licence.
        self.assertEqual(self.months(9), ["360.00"])

    def test_a_version_without_prices_remembers_those_that_calls_have_set(self):
        self.shop.run("catalogue set-price shop calls --from 2026-08 --rate 1")
        self.apply({key: catalogue("2026-09")[key] for key in ["kind", "name", "currency", "effective"]})
        self.apply(catalogue("2026-10"))
        self.use("acme", "2026-10-05")
        self.assertEqual(self.months(10), ["100.00"])

    def test_an_old_file_keeps_the_prices_that_calls_have_set(self):
        self.shop.run("catalogue set-price shop calls --from 2026-07-16 --rate 2")
        self.shop.run("catalogue set-price shop storage --from 2026-07 --rate 4")
        self.shop.run("catalogue set-price shop calls --from 2026-09 --rate 1")
        # Metering clients of 0.3.0 reject a catalogue with a new field.
        self.assertEqual(set(self.shop.request("GET /v1/catalogues/shop")["document"]) - set(catalogue()), set())
        versions = self.versions()
        self.assertIn("keeps the price of calls from 2026-07-16", self.apply(catalogue()))
        self.assertEqual(self.versions(), versions)
        self.use("acme", "2026-07-05", "2026-07-20", "2026-09-05", "2026-10-05")
        self.use("acme", "2026-07-05", "2026-09-05", usage_type="storage")
        self.assertEqual(self.months(7, 9), ["900.00", "500.00"])

        # The file's own new price of storage also reaches the version that a call made.
        self.apply(catalogue(storage="6"))
        self.assertEqual(self.months(7, 9), ["1100.00", "700.00"])
        self.apply(catalogue("2026-10", storage="6"))
        self.assertEqual(self.months(10), ["100.00"])
        self.apply(catalogue("2026-10", "5"))
        self.assertEqual(self.months(10), ["500.00"])

    def test_a_file_removes_only_the_accounts_that_a_file_has_listed(self):
        listed = customer("acme", accounts=[{"id": "a"}, {"id": "b"}])
        self.apply(listed, customer("other", accounts=[{"id": "moved"}]))
        self.shop.run("accounts add called --customer acme --group lab")
        self.shop.run("accounts move moved --to acme --at 2026-11-01 --apply")
        self.assertEqual(self.attempt("diff", listed)[0], 0)
        self.apply(listed)
        self.apply(customer("acme"))
        self.assertEqual(self.accounts(), ["a", "b", "called", "moved"])
        self.apply(customer("acme", accounts=[{"id": "a"}, {"id": "called"}]))
        self.assertEqual(self.accounts(), ["a", "called", "moved"])
        self.apply(customer("acme", accounts=[]))
        self.assertEqual(self.accounts(), ["moved"])

    def test_a_partial_hierarchy_keeps_the_cycles_and_adds_for_good(self):
        self.apply(customer("acme", accounts=[{"id": "a"}], partial=True, cycles={"first": "2026-07"}))
        self.apply(customer("acme", accounts=[], cycles={"first": "2026-07"}))
        cycles = self.shop.request("GET /v1/customers/acme/documents")["hierarchy"]["cycles"]
        self.assertEqual((cycles["close"], self.accounts()), ("manual", ["a"]))

    def test_tax_rates_keep_an_imported_table(self):
        table = {"states": [{"country": "US", "state": "CA", "percent": "7"}]}
        self.apply(tax("2026-07", "20", postal_rates=table))
        self.shop.run("customers update acme --country US --state CA --postal-code 90001")
        self.assertIn("keeps `postal_rates`", self.apply(tax("2026-08", "25")))
        self.use("acme", "2026-08-05")
        self.assertEqual(self.months(8), ["321.00"])

    def test_a_new_gauge_holds_its_value(self):
        self.apply(with_disk("2026-07"))
        self.use("acme", "2026-07-01", usage_type="disk")
        self.close("acme", "2026-07")
        self.assertEqual(self.months(8), ["200.00"])

    def test_a_known_gauge_keeps_its_meaning(self):
        self.apply(with_disk("2026-07", level={"carry": False}))
        self.assertIn("keeps `carry: false` of meter disk", self.apply(with_disk("2026-08")))
        self.assertIn("carry: false", self.shop.run("catalogue show shop"))
        self.use("acme", "2026-07-01", usage_type="disk")
        self.use("acme", "2026-08-05")
        self.close("acme", "2026-07")
        self.assertEqual(self.months(8), ["300.00"])

    def test_a_plan_keeps_its_terms_and_prorates_its_minimum(self):
        prices = [{"id": "calls", "model": "per_unit", "rate": "1", "minimum": "600"}]
        self.apply(plan("pro", "2026-07-01", "30", prices=prices), plan("pro", "2026-09-01", "60"))
        self.apply(contract("2026-07", subscriptions=[{"id": "main", "plan": "pro", "from": "2026-09-16"}]))
        self.use("acme", "2026-09-20")
        # Half of the fee of 60 and of the minimum of 600.
        self.assertEqual(self.months(9), ["330.00"])

    def test_a_pack_must_say_whether_it_renews(self):
        pack = plan("pack", "2026-07-01", "50", fees=[{"id": "pack", "amount": "50", "period": "once"}])
        code, output = self.attempt("apply", pack | {"allowances": [{"id": "calls", "units": "100"}]})
        self.assertEqual(code, 1)
        self.assertIn("must say whether its units renew", output)
        self.apply(pack | {"allowances": [{"id": "calls", "units": "100", "period": "month"}]})
        versions = self.versions()
        self.apply(pack | {"allowances": [{"id": "calls", "units": "100"}]})
        self.assertEqual(self.versions(), versions)
