"""Email to customers, received by a real SMTP server on loopback."""

import email
import email.policy
import logging
import re
import shlex
import warnings

import tools
from harness import free_address, wait_until
from shop import CATALOGUE, ShopTest

logging.getLogger("mail.log").setLevel(logging.ERROR)


class Inbox:
    def __init__(self):
        self.mails = []
        self.replies = {}
        self.greetings = set()

    async def handle_EHLO(self, server, session, envelope, name, replies):
        session.host_name = name
        return [self.replies[name]] if name in self.replies else replies

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address in self.replies:
            return self.replies[address]
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        self.greetings.add(session.host_name)
        self.mails.append((envelope.rcpt_tos, email.message_from_bytes(envelope.content, policy=email.policy.default)))
        return "250 OK"

    def subjects(self):
        return sorted((recipients[0].split("@")[0], mail["Subject"]) for recipients, mail in self.mails)

    def take(self, customer, subject):
        def found():
            return [own for to, own in self.mails if to == [f"{customer}@example.com"] and subject in own["Subject"]]

        wait_until(f"{customer} has an email about '{subject}'", found)
        return found()[0]


def text_of(mail):
    return mail.get_body().get_content()


def files_of(mail):
    return [(part.get_filename(), part.get_content()[:5]) for part in mail.iter_attachments()]


