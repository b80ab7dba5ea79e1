"""Statements in the forms in which banks write them, and SEPA files checked against the schema."""

import re
from pathlib import Path

import tools
from shop import ShopTest
from statements import ACCOUNT, statement, transfer

MANDATE = "--customer acme --holder Acme --mandate M-1 --signed 2026-09-01"


class BankTest(ShopTest):
    def setUp(self):
        super().setUp()
        self.shop.open()
        self.shop.sign_up("acme", "McKay_GmbH")
        self.shop.bill("2026-09", {"acme": 1200, "McKay_GmbH": 800})

    def load(self, content):
        (self.shop.folder / "statement.xml").write_bytes(content)
        return self.shop.run("bank import statement.xml --new-account", (0, 2))

    def debits(self, name, creditor=""):
        self.shop.run(f"bank file {name} --out {name}.xml {creditor}")
        path = self.shop.folder / f"{name}.xml"
        sepaxml, xmlschema = tools.module("sepaxml"), tools.module("xmlschema")
        xmlschema.validate(str(path), str(Path(sepaxml.__path__[0]) / "schemas/pain.008.001.08.xsd"))
        return path.read_text()

    def test_parts_of_a_statement_in_any_encoding_are_booked_once(self):
        first = [transfer("A", 100, "Zahlung für September, Nr. acme-000", "1, schöne Grüße")]
        second = [transfer("B", 80, "RECHNUNG MCKAY GMBH-0001")]
        self.assertIn("1 new", self.load(statement(first, "ISO-8859-1", OPBD=0, ITBD=100)))
        self.assertIn("1 new", self.load(statement(second, "UTF-16", ITBD=100, CLBD=180)))
        self.assertIn("0 new, 2 known", self.load(statement(first + second, CLBD=180)))
        self.assertIn("1 new", self.load(statement([transfer("C", 20, "Acme-0001")], "windows-1252", CLBD=200)))
        self.assertEqual([self.shop.balance(name) for name in ("acme", "McKay_GmbH")], [0, 0])
        self.assertEqual((self.shop.accounts()["Assets:Bank"], self.shop.tasks()), (200, []))

    def test_a_transfer_may_spell_its_bill_as_our_debits_do(self):
        self.assertIn("1 new", self.load(statement([transfer("A", 80, "McKay-GmbH/0001")], OPBD=0, CLBD=80)))
        self.assertEqual((self.shop.balance("McKay_GmbH"), self.shop.tasks()), (0, []))

    def test_a_refund_by_transfer_leaves_the_bank_once(self):
        paid = [transfer("A", 150, "acme-0001"), transfer("B", 100, "McKay_GmbH-0001")]
        self.load(statement(paid, OPBD=0, CLBD=250))
        self.shop.run("payments pay-back --customer acme --reference a --amount 10 --bank")
        self.shop.run("payments pay-back --customer acme --reference b --amount 20 --by-hand")
        refunds = [transfer("C", -10, "Refund acme-0001"), transfer("D", -20, "Thanks"), transfer("E", -20, "Thanks")]
        self.load(statement(refunds, OPBD=250, CLBD=200))
        unmatched = sorted(task["subject"] for task in self.shop.json("work list", (0, 2))["tasks"])
        self.assertEqual(len(unmatched), 2)

        # McKay's refund was never recorded.
        for entry, customer in 2 * list(zip(unmatched, ["acme", "McKay_GmbH"], strict=True)):
            self.shop.run(f"bank place {entry} --customer {customer}")
        self.assertEqual(
            (self.shop.accounts(), self.shop.tasks()), ({"Assets:Bank": 200, "Income:Sales:Api": -200}, [])
        )

        # Undoing a match takes back the refund that it has recorded, and no other.
        for entry, customer, balance in zip(unmatched, ["acme", "McKay_GmbH"], [0, -20], strict=True):
            self.shop.run(f"bank place {entry} --undo")
            self.assertEqual((self.shop.balance(customer), self.shop.tasks()), (balance, [("unplaced", "")]))
            self.shop.run(f"bank place {entry} --customer {customer}")
        self.assertEqual(self.shop.accounts(), {"Assets:Bank": 200, "Income:Sales:Api": -200})

    def test_a_returned_debit_is_found_by_its_mandate(self):
        self.shop.run(f"instruments add giro --debit DE89370400440532013000 {MANDATE}")
        self.shop.set_clock("2026-10-19T09:00:00")
        self.shop.await_payment("acme", state="planned")
        self.debits("first", f"--creditor Shop --iban {ACCOUNT} --creditor-id DE98ZZZ09999999999")
        details = "<TxDtls><Refs><MndtId>{}</MndtId></Refs><RtrInf><Rsn><Cd>AM04</Cd></Rsn></RtrInf>"
        returns = [transfer(name, -120).replace("<TxDtls>", details.format(name)) for name in ("M-9", "m-1")]
        self.load(statement(returns, OPBD=240, CLBD=0))
        self.shop.await_payment("acme", state="returned")
        self.assertEqual(self.shop.balance("acme"), 120)

    def test_two_payers_are_not_debited_under_one_mandate_id(self):
        add = "instruments add giro --customer McKay_GmbH --debit DE02120300000000202051 --holder McKay --signed 2026-09-01"
        creditor = f"--creditor Shop --iban {ACCOUNT} --creditor-id DE98ZZZ09999999999"
        self.shop.run(f"instruments add giro --debit DE89370400440532013000 {MANDATE}")
        self.shop.run(f"{add} --mandate m-1")
        self.shop.set_clock("2026-10-19T09:00:00")
        for customer in ("acme", "McKay_GmbH"):
            self.shop.await_payment(customer, state="planned")
        self.assertEqual(self.shop.json(f"bank file first --out first.xml {creditor}")["payments"], 0)
        self.assertEqual(self.shop.run("work list", (0, 2)).count("duplicate_mandate_id"), 2)

        self.shop.run("instruments remove giro --customer McKay_GmbH")
        self.shop.run(f"{add} --mandate M-2")
        for customer in ("acme", "McKay_GmbH"):
            self.shop.await_payment(customer, state="planned")
        self.assertEqual(sorted(re.findall("<MndtId>([^<]+)", self.debits("first", creditor))), ["M-1", "M-2"])
        self.assertEqual(self.shop.tasks(), [])

    def test_a_debit_outside_the_eea_carries_the_address(self):
        add = f"instruments add giro --debit CH9300762011623852957 {MANDATE}"
        self.assertIn("address", self.shop.attempt(add).stderr)
        self.shop.run(f"{add} --street 'Bahnhofstrasse 1' --postcode 8001 --town Zürich --country CH")
        self.shop.run("payments pay --customer acme --reference now")
        xml = self.debits("first", f"--creditor Example --iban {ACCOUNT} --creditor-id DE98ZZZ09999999999")
        self.assertRegex(
            xml, "<PstlAdr><StrtNm>Bahnhofstrasse 1</StrtNm><PstCd>8001</PstCd><TwnNm>Zu.?rich</TwnNm><Ctry>CH"
        )

    def test_only_the_first_debit_after_a_change_amends_the_mandate(self):
        files = []
        for month, iban in [(9, "DE89370400440532013000"), (10, "DE02120300000000202051"), (11, None)]:
            if month > 9:
                self.shop.set_clock(f"2026-{month + 1}-07T09:00:00")
                self.shop.bill(f"2026-{month}", {"acme": 100})
            if iban:
                self.shop.attempt("instruments remove giro9 --customer acme")
                self.shop.run(f"instruments add giro{month} --debit {iban} {MANDATE}")
            self.shop.run(f"payments pay --customer acme --reference {month}")
            files.append(self.debits(f"m{month}", f"--creditor Shop --iban {ACCOUNT} --creditor-id DE98ZZZ09999999999"))
            payment = re.search("<EndToEndId>([^<]+)", files[-1])[1]
            self.shop.run(f"payments report {payment} --customer acme --outcome received")
        self.assertEqual(["<AmdmntInd>true" in xml and "SMNDA" in xml for xml in files], [False, True, False])
