"""Usage that arrives before its account's sign-up."""

import json
import sys
import tempfile
import threading
import time
import unittest
from collections.abc import Callable
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "src"))

from reckoner import Reckoner


class EarlyUsageTest(unittest.TestCase):
    def setUp(self) -> None:
        self.accounts = {"old"}
        self.counted: list[str] = []
        self.refused: list[str] = []

    def client(self, **settings: object) -> Reckoner:
        client = Reckoner(
            "http://127.0.0.1:1",
            "jwt",
            on_refused=lambda refusal: self.refused.append(refusal.event["subject"]),
            **settings,
        )
        client._transport.once = self.count
        self.addCleanup(client.close, 0)
        return client

    def count(self, verb: str, path: str, body: bytes, *_: object) -> tuple:
        verdicts = []
        for index, event in enumerate(json.loads(body)):
            if event["subject"] in self.accounts:
                self.counted.append(event["subject"])
            else:
                verdicts.append({"index": index, "verdict": "refused", "reason": "UNKNOWN_ACCOUNT", "detail": ""})
        return 422 if verdicts else 200, {"counts": {}, "events": verdicts}, None

    def wait_until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 20
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)

    def test_it_is_counted_after_the_signup_and_delays_no_other_usage(self) -> None:
        client = self.client()
        client.record("m", "new", 1)
        client.record("m", "old", 1)
        self.wait_until(lambda: self.counted)
        self.accounts.add("new")
        self.wait_until(lambda: self.counted == ["old", "new"])
        self.assertEqual(self.refused, [])

    def test_flush_reports_it_once_and_close_waits_for_the_signup(self) -> None:
        client = self.client()
        client.record("m", "new", 1)
        client.flush()
        self.assertEqual(self.refused, ["new"])
        threading.Timer(0.2, self.accounts.add, ["new"]).start()
        client.close(None)
        self.assertEqual((self.counted, self.refused), (["new"], ["new"]))

    def test_it_is_given_up_after_15_minutes(self) -> None:
        client = self.client()
        with self.assertRaisesRegex(TypeError, "needs its `time`"):
            client.record("m", "typo", 1, id=1)
        client.record("m", "typo", 1, id=1, time=client.now())
        client.flush()
        with self.assertLogs("reckoner") as logs, mock.patch("time.time", return_value=time.time() + 15 * 60):
            client.close()
        self.assertEqual(logs.output, ["WARNING:reckoner:record 1 was rejected: UNKNOWN_ACCOUNT: "])

    def test_it_takes_at_most_half_of_the_buffer(self) -> None:
        client = self.client(buffer=4)
        with mock.patch("reckoner.buffer.BATCH_RECORDS", 3):
            for _ in range(3):
                client.record("m", "typo", 1)
            self.wait_until(lambda: len(self.refused) == 3)
        client.flush()

    def test_it_stays_in_the_spool_for_the_next_client(self) -> None:
        with tempfile.TemporaryDirectory() as spool:
            with self.assertLogs("reckoner"), self.client(spool=spool) as client:
                client.record("m", "new", 1)
                thread = client._buffer._thread
            thread.join()
            self.accounts.add("new")
            self.client(spool=spool).flush()
            self.assertEqual((self.counted, list(Path(spool).iterdir())), (["new"], []))
