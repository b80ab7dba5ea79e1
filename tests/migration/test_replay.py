"""A customer moves to another cluster in the middle of its contract year."""

from decimal import Decimal

from clusters import ClusterTest, payables

PRICES = """
kind: Catalogue
name: cloud
currency: USD
effective: {effective}
waves: {{ {waves} }}
meters:
  - {{ id: units, service: api, usage_type: units }}
  - {{ id: disk, service: disk, usage_type: gb, aggregation: time_weighted, level: {{ carry: true }} }}
skus:
  - {{ id: units, match: {{ service: api }}, unit: units, price: units }}
  - {{ id: disk, match: {{ service: disk }}, unit: GB-months, rate: "{rate}" }}
prices:
  - id: units
    model: graduated
    pool: {{ period: contract_year }}
    tiers: [{{ up_to: "1000", rate: "0.10" }}, {{ rate: "0.05" }}]
"""
HIERARCHY = """
kind: Hierarchy
customer: acme
catalogue: cloud
wave: leaving
payers: [acme, acme-eu]
accounts: [{{ id: web }}, {{ id: lab, {lab} }}]
cycles: {{ first: 2026-05, close: manual }}
"""
CONTRACT = """
kind: Contract
customer: acme
effective: 2026-05
clauses: [{ id: gift, mechanism: credit, amount: "100", scope: { service: api } }]
"""


def prices(effective, waves, rate="3"):
    return PRICES.format(effective=effective, waves=waves, rate=rate)


class Replay(ClusterTest):
    def push(self, cluster, *rows):
        lines = [f"{at}-{row[-10:]},{row}" for at, row in enumerate(rows)]
        self.write("usage.csv", "\n".join(["id,account,service,usage_type,quantity,start", *lines, ""]))
        cluster.run("usage push -f usage.csv")

    def setUp(self):
        """May has no usage. In June, 800 units use 80 of the credit, and the disk grows to 10 GB."""
        super().setUp()
        self.source, self.target = self.cluster("source"), self.cluster("target")
        self.apply(self.source, prices("2026-05", "leaving: live"))
        self.apply(self.source, HIERARCHY.format(lab="payer: acme") + "---" + CONTRACT)
        self.source.run("customers update acme --name 'Acme Inc'")
        self.source.run("cycles close --customer acme --cycle 2026-05")
        self.push(self.source, "web,api,units,800,2026-06-10", "lab,disk,gb,10,2026-06-21")
        self.source.run("cycles close --customer acme --cycle 2026-06")
        self.source.run("accounts export --customer acme --out acme")

    def test_the_next_bill_is_the_sources_and_only_one_cluster_issues_it(self):
        source, target = self.source, self.target
        self.apply(target, prices("2026-05", "arrivals: shadow"))
        first = target.json("accounts replay acme --wave arrivals")
        self.assertEqual((first["replayed"], first["is_live"]), (["2026-05", "2026-06"], False))

        self.apply(source, HIERARCHY.format(lab="payer: acme-eu, since: 2026-07"))
        self.push(source, "web,api,units,100,2026-07-10")
        self.push(target, "web,api,units,7,2026-07-10")
        source.run("cycles close --customer acme --cycle 2026-07")
        self.apply(target, prices("2026-08", "arrivals: live"))
        source.run("accounts export --customer acme --out acme")
        self.assertIn("live in both clusters", target.attempt("accounts replay acme --wave arrivals").stderr)
        self.apply(source, prices("2026-08", "leaving: shadow"))

        for cluster in [source, target]:
            self.push(cluster, "web,api,units,300,2026-08-10")
            cluster.run("cycles close --customer acme --cycle 2026-08")
        # 100 units at 0.10 and 200 at 0.05, less the last 10 of the credit; 10 GB for the month at 3.
        expected = {"acme-0003": Decimal(10), "acme-eu-0002": Decimal(30)}
        self.assertEqual(payables(target, "acme", "2026-08"), expected)
        self.assertEqual(payables(source, "acme", "2026-08"), expected)
        for cluster, status in [(source, "shadow"), (target, "issued")]:
            bills = cluster.json("bills show --customer acme --cycle 2026-08")["bills"]
            self.assertEqual({bill["status"] for bill in bills}, {status})
        self.assertEqual(target.json("customers show acme")["profile"]["name"], "Acme Inc")

        source.run("accounts export --customer acme --out acme")
        self.assertEqual(target.json("accounts replay acme --wave arrivals")["replayed"], [])

    def test_a_correction_that_drew_on_the_credit_late_is_no_difference(self):
        self.push(self.source, "web,api,units,400,2026-07-10")
        self.source.run("cycles close --customer acme --cycle 2026-07")
        self.push(self.source, "web,api,units,100,2026-06-11")
        self.source.run("cycles close --customer acme --cycle 2026-08")
        for month in ["2026-06", "2026-07"]:
            self.source.run(f"bills issue --customer acme --cycle {month}")
        self.source.run("accounts export --customer acme --out acme")
        self.apply(self.target, prices("2026-05", "arrivals: shadow"))
        self.assertEqual(self.target.json("accounts replay acme --wave arrivals", (0, 2))["differences"], [])

    def test_nothing_is_replayed_that_would_give_other_bills(self):
        target, line = self.target, "accounts replay acme --wave arrivals"
        self.assert_rejected(self.source, line, "exported from")
        self.assert_rejected(target, line, "no version of catalogue 'cloud' for 2026-05")
        self.apply(target, prices("2026-05", "arrivals: shadow", rate="6"))
        self.assert_rejected(target, line, "prices 2026-06 differently.*is 19.9+8 here and 9.9+ at the source")
        self.apply(target, prices("2026-05", "arrivals: shadow"))
        self.apply(target, prices("2026-06", "arrivals: live"))
        self.assert_rejected(target, line, "the source has billed 2026-06")

        self.apply(target, prices("2026-06", "arrivals: shadow"))
        june = self.folder / "acme/cycles/2026-06.json"
        june.write_text(june.read_text().replace('"amount": "100"', '"amount": "10"'))
        self.assert_rejected(target, line, "2026-06.json does not verify")
        self.assertEqual(target.json("accounts list")["customers"], [])
