"""Ids that read as the same number are different values of a `unique` meter, however they arrive."""

import json

from clusters import ClusterTest

IDS = ["7", "007", "7.0", "50", "5e000001", "5E1", "0", "-0", "1.1", "1.10", "usr_7"]
DOCUMENTS = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2026-11
meters:
  - { id: users, service: app, usage_type: users, aggregation: unique, of: quantity }
  - { id: hours, service: app, usage_type: hours }
skus: [{ id: users, match: { usage_type: users }, unit: users, rate: "100" },
       { id: hours, match: { usage_type: hours }, unit: hours, rate: "1" }]
---
{ kind: Hierarchy, customer: acme, catalogue: shop, cycles: { first: 2026-11, close: manual } }
"""
START = "2026-11-05T00:00:00Z"
USAGE = [("users", user) for user in IDS] + [("hours", "007"), ("hours", "0.50")]


def rows(prefix):
    common = {"account": "acme", "service": "app", "start": START}
    return [
        common | {"id": f"{prefix}{n}", "usage_type": kind, "quantity": text} for n, (kind, text) in enumerate(USAGE)
    ]


class UniqueIds(ClusterTest):
    def table(self, prefix):
        lines = [rows(prefix)[0].keys(), *(row.values() for row in rows(prefix))]
        return self.write(f"{prefix}.csv", "".join(",".join(line) + "\n" for line in lines))

    def test_every_way_in_counts_the_same_values(self):
        node = self.cluster("a")
        self.apply(node, DOCUMENTS)
        token = node.json("token create sender --role producer")["text"]

        def post(path, body):
            status, reply = node.call(f"POST /v1/{path}", token, body)
            self.assertEqual(status, 200, reply)
            return reply

        def send_events():
            for row in rows("event"):
                event = {"specversion": "1.0", "id": row["id"], "source": "s", "subject": "acme", "time": START}
                post("events", event | {"type": row["usage_type"], "data": {"quantity": row["quantity"]}})

        def send_numbered():
            epoch = post("producers/numbered/epochs", {})["epoch"]
            post("usage", {"producer": "numbered", "epoch": int(epoch), "sequence": 1, "rows": rows("n")})

        lines = self.write("usage.jsonl", "".join(json.dumps(row) + "\n" for row in rows("lines")))
        ways = [
            lambda: node.run(f"usage push -f {self.table('table')}"),
            lambda: node.run(f"usage push -f {self.table('line')} --by-line"),
            lambda: node.run(f"usage push -f {lines}"),
            lambda: post("usage", {"producer": "rows", "rows": rows("row")}),
            send_numbered,
            send_events,
        ]
        # Each way adds 7.5 hours, and only the first adds users.
        for count, send in enumerate(ways, 1):
            send()
            bill = node.json("bills estimate --customer acme --cycle 2026-11")["bills"][0]
            self.assertEqual(float(bill["payable"]), 100 * len(IDS) + 7.5 * count, count)

        simulated = self.offline.json(f"simulate -f document.yaml --usage {lines} --cycle 2026-11")
        self.assertEqual(simulated["bills"][0]["payable"], "1107.50")

    def test_a_table_counts_signs_and_separators_as_written(self):
        node, ids = self.cluster("a"), ["7", "+7", "+4915112345678", "4915112345678", "1'234", "1234", ".5", "0.5"]
        self.apply(node, DOCUMENTS)
        usage = [("users", user) for user in ids] + [("hours", "+7"), ("hours", "1'234")]
        table = "id,account,service,usage_type,quantity,start\n"
        table += "".join(f"t{n},acme,app,{kind},{text},{START}\n" for n, (kind, text) in enumerate(usage))
        common = {"account": "acme", "service": "app", "usage_type": "users", "start": START}
        lines = "".join(json.dumps(common | {"id": f"j{user}", "quantity": user}) + "\n" for user in ids)

        # Eight users cost 800, and the hours 7 + 1,234. The same users in JSON add nothing.
        for path in [self.write("usage.csv", table), self.write("usage.jsonl", lines)]:
            node.run(f"usage push -f {path}")
            bill = node.json("bills estimate --customer acme --cycle 2026-11")["bills"][0]
            self.assertEqual(bill["payable"], "2041.00")
        simulated = self.offline.json("simulate -f document.yaml --usage usage.csv --cycle 2026-11")
        self.assertEqual(simulated["bills"][0]["payable"], "2041.00")

    def test_a_correction_cancels_only_its_own_id(self):
        node = self.cluster("a")
        self.apply(node, DOCUMENTS)
        text = "id,account,service,usage_type,quantity,start,corrects\n"
        for name, user, corrects in [
            ("a", "007", ""),
            ("b", "7", ""),
            ("c", "07", ""),
            ("d", "007", "a"),
            ("e", "-07", "c"),
        ]:
            text += f"{name},acme,app,users,{user},{START},{corrects}\n"
        node.run(f"usage push -f {self.write('usage.csv', text)}")
        self.assertEqual(node.json("bills estimate --customer acme --cycle 2026-11")["bills"][0]["payable"], "100.00")
