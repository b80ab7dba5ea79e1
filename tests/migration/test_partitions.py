"""Two partitions from one folder, and the differences that `diff` and `parity` name."""

from clusters import ClusterTest
from harness import free_address

PRICES = """
kind: Catalogue
name: cloud
currency: USD
effective: {effective}
meters: [{{ id: gpu, service: compute, usage_type: hours }}]
skus: [{{ id: gpu, match: {{ service: compute }}, unit: hours, rate: "{rate}" }}]
"""
PLAN = "{ kind: Plan, name: team, catalogue: cloud, effective: 2026-01-01, fees: [{ id: base, amount: 20, period: month }] }"
PARTITION = """
kind: Partition
name: {name}
shards: 2
tokens: [{{ name: metering, roles: [{role}] }}]
endpoints: [{{ name: erp, url: "http://127.0.0.1:9/{name}?key=hidden", types: ["payment.*", "bill.*"] }}]
imports: [{{ file: customers.csv, catalogue: cloud, contracts: deals.yaml, close: manual }}]
"""


class Partitions(ClusterTest):
    def setUp(self):
        super().setUp()
        self.write("common/2-prices.yaml", PRICES.format(effective="2026-01", rate="3"))
        self.write("common/1-prices.yaml", PRICES.format(effective="2026-06", rate="2.5"))
        self.write("plans/team.yaml", PLAN)

    def waiting_node(self, name, role="producer"):
        self.write(f"{name}/partition.yaml", PARTITION.format(name=name, role=role))
        self.write(f"{name}/customers.csv", f"customer,since,contract\n{name}-acme,2026-09-01,ten\n")
        clause = "{ id: off, mechanism: percent, kind: cross_service, percent: 10 }"
        self.write(f"{name}/deals.yaml", f"{{ kind: Contract, name: ten, clauses: [{clause}] }}")
        node = self.installation()
        address = free_address()
        secret = self.write(f"{name}.secret", node.run("secret"))
        (self.folder / secret).chmod(0o600)
        node.environment |= {"RECKONER_SECRET_FILE": secret, "RECKONER_ENDPOINT": address}
        node.environment["RECKONER_NODE_WEBHOOK_NETWORKS"] = "127.0.0.0/8"
        node.spawn(f"serve --data-dir data-{name} --listen {address} --join {address}", f"{name}.log")
        return node

    def describe(self, node, name):
        return self.write(f"{name}.json", node.run("cluster describe"))

    def test_one_folder_builds_equal_partitions_once(self):
        for name in ["us", "eu"]:
            node, files = self.waiting_node(name), f"-f common plans {name}"
            self.assert_rejected(node, f"apply {files}", "token 'metering' gets a new secret.*--secrets-to")
            self.assertIn("initialized cluster", node.run(f"apply {files} --secrets-to {name}-secrets"))
            secrets = sorted((self.folder / f"{name}-secrets").iterdir())
            self.assertEqual([own.stat().st_mode & 0o777 for own in secrets], [0o600, 0o600])

            before = node.json("catalogue list"), node.json("token list"), node.json("accounts list")
            self.assertEqual(node.run(f"apply {files}"), f"partition {name}: nothing was changed\n")
            self.assertEqual((node.json("catalogue list"), node.json("token list"), node.json("accounts list")), before)
            self.assertEqual([own["customer"] for own in before[2]["customers"]], [f"{name}-acme"])
            node.run(f"diff {files}")

            node.run("env")
            description = (self.folder / self.describe(node, name)).read_text()
            for hidden in ["acme", "hidden", *(own.read_text().strip() for own in secrets)]:
                self.assertNotIn(hidden, description)
        self.offline.run("parity us.json eu.json")
        node.environment["RECKONER_TOKEN"] = secrets[1].read_text().strip()
        self.assertEqual(node.json("token whoami")["tokens"][0]["grant"]["roles"], ["producer"])

    def test_each_difference_is_named(self):
        us, eu = self.waiting_node("us"), self.waiting_node("eu", role="reader")
        us.run("apply -f common plans us --secrets-to us-secrets")
        self.write("rate.yaml", PRICES.format(effective="2026-06", rate="2.6"))
        eu.run("apply -f common rate.yaml eu --secrets-to eu-secrets")
        line = f"parity {self.describe(us, 'us')} {self.describe(eu, 'eu')}"
        self.assertEqual(
            sorted(self.offline.run(line, (2,)).splitlines()),
            [
                "+ tokens[metering].roles: reader",
                "- catalogues[cloud].plans[team]",
                "- tokens[metering].roles: producer",
                "~ catalogues[cloud].skus[gpu].rate: 2.5 -> 2.6",
            ],
        )
        self.write("regional.yaml", "- { path: '*.rate', reason: Power costs more }\n- { path: tokens, reason: Pilot }")
        self.assertEqual(self.offline.run(f"{line} --expect regional.yaml", (2,)), "- catalogues[cloud].plans[team]\n")

        self.write("eu/partition.yaml", PARTITION.format(name="eu", role="producer"))
        self.write("eu/customers.csv", "customer,since\nnew,2026-09-01\n")
        drift = eu.run("diff -f common rate.yaml eu", (2,))
        self.assertIn("+ tokens[metering].roles: producer", drift)
        self.assertIn("customers.csv].customers: 0 -> 1", drift)
        self.assertEqual(len(eu.json("apply -f common rate.yaml eu", (2,))["drift"]), 1)
