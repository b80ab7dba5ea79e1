"""Shadow months leave the same state as live ones, and a cut-over survives the loss of leaders."""

import random
from decimal import Decimal

from clusters import BINARY, ClusterTest
from many_waves import migrate

MONTHS = ["2026-06", "2026-07", "2026-08", "2026-09"]
PRICES = """
kind: Catalogue
name: cloud
currency: USD
effective: {month}
waves: {{ {waves} }}
meters: [{{ id: units, service: api, usage_type: units }}, {{ id: gb, service: disk, usage_type: units }}]
skus:
  - {{ id: units, match: {{ service: api }}, unit: units, price: units }}
  - {{ id: gb, match: {{ service: disk }}, unit: GB, rate: "0.03" }}
prices:
  - {{ id: units, model: graduated, pool: {{ period: contract_year }}, tiers: [{{ up_to: 1000, rate: 0.1 }}, {{ rate: 0.05 }}] }}
fees: [{{ id: support, amount: "90", period: quarter, in: advance }}]
"""
CLAUSES = [
    "mechanism: credit, amount: {amount}",
    "mechanism: credit, stage: after, scope: {{ service: disk }}, amount: {amount}",
    "mechanism: prepayment, amount: {amount}, percent: {percent}",
    "mechanism: prepayment, amount: {amount}, purchase: true",
    "mechanism: percent, kind: cross_service, percent: {percent}",
    "mechanism: minimum, amount: {amount}",
    "mechanism: commitment, starts: 2025-09, years: [{amount}0, 10]",
    "mechanism: volume, period: contract_year, bands: [{{ up_to: {amount}, percent: 0 }}, {{ percent: {percent} }}]",
    "mechanism: tax, rates: [{{ name: VAT, percent: {percent} }}]",
]


def prices(live_waves):
    waves = ", ".join(f"after-{at}: {'live' if at <= live_waves else 'shadow'}" for at in range(len(MONTHS)))
    return PRICES.format(month=MONTHS[live_waves], waves=waves)


def random_terms(draw):
    chosen = draw.sample(CLAUSES, draw.randint(1, 4))
    clauses = [own.format(amount=draw.randint(20, 300), percent=draw.randint(1, 25)) for own in chosen]
    fee = f"{{ id: main, fee: support, from: 2026-0{draw.randint(5, 8)}-{draw.randint(10, 28)} }}"
    listed = ", ".join(f"{{ id: clause-{at}, {own} }}" for at, own in enumerate(clauses))
    return f"clauses: [{listed}], subscriptions: [{fee if draw.random() < 0.5 else ''}]"


def total(cluster, customer, month):
    bills = cluster.json(f"bills list --customer {customer}")["bills"]
    return sum(Decimal(bill["payable"]) for bill in bills if bill["cycle"] == month)


