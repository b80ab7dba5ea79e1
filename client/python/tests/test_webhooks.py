"""Webhook signatures, with the example of node/integrations/src/webhook.rs."""

import email.message
import json
import sys
import unittest
from datetime import datetime, timedelta, timezone
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "src"))

from reckoner import InvalidWebhook, Webhook, verify_webhook

SECRET = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
SENT = datetime(2026, 10, 24, 9, 30, tzinfo=timezone.utc)
DATA = {"root": "acme", "payer": "acme", "version": 5, "payment": "p7k", "amount": "150.00", "currency": "EUR"}
EVENT = {"type": "payment.received", "timestamp": "2026-10-24T09:30:00Z", "data": DATA}
BODY = json.dumps(EVENT, separators=(",", ":"))
HEADERS = {
    "webhook-id": "evt_17_1_5",
    "webhook-timestamp": "1792834200",
    "webhook-signature": "v1,other v1,ACtjhyFpzj9YMKIrnmB+49CF0ipL8yQCEJ3AofDzNpQ=",
}


def verify(secret=SECRET, headers=HEADERS, body=BODY, seconds=0):
    return verify_webhook(secret, headers, body, now=SENT + timedelta(seconds=seconds))


class WebhookTest(unittest.TestCase):
    def test_a_signed_and_recent_request_gives_its_event(self):
        message = email.message.Message()
        for name, value in HEADERS.items():
            message[name.title()] = value
        events = [verify(seconds=300), verify(headers=message, body=BODY.encode()), verify(secret=SECRET + "\n")]
        self.assertEqual(events, [Webhook(id="evt_17_1_5", type="payment.received", timestamp=SENT, data=DATA)] * 3)

    def test_any_other_request_is_invalid(self):
        for request in [
            {"seconds": 301},
            {"seconds": -301},
            {"body": BODY.replace("150", "151")},
            {"headers": HEADERS | {"webhook-id": "evt_17_1_6"}},
            {"headers": HEADERS | {"webhook-timestamp": "1792834201"}},
            {"headers": HEADERS | {"webhook-signature": "v1,é"}},
            {"headers": {}},
            {"secret": SECRET.replace("AAEC", "BAEC")},
        ]:
            with self.subTest(request), self.assertRaises(InvalidWebhook):
                verify(**request)

    def test_a_mistake_of_the_caller_is_named(self):
        self.assertRaisesRegex(TypeError, "before any parsing", verify, body=EVENT)
        for secret in ("whsec_", SECRET.removeprefix("whsec_"), "whsec_AAECA"):
            self.assertRaisesRegex(ValueError, "copy it again", verify, secret=secret)
