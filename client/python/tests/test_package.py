"""What needs no node: the shared vectors, the generated file, and the buffer against a scripted transport."""

import enum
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

    def test_an_id_that_reads_as_a_number_is_sent_as_written(self):
        ids = ["007", "5e000001", "1.10", "-0"]
        self.assertEqual([values.quantity_of(text) for text in [*ids, "+.50"]], [*ids, "0.5"])

    def test_a_time_of_another_type_is_named(self):
        for time in ("2026-12-30T08:00:00Z", 1_800_000_000):
            with self.assertRaisesRegex(TypeError, "is not a datetime"):
                values.instant(time)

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


class Meter(str, enum.Enum):
    CALLS = "calls"


def sent(*arguments, **named):
    script = Script(200)
    with client(script) as reckoner:
        reckoner.record(*arguments, **named)
    return script.bodies[0][0]


def requested(call):
    """The target and the body of an API call."""
    reckoner = client(mock.Mock(**{"call.side_effect": InterruptedError}))
    try:
        call(reckoner)
    except InterruptedError:
        return reckoner._transport.call.call_args.args[1:3]


class Arguments(unittest.TestCase):
    def test_records_have_the_data_of_the_vectors(self):
        for row in VECTORS["records"]:
            self.assertEqual(sent("m", "a", row["quantity"], **row["options"])["data"], row["data"])

    def test_a_numbered_method_is_an_alias_of_a_named_one(self):
        api = client(None).api
        self.assertEqual(api.bills_show_2, api.bills_show_cycle)
        self.assertEqual([name for name in dir(api) if name[-1].isdigit() and getattr(api, name).__name__ == name], [])

    def test_a_signup_drops_no_argument(self):
        self.assertEqual(requested(lambda own: own.signup("a", catalogue="c"))[0], "/v1/customers/a")
        target, body = requested(lambda own: own.signup("a", address="1 Way\nTown", plan="p", seats=2))
        self.assertEqual(target, "/v1/signups")
        self.assertEqual(json.loads(body), {"customer": "a", "address": ["1 Way", "Town"], "plan": "p", "seats": "2"})
        for name in ("accounts", "emial"):
            with self.assertRaisesRegex(TypeError, name):
                client(None).signup("a", plan="p", **{name: "x"})
        with self.assertRaisesRegex(TypeError, "did you mean 'name'"):
            client(None).signup("a", nmae="x")

    def test_attributes_are_keywords_or_a_mapping_or_both(self):
        attributes = {"model": "large", "tier": "gold"}
        with self.assertNoLogs("reckoner"):
            event = sent("m", "a", model="large", zone="b", attributes=attributes)
        self.assertEqual(event["data"], {"model": "large", "tier": "gold", "zone": "b"})
        self.assertEqual(attributes, {"model": "large", "tier": "gold"})
        self.assertEqual(sent("m", "a", attributes="few")["data"], {"attributes": "few"})

    def test_an_attribute_replaces_no_argument_and_says_so(self):
        with self.assertLogs("reckoner") as logs:
            event = sent("m", "a", 1, model="small", attributes={"model": "large", "quantity": 9, "amount": "5"})
        self.assertEqual(event["data"], {"quantity": "1", "model": "small"})
        self.assertEqual([line.split("'")[1] for line in logs.output], ["model", "quantity", "amount"])

    def test_properties_keep_their_types_and_replace_no_argument(self):
        properties = {"size": "large", "region": "eu", "ok": True, "timing": {"steps": [0.25, None]}}
        event = sent("m", "a", 1, size="small", properties=properties)
        self.assertEqual(event["data"], {"quantity": "1", "size": "small", "properties": properties})
        self.assertEqual(sent("m", "a", properties={"ratio": float("nan")})["data"], {"properties": {"ratio": "nan"}})
        self.assertEqual(sent("m", "a", properties="few")["data"], {"properties": "few"})

    def test_each_ignored_field_is_logged(self):
        verdicts = [{"index": at, "verdict": "accepted", "ignored": [name]} for at, name in enumerate("xxy")]
        script = mock.Mock(**{"once.return_value": (200, {"counts": {}, "events": verdicts}, None)})
        with self.assertLogs("reckoner") as logs, mock.patch("reckoner.buffer.BATCH_AGE", 60), client(script) as reckoner:
            for name in "xxy":
                reckoner.record("m", "a", **{name: 1})
        self.assertEqual({own.getMessage() for own in logs.records}, {f"meter m ignores these fields: {name}" for name in "xy"})

    def test_an_enum_member_is_sent_as_its_value(self):
        event = sent(Meter.CALLS, Meter.CALLS, kind=Meter.CALLS)
        self.assertEqual((event["type"], event["subject"], event["data"]), ("calls", "calls", {"kind": "calls"}))
        self.assertEqual(requested(lambda own: own.api.bills_list(Meter.CALLS))[0], "/v1/customers/calls/bills")

    def test_a_flag_in_a_query_is_lower_case(self):
        target, _ = requested(lambda own: own.api.documents_show_documents("a", as_billed=True))
        self.assertEqual(target, "/v1/customers/a/documents?as_billed=true")

    def test_one_account_is_not_split_into_letters(self):
        _, body = requested(lambda own: own.signup("a", catalogue="c", accounts="web"))
        self.assertEqual(json.loads(body)["accounts"], [{"id": "web"}])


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
