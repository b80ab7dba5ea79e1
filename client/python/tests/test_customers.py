"""The requests that the methods of a customer make."""

import sys
import unittest
from pathlib import Path
from unittest import mock
from uuid import UUID

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "src"))

from reckoner import Customer


class CustomerTest(unittest.TestCase):
    def setUp(self):
        self.api = mock.MagicMock()
        self.acme = Customer(self.api, "acme")

    def test_a_grant_takes_a_database_key_as_its_id(self):
        self.acme.top_up(5, id=17)
        self.acme.grant_credit(5, id=UUID(int=1))
        self.acme.grant_coupon(id="launch", percent=5)
        self.assertRaises(TypeError, self.acme.top_up, 5, id=None)
        ids = [call.kwargs["id"] for call in self.api.method_calls]
        self.assertEqual(ids, ["17", "00000000-0000-0000-0000-000000000001", "launch"])

    def test_an_address_is_a_text_or_its_lines_in_order(self):
        for address in ("1 Main Street\nSpringfield", ("1 Main Street", "Springfield")):
            self.acme.update_profile(address=address)
            self.assertEqual(self.api.profiles_update.call_args.kwargs["address"], ["1 Main Street", "Springfield"])
        for address in ({"line1": "1 Main Street", "city": "Springfield"}, {"1 Main Street", "Springfield"}):
            self.assertRaisesRegex(TypeError, "pass its lines in order", self.acme.update_profile, address=address)