class Waves(ClusterTest):
    def test_random_contracts_give_the_same_live_amounts_after_shadow_months_and_after_a_move(self):
        draw, cluster, target = random.Random(1), self.cluster("one"), self.cluster("two")
        twins = [(f"live-{at}", f"shadow-{at}", 1 + at % 3) for at in range(12)]
        documents = [prices(0)]
        for live, shadow, months in twins:
            terms = random_terms(draw)
            for name, wave in [(live, 0), (shadow, months)]:
                cycles = f"cycles: {{ first: {MONTHS[0]}, close: manual }}"
                documents.append(
                    f"{{ kind: Hierarchy, customer: {name}, catalogue: cloud, wave: after-{wave}, {cycles} }}"
                )
                documents.append(f"{{ kind: Contract, customer: {name}, effective: {MONTHS[0]}, {terms} }}")
        self.apply(cluster, "\n---\n".join(documents))

        for at, month in enumerate(MONTHS):
            self.apply(cluster, prices(at))
            rows = ["id,account,service,usage_type,quantity,start"]
            for *names, _ in twins:
                for service, quantity in [("api", draw.randint(1, 900)), ("disk", draw.randint(1, 2000))]:
                    rows += [f"{name}-{service}-{month},{name},{service},units,{quantity},{month}-15" for name in names]
            cluster.run(f"usage push -f {self.write('usage.csv', chr(10).join(rows))}")
            cluster.run(f"cycles close --all --cycle {month}")
            for live, shadow, _ in [own for own in twins if at >= own[2]]:
                self.assertEqual(total(cluster, shadow, month), total(cluster, live, month), f"{shadow} {month}")

        self.apply(target, prices(0))
        for live, _, _ in twins:
            cluster.run(f"accounts export --customer {live} --out {live}")
            self.assertEqual(target.json(f"accounts replay {live} --wave after-1", (0, 2))["differences"], [], live)

    def test_estimates_and_the_cut_over_name_the_cycles_in_shadow(self):
        cluster, names = self.cluster("one"), ["billed", "unbilled"]
        self.apply(cluster, prices(0))
        customers = self.write("customers.csv", "customer,wave\nbilled,after-1\nunbilled,after-1\n")
        cluster.run(f"customers import {customers} --since 2026-07-01 --close manual")
        rows = "".join(f"{name},{name},api,units,10,2026-07-05\n" for name in names)
        header = "id,account,service,usage_type,quantity,start\n"
        cluster.run(f"usage push -f {self.write('usage.csv', header + rows)}")
        cluster.run("bills issue --customer billed --cycle 2026-07")
        cluster.run(f"usage push -f {self.write('usage.csv', header + 'more,billed,api,units,10,2026-07-06')}")

        def in_shadow():
            lines = {name: f"bills estimate --customer {name} --cycle 2026-07" for name in names}
            return [name for name, line in lines.items() if cluster.json(line)["bills"][0].get("shadow")]

        self.assertEqual(in_shadow(), names)
        (warning,) = cluster.json(f"apply -f {self.write('live.yaml', prices(1))}")["warnings"]
        self.assertIn("stays in shadow after the cut-over: billed (2026-07);", warning)
        self.assertEqual(in_shadow(), ["billed"])
        self.assertIn("is in shadow", cluster.run("bills estimate --customer billed --cycle 2026-07"))

    def test_a_close_counts_shadow_bills_apart(self):
        cluster, waves = self.cluster("one"), {"live": "after-0", "shadow": "after-3", "other": "after-3"}
        documents, names = [prices(0)], [f"{form}-{name}" for form in ["plain", "own"] for name in waves]
        for name, wave in waves.items():
            fields = f"catalogue: cloud, wave: {wave}, cycles: {{ first: {MONTHS[0]}, close: manual }}"
            documents.append(f"{{ kind: Hierarchy, customer: own-{name}, accounts: [{{ id: {name} }}], {fields} }}")
        self.apply(cluster, "\n---\n".join(documents))
        table = "customer,wave\n" + "".join(f"plain-{name},{wave}\n" for name, wave in waves.items())
        cluster.run(f"customers import {self.write('customers.csv', table)} --since {MONTHS[0]}-01 --close manual")
        rows = [f"{name}-{month},{name},api,units,10,{month}-05\n" for name in names for month in MONTHS]
        header = "id,account,service,usage_type,quantity,start\n"

        # The first month is counted again after each later close, and so also from the archive.
        for at, month in enumerate(MONTHS):
            cluster.run(f"usage push -f {self.write('usage.csv', header + ''.join(rows[at :: len(MONTHS)]))}")
            for cycle in [month, MONTHS[0]]:
                counts = cluster.json(f"cycles close --all --cycle {cycle}")
                self.assertEqual([counts[name] for name in ["issued", "bills", "shadow_bills"]], [6, 2, 4], cycle)
        text = cluster.run(f"cycles close --all --cycle {MONTHS[0]}")
        self.assertIn("6 of 6 customers closed, 2 bills issued, 4 shadow bills", text)

    def test_three_waves_go_through_cut_over_and_rollback_while_leaders_are_killed(self):
        self.assertEqual(migrate(BINARY, 300), 3 * 300 + 1)
