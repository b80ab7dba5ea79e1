"""Takes a user of examples/ai-api through 14 months, as a test in the application's own repository would."""

import os
import sys
import threading
from decimal import Decimal
from unittest.mock import patch
from wsgiref.simple_server import WSGIRequestHandler, make_server

import tools
from clock_node import EXAMPLE, ClockTest, choose_card


class QuietHandler(WSGIRequestHandler):
    def log_message(self, *_):
        pass


class ExampleApp(ClockTest):
    def setUp(self):
        tools.module("flask"), tools.module("reckoner")
        super().setUp()
        settings = {"RECKONER_URL": f"http://{self.node.address}", "RECKONER_TOKEN": self.token}
        self.enterContext(patch.dict(os.environ, settings | {"RECKONER_TEST_CLOCK": "1", "APP_SECRET": "test"}))
        self.enterContext(patch.object(sys, "path", [str(EXAMPLE), *sys.path]))
        import app

        self.billing, self.browser, self.key, self.notices = app.billing, app.app.test_client(), "", []
        self.addCleanup(self.billing.close)
        app.notify = lambda _, text: self.notices.append(f"{self.billing.now():%Y-%m-%d} {text}")

        server = self.enterContext(make_server("127.0.0.1", 0, app.app, handler_class=QuietHandler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        url = f"http://127.0.0.1:{server.server_port}/webhooks"
        os.environ["WEBHOOK_SECRET"] = self.billing.api.events_put_endpoint("app", url=url).secret

    def post(self, path, status=200, **form):
        response = self.browser.post(path, json=form, headers={"x-api-key": self.key, "idempotency-key": path})
        self.assertEqual(response.status_code, status, response.text)
        return response.json

    def complete(self, model, max_tokens, status=200):
        return self.post("/complete", status, model=model, prompt="word " * 20_000, max_tokens=max_tokens)

    def account(self):
        self.billing.advance_clock()
        account = self.browser.get("/account", headers={"x-api-key": self.key}).json
        return account["plan"], Decimal(account["credit"])

    def notices_until(self, day):
        self.billing.advance_clock(day)
        notices, self.notices[:] = sorted(self.notices), []
        return notices

    def test_fourteen_months(self):
        self.assertLess(len((EXAMPLE / "app.py").read_text().splitlines()), 150)
        self.post("/card", 401)
        self.assertEqual(self.browser.post("/webhooks", json={"type": "payment.received"}).status_code, 400)

        # The free plan has a million tokens of the small model.
        self.key = self.post("/signup", user="ada", name="Ada Lovelace", email="ada@example.com")["api_key"]
        self.assertEqual(list(self.browser.get("/plans").json), ["free", "pro"])
        self.complete("small", 900_000)
        self.assertEqual(self.complete("small", 900_000, 402), {"error": "cap"})
        self.assertEqual(self.complete("large", 10, 403), {"error": "feature"})

        # The upgrade on 25 January pays for 21 of the 31 days until 15 February: 20.00 × 21 / 31 = 13.55.
        choose_card(self.post("/card")["url"], "tok_visa")
        self.billing.advance_clock("2026-01-25")
        self.assertEqual(self.post("/plan/pro?preview")["due"], "13.55")
        self.post("/plan/pro")
        self.assertEqual(self.account(), ("pro", 0))
        self.assertEqual(self.complete("large", 10, 402), {"error": "cap"})
        self.assertEqual(self.notices_until("2026-01-26"), ["2026-01-25 We received 13.55 USD. Thank you."])

        # A request costs 0.01 × 3.00 + 0.01 × 0.30 + 0.1 × 15.00 = 1.533, and six of them leave 0.802 of 10.00.
        self.key = self.post("/keys/batch")["api_key"]
        for _ in range(2):
            self.post("/credits/10")
        self.assertEqual(self.account(), ("pro", 10))
        for _ in range(5):
            self.complete("large", 200_000)
            self.billing.flush()
        self.complete("large", 200_000, 402)
        self.billing.record({"input": 10_000, "cached": 10_000, "output": 100_000}, "ada", model="large")
        self.assertEqual(self.account(), ("pro", Decimal("0.802")))
        self.assertEqual(
            self.notices_until("2026-01-27"),
            ["2026-01-26 We received 10.00 USD. Thank you.", "2026-01-26 You have 0.802 USD of credit left."],
        )

        self.assertIn("/c/#", self.browser.get("/billing", headers={"x-api-key": self.key}).json["url"])

        # Seven renewals. The rest of the credit pays for none of them, since it is for tokens.
        for month in range(2, 9):
            day = f"2026-{month:02}-15"
            expected = [f"{day} We received 20.00 USD. Thank you.", f"{day} Your pro plan has renewed."]
            self.assertEqual(self.notices_until(f"2026-{month:02}-28"), expected)
            self.complete("small", 9_000_000)

        # September's renewal is declined three times, and the account is suspended until it is paid.
        self.billing.api.payments_remove_instrument("ada", "ada", "visa-4242")
        choose_card(self.post("/card")["url"], "tok_no_funds")
        declined = "Your card was declined. Please save another one."
        self.assertEqual(
            self.notices_until("2026-09-28"),
            [
                f"2026-09-15 {declined}",
                "2026-09-15 Your pro plan has renewed.",
                "2026-09-17 Your account is now reminded.",
                f"2026-09-18 {declined}",
                f"2026-09-22 {declined}",
                "2026-09-25 Your account is now suspended.",
            ],
        )
        self.assertEqual(self.complete("small", 10, 402), {"error": "dunning"})
        choose_card(self.post("/card")["url"], "tok_visa")
        self.assertIn("2026-09-28 We received 20.00 USD. Thank you.", self.notices_until("2026-09-29"))
        self.complete("small", 10)

        # A downgrade in February keeps the paid month.
        self.billing.advance_clock("2027-02-20")
        self.assertEqual(self.post("/plan/free")["from"], "2027-03-15")
        self.billing.advance_clock("2027-03-14")
        self.assertEqual(self.account(), ("pro", Decimal("0.802")))
        self.billing.advance_clock("2027-03-25")
        self.assertEqual(self.account(), ("free", Decimal("0.802")))
        self.complete("large", 10, 403)

        # The upgrade, the credits and 13 renewals.
        invoices = [invoice for invoice in self.billing.api.iter_invoices_list("ada", page_size=7) if invoice.payable]
        expected = Decimal("13.55") + 10 + 13 * 20
        self.assertEqual((len(invoices), sum(invoice.payable for invoice in invoices)), (15, expected))
        self.assertEqual({invoice.payment_status for invoice in invoices}, {"paid"})
        self.assertEqual(
            sum(Decimal(event.data["amount"]) for event in self.billing.events("payment.received")), expected
        )
