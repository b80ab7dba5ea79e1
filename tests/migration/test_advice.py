"""A message never tells the user to pass an option that the command rejects."""

import functools
import re

from clusters import ClusterTest
from harness import ROOT

OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*")
QUOTED_COMMAND = re.compile(r"(?:'|reckoner )((?:[a-z][a-z-]* )+)(--[^'\"\n;`|\\]*)")
CATALOGUE = """\
kind: Catalogue
name: shop
currency: USD
effective: 2026-11
meters: [{ id: hours, service: app, usage_type: hours }]
skus: [{ id: hours, match: { service: app }, unit: hours, rate: "1" }]
---
{ kind: Hierarchy, customer: acme, catalogue: shop, cycles: { first: 2026-11, close: manual } }
"""
USAGE = "id,account,service,usage_type,quantity,start\na,acme,app,hours,NUMBER,TIME\n"
BILL = "account,service,usage_type,currency,quantity,amount,start\nacme,app,hours,USD,NUMBER,1,TIME\n"
CUSTOMERS = "customer,seats,since\nbirch,NUMBER,TIME\n"

# Each command that reads the table `bad.csv`, with a table in which NUMBER and TIME stand for a number and a time.
READERS = [
    ("usage push", "-f bad.csv", USAGE),
    ("simulate", "-f document.yaml --usage bad.csv --cycle 2026-11", USAGE),
    ("compare", "--theirs bad.csv -f document.yaml --cycle 2026-11", BILL),
    ("catalogue import", "--from cur -f bad.csv --name old --effective 2026-11", BILL),
    ("catalogue import-tax", "shop -f bad.csv --effective 2026-12 --out t.yaml", "state,zip,rate\nTX,75001,NUMBER\n"),
    ("accounts import", "bad.csv --catalogue shop", CUSTOMERS),
    ("payers import", "-f bad.csv", "customer,name,amount,due\nacme,old,NUMBER,TIME\n"),
    ("books journal", "2026-11 --currency USD --rates bad.csv", "day,currency,rate\nTIME,EUR,NUMBER\n"),
]
# These commands read a table too, but only the listed options apply to it.
FIXED_READERS = [
    ("apply -f document.yaml partition.yaml", CUSTOMERS, set()),
    ("diff -f document.yaml partition.yaml", CUSTOMERS, set()),
    ("compare --theirs good.csv --usage bad.csv -f document.yaml --cycle 2026-11", USAGE, {"--encoding"}),
]


def filled(table, number="1", time="2026-11-05"):
    return table.replace("NUMBER", number).replace("TIME", time)


def faulty(table):
    yield from (filled(table, number=number).encode() for number in ['"1,200"', '"1,5"'])
    yield from (filled(table, time=time).encode() for time in ["2026-11-05 10:00:00", "11/05/2026", "5.11.26"])
    yield b"first,second\n1,2\n"
    yield b"x" + filled(table).encode()
    yield filled(table, number="\u4e00\u5343\u4e8c\u767e").encode("shift_jis")


class Advice(ClusterTest):
    def setUp(self):
        super().setUp()
        self.help = functools.cache(lambda command: self.offline.attempt(f"{command} --help"))

    def options_of(self, command):
        return set(re.findall(r"(?m)^ +(?:-\w, )?(--[a-z-]+)", self.help(command).stdout))

    def advice(self, node, line, table):
        """The options that a command's messages name, apart from suggested commands."""
        named = set()
        for content in faulty(table):
            (self.folder / "bad.csv").write_bytes(content)
            done = node.attempt(line)
            self.assertNotEqual(done.returncode, 64, done.stderr)
            named |= set(OPTION.findall(re.sub(r"(?m)^next:.*|reckoner [^'\n]*", "", done.stdout + done.stderr)))
        return named

    def test_advice_about_a_table_names_options_of_the_command(self):
        node = self.cluster("a")
        self.apply(node, CATALOGUE)
        for command, arguments, table in READERS:
            with self.subTest(command):
                named = self.advice(node, f"{command} {arguments}", table)
                self.assertTrue(named)
                self.assertEqual(named - self.options_of(command), set())

        self.write("good.csv", filled(BILL))
        self.write("partition.yaml", "{ kind: Partition, name: a, imports: [{ file: bad.csv, catalogue: shop }] }")
        for line, table, options in FIXED_READERS:
            with self.subTest(line):
                self.assertEqual(self.advice(node, line, table), options)

    def test_prices_are_drafted_from_a_mapped_table(self):
        self.write("old.csv", "Kunde;Artikel;Menge;Netto\nacme;hours;1.000;41,60\n")
        columns = "--column account=Kunde --column usage_type=Artikel --column quantity=Menge --column amount=Netto"
        line = f"catalogue import --from cur -f old.csv --name old --effective 2026-11 --out old.yaml {columns}"
        self.assert_rejected(self.offline, line, "--set service=")
        self.offline.run(f"{line} --set service=app --set currency=EUR --decimal-comma")
        self.assertIn("0.0416", (self.folder / "old.yaml").read_text())

    def test_commands_that_the_sources_quote_have_their_options(self):
        checked = 0
        for path in [path for crate in ["client", "node", "shard"] for path in ROOT.glob(f"{crate}/**/src/**/*.rs")]:
            # `convert` quotes commands of the release that it converts from.
            if "test" in path.name or {"db8d293.rs", "convert", "node_modules"} & set(path.parts):
                continue
            text = re.sub(r"\\\n\s*|\n\s*//[/!]", "", path.read_text().split("\nmod tests {")[0])
            for command, rest in QUOTED_COMMAND.findall(text):
                if self.help(command).returncode == 0:
                    checked += 1
                    with self.subTest(path=path.name, command=command):
                        self.assertEqual(set(OPTION.findall(rest)) - self.options_of(command), set())
        self.assertGreater(checked, 20)
