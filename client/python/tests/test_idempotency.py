"""The idempotency keys of requests."""

import json
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "src"))

from reckoner import Reckoner, ReckonerError


class IdempotencyTest(unittest.TestCase):
    def setUp(self) -> None:
        self.keys: list[str | None] = []
        self.client = Reckoner("http://127.0.0.1:1", "jwt")
        self.client._transport.once = self.lose_each_first_reply
        self.addCleanup(self.client.close)

    def lose_each_first_reply(self, verb: str, path: str, body: bytes, headers: dict, timeout: float) -> tuple:
        self.keys.append(headers.get("idempotency-key"))
        self.body = body
        return 502 if len(self.keys) % 2 else 409, {"counts": {}, "events": []}, None

    def test_each_post_has_one_key_for_all_its_tries(self) -> None:
        self.assertRaises(ReckonerError, self.client.api.access_create_token, name="web")
        self.assertRaises(ReckonerError, self.client.signup, "acme")
        self.assertRaises(ReckonerError, self.client.authorize, "calls", "acme", 1)
        self.client.record("calls", "acme", 1)
        self.client.flush(20)
        self.assertEqual(self.keys[::2], self.keys[1::2])
        self.assertEqual(len(set(self.keys) - {None}), 4)

    def test_the_key_does_not_become_the_reference_of_a_credit_note(self) -> None:
        for given, sent in [(None, "outage"), ("mine", "mine")]:
            with self.assertRaises(ReckonerError):
                self.client.api.bills_refund("acme", "acme-0001", amount=1, reason="outage", reference=given)
            self.assertEqual(json.loads(self.body)["reference"], sent)