class MailTest(ShopTest):
    def setUp(self):
        super().setUp()
        warnings.filterwarnings("ignore", "Requiring AUTH")
        self.inbox, self.password, address = Inbox(), b"correct horse", free_address()
        smtp = tools.module("aiosmtpd.smtp")
        server = tools.module("aiosmtpd.controller").Controller(
            self.inbox,
            "127.0.0.1",
            int(address.split(":")[1]),
            authenticator=lambda *call: smtp.AuthResult(success=call[-1] == (b"shop", self.password), handled=False),
            auth_required=True,
            auth_require_tls=False,
            enable_SMTPUTF8=False,
        )
        server.start()
        self.addCleanup(server.stop)
        self.shop.configure(
            smtp_server=f"smtp://{address}",
            smtp_user="shop",
            smtp_password_file=self.shop.write("password", "correct horse\n"),
            mail_from="Example Cloud <billing@example.com>",
            public_url="https://billing.example.com",
        )

    def failures(self):
        return {own["customer"]: own for own in self.shop.json("mail list", (0, 2))["failures"]}

    def test_invoices_receipts_and_reminders_are_sent_once_with_their_pdf(self):
        self.shop.open()
        self.shop.sign_up("acme", "late", "berlin")
        self.shop.run("customers update berlin --language de")
        self.shop.bill("2026-09", {"acme": 1200, "late": 800, "berlin": 500})
        invoice = self.inbox.take("acme", "Invoice acme-0001 from Example Cloud Ltd")
        self.assertEqual(files_of(invoice), [("acme-0001.pdf", b"%PDF-")])
        for expected in ("Hello Acme Ltd,", "120.00 EUR", "due on 2026-10-06", "IBAN IE29"):
            self.assertIn(expected, text_of(invoice))
        self.inbox.take("berlin", "Rechnung berlin-0001")

        token = re.search(r"https://billing.example.com/c/#(\S+)", text_of(invoice))[1]
        paths = ["customers/acme/bills", "customers/late/bills", "receivables"]
        self.assertEqual([self.shop.call(f"GET /v1/{path}", token)[0] for path in paths], [200, 404, 403])
        self.assertEqual(self.shop.call("GET /v1/customers/acme/bills", token[:-4] + "AAAA")[0], 401)
        self.shop.request("DELETE /v1/customers/acme/links")
        wait_until("the link is revoked", lambda: self.shop.call("GET /v1/customers/acme/bills", token)[0] == 401)

        for customer, amount in [("acme", 120), ("berlin", 50), ("late", 30)]:
            self.shop.run(f"payments receive --customer {customer} --reference cash --amount {amount}")
        self.assertEqual(files_of(self.inbox.take("acme", "Receipt")), [("acme-0001.pdf", b"%PDF-")])
        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 20 --reason outage")
        self.assertIn("20.00 EUR", text_of(self.inbox.take("acme", "Credit note acme-0002")))

        self.shop.set_clock("2026-10-11T09:00:00")
        reminder = self.inbox.take("late", "Payment reminder: 50.00 EUR overdue")
        self.assertEqual(files_of(reminder), [("late-0001.pdf", b"%PDF-")])
        # Three invoices, three receipts, a credit note and a reminder.
        self.assertEqual(len(self.inbox.mails), 8, self.inbox.subjects())

    def test_a_debited_invoice_comes_with_its_xrechnung_and_asks_for_no_transfer(self) -> None:
        place = "address: [Ring 1], city: Bonn, postal_code: '53111', country: DE"
        issuer = (
            f"rounding: {{ tax: per_rate }}\nissuer: {{ e_invoice: true, {place}, tax_id: DE123456789, "
            "contact: { name: Billing, phone: '0228 1234', email: a@example.com }, creditor_id: DE98ZZZ09999999999,"
        )
        customer = f"""---
{{ kind: Hierarchy, customer: amt, catalogue: shop, cycles: {{ first: 2026-09, close: manual }} }}
---
kind: Contract
customer: amt
effective: 2026-09
clauses: [{{ id: vat, mechanism: tax, rates: [{{ name: VAT, percent: "19" }}] }}]
bill_to: [{{ name: Amt, {place}, reference: 991-33333TEST-33, e_invoice_profile: xrechnung }}]
"""
        self.shop.open(CATALOGUE.replace("issuer: {", issuer) + customer)
        self.shop.run("customers update amt --email amt@example.com")
        mandate = "--debit DE89370400440532013000 --holder Amt --mandate M-1 --signed 2026-09-01"
        self.shop.run(f"instruments add giro --customer amt {mandate}")
        self.shop.bill("2026-09", {"amt": 1000})

        mail = self.inbox.take("amt", "Invoice amt-0001")
        self.assertNotIn("IBAN IE29", text_of(mail))
        self.assertEqual(files_of(mail), [("amt-0001.pdf", b"%PDF-"), ("amt-0001.xml", b"<?xml")])
        xml = list(mail.iter_attachments())[1].get_content().decode()
        # The debit needs 14 days of notice from 6 October.
        for expected in ("xrechnung_3.0", "PaymentMeansCode>59<", "Collection date: 2026-10-20"):
            self.assertIn(expected, xml)

    def test_a_token_that_may_not_create_links_cannot_redirect_them(self):
        self.shop.open()
        self.shop.sign_up("acme")
        token = self.shop.json("token create signups --role billing --document Hierarchy")["text"]
        for request, body, status in [
            ("POST /v1/customers/acme/links", {}, 403),
            ("PATCH /v1/customers/acme/profile", {"email": "other@example.org"}, 403),
            ("PUT /v1/mail/failures/evt_1_1_1", {}, 403),
            ("PATCH /v1/customers/acme/profile", {"name": "Acme AG", "email": "acme@example.com"}, 200),
        ]:
            self.assertEqual(self.shop.call(request, token, body)[0], status, request)
        self.shop.call("POST /v1/signups", token, {"customer": "acme", "email": "other@example.org", "close": "manual"})
        self.assertEqual(self.shop.request("GET /v1/customers/acme/profile")["email"], "acme@example.com")

    def test_an_import_causes_one_reminder_for_the_whole_balance(self):
        self.shop.open()
        self.shop.sign_up("late")
        rows = "".join(f"late,V-{number},100,2026-09-20\n" for number in range(20))
        table = self.shop.write("old.csv", f"customer,name,amount,due\n{rows}late,credit,-450,\n")
        self.shop.run(f"payers import -f {table}")
        self.assertEqual(self.inbox.take("late", "reminder")["Subject"], "Payment reminder: 1550.00 EUR overdue")

    def test_names_stay_text_and_templates_can_be_replaced(self):
        (self.shop.folder / "templates").mkdir()
        self.shop.write("templates/en.txt", "[invoice]\r\nSubject: For {name}\r\n\r\nDear {name}, pay {amount}.\r\n")
        self.shop.configure(mail_templates=self.shop.folder / "templates")
        self.shop.open()
        names = {"quote": 'Müller "&" Co <x@example.org>', "coded": "=?utf-8?q?a=0ABcc:_x?= {amount}"}
        self.shop.sign_up(*names)
        for customer, name in names.items():
            self.shop.run(f"customers update {customer} --name {shlex.quote(name)}")
        self.shop.bill("2026-09", dict.fromkeys(names, 100))
        for customer, name in names.items():
            mail = self.inbox.take(customer, "For ")
            [recipient] = mail["To"].addresses
            shown = [text.replace("\u2060", "") for text in (recipient.display_name, mail["Subject"])]
            self.assertEqual([recipient.addr_spec, *shown], [f"{customer}@example.com", name, f"For {name}"])
            self.assertEqual((mail["Bcc"], text_of(mail).strip()), (None, f"Dear {name}, pay 10.00 EUR."))

    def test_failures_are_retried_and_listed(self):
        self.password = b"changed"
        self.inbox.replies = {"full@example.com": "452 mailbox full", "gone@example.com": "550 no such user"}
        self.shop.open()
        self.shop.sign_up("acme", "full", "gone", "nameless")
        self.shop.run("customers update nameless --email ''")
        self.shop.bill("2026-09", {"acme": 100, "full": 100, "gone": 100, "nameless": 100})
        wait_until("the login fails", lambda: "535" in self.shop.request("GET /v1/mail/failures")["server_problem"])
        self.assertEqual(self.inbox.mails, [])

        self.password = b"correct horse"
        self.shop.set_clock("2026-10-06T09:10:00")
        self.inbox.take("acme", "Invoice")
        wait_until("three emails have failed", lambda: len(self.failures()) == 3)
        failures = self.failures()
        self.assertEqual([name for name, own in failures.items() if own.get("retry_at")], ["full"])
        self.assertIn("no such user", failures["gone"]["reason"])
        self.assertIn("mail", [kind for kind, _ in self.shop.tasks()])

        del self.inbox.replies["full@example.com"]
        self.shop.set_clock("2026-10-06T09:20:00")
        self.inbox.take("full", "Invoice full-0001")
        self.shop.run("customers update gone --email back@example.com")
        self.shop.run(f"mail retry {failures['gone']['event']}")
        self.shop.run(f"mail dismiss {failures['nameless']['event']}")
        self.inbox.take("back", "Invoice gone-0001")
        wait_until("the list is empty", lambda: not self.failures())
        self.assertEqual(len(self.inbox.mails), 3)

    def test_international_domains_need_no_smtputf8(self):
        self.shop.configure(mail_from="Bücher <rechnung@bücher.example>")
        self.shop.open()
        self.shop.sign_up("domain", "user")
        self.shop.run("customers update domain --email ap@München.example")
        self.shop.run("customers update user --email jörg@example.com")
        self.shop.bill("2026-09", {"domain": 100, "user": 100})
        wait_until("one is sent and one is listed", lambda: self.inbox.mails and self.failures())
        [(recipients, mail)] = self.inbox.mails
        self.assertEqual((recipients, self.inbox.greetings), (["ap@xn--mnchen-3ya.example"], {"billing.example.com"}))
        self.assertTrue(mail["Message-ID"].endswith("@xn--bcher-kva.example>"), mail["Message-ID"])
        self.assertIn("SMTPUTF8", self.failures()["user"]["reason"])

    def test_a_rejected_greeting_loses_no_email(self):
        self.inbox.replies = {"billing.example.com": "550 5.7.1 Helo command rejected"}
        self.shop.open()
        self.shop.sign_up("acme")
        self.shop.bill("2026-09", {"acme": 100})
        wait_until("the server's problem is listed", lambda: "smtp_server" in self.shop.run("work list", (0, 2)))
        self.inbox.replies.clear()
        self.inbox.take("acme", "Invoice")

    def test_emails_wait_for_a_quota(self):
        self.inbox.replies = {
            "acme@example.com": "550 5.4.5 Daily user sending limit exceeded",
            "full@example.com": "552 5.2.2 Mailbox full",
        }
        self.shop.open()
        self.shop.sign_up("acme", "full")
        self.shop.bill("2026-09", {"acme": 100, "full": 100})
        wait_until("the quota is listed", lambda: "5.4.5" in self.shop.run("work list", (0, 2)))
        wait_until("the full mailbox is listed", self.failures)
        self.inbox.replies.clear()
        self.shop.set_clock("2026-10-07T09:00:00")
        self.inbox.take("acme", "Invoice")
        self.inbox.take("full", "Invoice")

    def test_an_email_that_is_sent_again_after_a_restore_keeps_its_id(self):
        self.inbox.replies["acme@example.com"] = "451 try again later"
        self.shop.open()
        self.shop.sign_up("acme")
        self.shop.bill("2026-09", {"acme": 1200})
        wait_until("the invoice is deferred", self.failures)
        self.shop.run("cluster backup --to backup")
        self.inbox.replies.clear()
        self.shop.set_clock("2026-10-06T10:00:00")
        self.inbox.take("acme", "Invoice")

        self.shop.restore("backup")
        self.shop.run("payments reconcile --resume")
        wait_until("the invoice is sent again", lambda: len(self.inbox.mails) == 2)
        self.assertEqual(len({mail["Message-ID"] for _, mail in self.inbox.mails}), 1)

    def test_an_invoice_that_is_issued_again_keeps_its_id_unless_it_differs(self):
        self.shop.open()
        self.shop.sign_up("same", "changed")
        self.shop.run("cluster backup --to backup")
        self.shop.bill("2026-09", {"same": 1200, "changed": 800})
        wait_until("the invoices are sent", lambda: len(self.inbox.mails) == 2)

        self.shop.restore("backup")
        self.shop.bill("2026-09", {"same": 1200, "changed": 900})
        self.shop.run("payments reconcile --resume")
        wait_until("the invoices are sent again", lambda: len(self.inbox.mails) == 4)
        distinct = {(to[0].split("@")[0], mail["Message-ID"]) for to, mail in self.inbox.mails}
        self.assertEqual(sorted(customer for customer, _ in distinct), ["changed", "changed", "same"])

    def test_nothing_is_sent_after_a_restore_until_it_is_reconciled(self):
        self.shop.open()
        self.shop.sign_up("acme", "late")
        self.shop.bill("2026-09", {"acme": 1200, "late": 800})
        wait_until("the invoices are sent", lambda: len(self.inbox.mails) == 2)
        self.shop.run("cluster backup --to backup")
        self.shop.restore("backup")

        # The restored ledger does not know yet that acme has paid.
        self.shop.set_clock("2026-10-11T09:00:00")
        self.shop.run("bills create --customer late --reference extra --line Training 1 40")
        self.shop.await_balance("late", "120")
        self.shop.run("payments receive --customer acme --reference cash --amount 120")
        self.shop.run("cluster shards check --watch")
        self.assertEqual((len(self.inbox.mails), sum(self.shop.metric("reckoner_mail_total"))), (2, 0))

        self.shop.run("payments reconcile --resume")
        self.inbox.take("late", "Invoice late-0002")
        self.inbox.take("late", "Payment reminder")
        self.inbox.take("acme", "Receipt")
        self.assertNotIn("reminder", str([own for own in self.inbox.subjects() if own[0] == "acme"]))
