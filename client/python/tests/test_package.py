"""What needs no node: the shared vectors, the generated file, and the buffer against a scripted transport."""

import json
import sys
import tempfile
import time
import unittest
from decimal import Decimal
from pathlib import Path
from unittest import mock

HERE = Path(__file__).resolve().parent.parent
sys.path[:0] = [str(HERE), str(HERE / "src")]

import generate
from reckoner import BufferFull, Reckoner, Unavailable, errors, transport, values

VECTORS = json.loads((HERE.parent / "vectors/clients.json").read_text())


def or_none(read, text):
    try:
        return read(text)
    except ValueError:
        return None


class Vectors(unittest.TestCase):
    def test_python_does_what_rust_does(self):
        for row in VECTORS["decimals"]:
            self.assertEqual(or_none(values.exact, row["text"]), row["plain"])
        for row in VECTORS["instants"]:
            self.assertEqual(or_none(lambda text: values.instant(values.parse_instant(text)), row["text"]), row["utc"])
        for row in VECTORS["tokens"]:
            self.assertEqual(transport.authority_of(row["text"]), row["authority"])
        for row in VECTORS["answers"]:
            self.assertEqual(errors.is_retried(row["status"]), row["again"])

    def test_what_is_copied_is_current(self):
        self.assertTrue(generate.TARGET.read_text() == generate.generate(), "run python generate.py")
        version = json.loads((HERE.parent / "openapi.json").read_text())["info"]["version"]
        self.assertIn(f'version = "{version}"', (HERE / "pyproject.toml").read_text())


class Script:
    """Answers these statuses, and the last one for ever."""

    def __init__(self, *statuses):
        self.statuses, self.bodies = list(statuses), []

    def once(self, verb, path, body, headers, timeout):
        self.bodies.append(json.loads(body))
        status = self.statuses.pop(0) if len(self.statuses) > 1 else self.statuses[0]
        refused = [{"index": 0, "verdict": "refused", "reason": "UNKNOWN_METER", "detail": ""}] * (status == 422)
        return status, {"counts": {}, "events": refused} if status in (200, 422) else {"reason": "NO"}, None


def client(script, **settings):
    reckoner = Reckoner("http://127.0.0.1:1", "jwt", **settings)
    reckoner._transport = script
    return reckoner


class Records(unittest.TestCase):
    def test_a_float_is_refused_wherever_it_stands(self):
        for quantity, data in [(0.1, {}), (1, {"amount": 0.1}), (True, {})]:
            self.assertRaises(TypeError, client(Script(200)).record, "m", "a", quantity, **data)

    def test_the_same_body_is_sent_until_it_has_verdicts(self):
        script, refusals = Script(503, 401, 429, 422), []
        with self.assertLogs("reckoner"), client(script, on_refused=refusals.append) as reckoner:
            id = reckoner.record("m", "a", Decimal("1.50"))
        self.assertEqual(script.bodies, script.bodies[:1] * 4)
        self.assertEqual([(own.event["id"], own.event["data"]) for own in refusals], [(id, {"quantity": "1.5"})])

    def test_a_process_that_ends_does_not_sleep_through_its_last_seconds(self):
        script = Script(503, 200)
        with mock.patch("reckoner.buffer.pause", return_value=3_600), client(script) as reckoner:
            reckoner.record("m", "a", 1)
            reckoner.flush(20)
        self.assertEqual(len(script.bodies), 2)

    def test_a_batch_leaves_by_size_or_by_time(self):
        script = Script(200)
        with client(script) as reckoner:
            ids = [reckoner.record("m", "a", 1) for _ in range(2_500)]
            deadline = time.monotonic() + 20
            while sum(map(len, script.bodies)) < 2_500 and time.monotonic() < deadline:
                time.sleep(0.02)
            self.assertEqual([event["id"] for body in script.bodies for event in body], ids)
            self.assertLessEqual(max(map(len, script.bodies)), 1_000)

    def test_what_has_no_verdict_is_bounded_and_waits_in_the_spool(self):
        with tempfile.TemporaryDirectory() as spool, self.assertLogs("reckoner"):
            first = client(Script(503), spool=spool, buffer=2, when_full="raise")
            ids = [first.record("m", "a", 1), first.record("m", "a", 2)]
            self.assertRaises(BufferFull, first.record, "m", "a", 3)
            self.assertRaises(Unavailable, first.flush, 0.05)
            thread = first._buffer._thread
            first.close(0)
            thread.join()

            script = Script(200)
            with client(script, spool=spool) as second:
                second.flush()
            self.assertEqual([event["id"] for body in script.bodies for event in body], ids)
            self.assertEqual(list(Path(spool).iterdir()), [])
