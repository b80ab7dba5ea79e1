"""The client. It sends usage in the background, and all other calls block."""

import asyncio
import difflib
import json
import os
import threading
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal
from urllib.parse import quote, urlencode

from . import shutdown
from ._api import Api, Event, Hierarchy, PlanSummary
from .authorization import Authorization, Connection, PendingAuthorization, authorize
from .buffer import Buffer, warn_rarely
from .customer import Customer, Day, Number, day_of, decimal_of, lines_of, profile_of
from .customer import Estimate as Estimate
from .errors import Refusal, Unavailable
from .transport import Transport
from .values import encode, instant, property_value, quantity_of, spell

# Bytes of one event; a larger one could hold its whole batch up.
EVENT_BYTES_MAX = 64 << 10

# The members of an event's `data` that are not attributes.
FIELDS = ("quantity", "operation", "region", "end", "amount", "corrects")

OnRefused = Callable[[Refusal], None]


class Reckoner:
    """A connection to a cluster. It is safe to share between threads.

    `url` defaults to RECKONER_URL or RECKONER_ENDPOINT, and `token` to RECKONER_TOKEN. The variables that `reckoner env`
    sets work too. Record ids must be unique within `producer`. API calls are retried for `patience` seconds. Usage
    records are retried until the cluster accepts or rejects them. With `test_clock`, or RECKONER_TEST_CLOCK=1, usage
    gets its default time from the node's test clock.
    """

    def __init__(
        self,
        url: str | list[str] | None = None,
        token: str | None = None,
        *,
        producer: str = "python",
        on_refused: OnRefused | None = None,
        spool: str | Path | None = None,
        buffer: int = 100_000,
        when_full: str = "wait",
        patience: float = 30,
        test_clock: bool = False,
    ):
        url = url or os.environ.get("RECKONER_URL") or os.environ.get("RECKONER_ENDPOINT") or "http://127.0.0.1:7400"
        token = token or os.environ.get("RECKONER_TOKEN") or os.environ.get("RECKONER_AUTH", "").rpartition(" ")[2]
        if not token:
            raise ValueError('no API token was provided; set RECKONER_TOKEN, or run: eval "$(reckoner env)"')
        if when_full not in ("wait", "raise") or buffer < 1:
            raise ValueError('when_full must be "wait" or "raise", and buffer must be at least 1')
        urls = [own.strip() for own in url.split(",")] if isinstance(url, str) else url
        self._transport = Transport(urls, token.strip(), os.environ.get("RECKONER_CA"))
        self._producer, self._patience = producer, patience
        self._has_test_clock = test_clock or os.environ.get("RECKONER_TEST_CLOCK", "").lower() in ("1", "true")
        self._settings = (on_refused, Path(spool).absolute() if spool else None, buffer, when_full == "wait")
        # A signal handler that records can interrupt the thread that has the lock.
        self._lock, self._buffer = threading.RLock(), None
        self.api = Api(self._call)
        shutdown.watch_signals()
        if spool:
            Path(spool).mkdir(parents=True, exist_ok=True, mode=0o700)

    def record(
        self,
        meter: str | Mapping[str, Number],
        account: str,
        quantity: int | Decimal | str | uuid.UUID | None = None,
        *,
        id: str | int | None = None,
        time: datetime | None = None,
        on_refused: OnRefused | None = None,
        **data,
    ) -> str:
        """Queue a usage record and return its id.

        `data` takes operation, region, end, amount, corrects and the meter's attributes. Pass an attribute as a keyword,
        as in `model="large"`, or in a mapping, as in `attributes={"model": "large"}`. The usage archive keeps the mapping
        `properties`, as in `properties={"user": "ann"}`. `meter` can also map several meters to their quantities, as in
        `{"input": 900, "output": 200}`.
        """
        if not isinstance(meter, Mapping):
            return self._queue(self._event(meter, account, quantity, id, time, data), on_refused)
        if quantity is not None or not meter:
            raise TypeError("a mapping needs at least one meter, and has its own quantities; remove `quantity`")
        name, first = next(iter(meter.items()))
        event = self._event(name, account, first, id, time, data)
        if len(meter) > 1:
            event["data"]["quantity"] = {spell(name): quantity_of(quantity) for name, quantity in meter.items()}
        return self._queue(event, on_refused)

    def authorize(
        self,
        meter: str | Mapping[str, Number],
        account: str,
        quantity: Number | None = None,
        *,
        feature: str | None = None,
        ttl: int | None = None,
        count: bool = False,
        dry_run: bool = False,
        timeout: float = 5,
        on_unavailable: Literal["raise", "allow"] = "raise",
        id: str | int | None = None,
        time: datetime | None = None,
        **data: Any,
    ) -> Authorization:
        """Hold the highest quantity that some work can use, or raise `Denied`. Use the result in a `with` block.

        `meter` can also map several meters to their quantities, and each record then has the id `<id>/<meter>`. An empty
        mapping only checks the `feature`. `count` counts the usage at once, and `dry_run` only asks. Without a decision
        in `timeout` seconds, the call raises `Unavailable`, unless `on_unavailable` is "allow". `data` is as in `record`.
        """
        if isinstance(meter, Mapping) and quantity is not None:
            raise TypeError("a mapping of meters has its own quantities; remove `quantity`")
        usage = meter if isinstance(meter, Mapping) else {meter: quantity}
        id, time = uuid.uuid4().hex if id is None else id, self._time_of(id, time)
        events = [
            self._event(name, account, most, f"{id}/{spell(name)}" if len(usage) > 1 else id, time, data)
            for name, most in usage.items()
        ]
        query = {"feature": feature, "ttl": ttl, "count": count, "dry_run": dry_run, "account": None if events else account}
        return authorize(Connection(self._transport, self._queue, timeout), events, query, on_unavailable)

    def _event(self, meter: str, account: str, quantity: Any, id: str | int | None, time: datetime | None, data: dict) -> dict:
        return {
            "specversion": "1.0",
            "id": uuid.uuid4().hex if id is None else str(id),
            "source": self._producer,
            "type": spell(meter),
            "subject": spell(account),
            "time": instant(self._time_of(id, time)),
            "data": _event_data(spell(meter), {**data, "quantity": None if quantity is None else quantity_of(quantity)}),
        }

    def _time_of(self, id: str | int | None, time: datetime | None) -> datetime:
        if id is not None and time is None:
            raise TypeError("a record with an `id` needs its `time`, so that a retry is the same record; pass both or neither")
        return time or self.now()

    def _queue(self, event: dict, on_refused: OnRefused | None = None) -> str:
        line = json.dumps(event, separators=(",", ":"), ensure_ascii=False).encode()
        if len(line) > EVENT_BYTES_MAX:
            raise ValueError(f"the record has {len(line)} bytes, but the limit is {EVENT_BYTES_MAX}")
        self._own_buffer().add(line, on_refused)
        return event["id"]

    def flush(self, timeout: float | None = None):
        """Wait until all queued records are acknowledged. Raises after `timeout` seconds; the records stay queued."""
        buffer = self._own_buffer()
        if missing := buffer.flush(timeout):
            raise Unavailable(503, "UNAVAILABLE", f"{missing} records are not yet acknowledged: {buffer.failure}")

    def close(self, timeout: float = shutdown.EXIT_PATIENCE):
        """Flush for up to `timeout` seconds, then stop the background thread."""
        if buffer := self._buffer:
            buffer.drain(timeout)
            buffer.close()
            self._buffer = None
            _running.discard(self)

    def now(self) -> datetime:
        """Return the time that usage gets by default. With a test clock, this asks the node."""
        return self.api.test_clock_show().now if self._has_test_clock else datetime.now(timezone.utc)

    def advance_clock(self, to: date | str | None = None, *, days: float = 0) -> datetime:
        """Flush, then move a test node's clock `to` a day or time, or by `days`, and return its new time.

        The call returns when the renewals, closes, payments and webhooks that fell due are done. Without arguments, it
        only waits for the work that is due now.
        """
        if to is not None and days:
            raise TypeError("pass either `to` or `days`")
        now, self._has_test_clock = self.api.test_clock_show().now, True
        self.flush(self._patience)
        to = now + timedelta(days=days) if to is None else to
        target = instant(to) if isinstance(to, datetime) else day_of(to)
        while (reply := self.api.test_clock_advance(to=target)).state == "running":
            if reply.now.date() == now.date():
                raise Unavailable(202, "OUTCOME_UNKNOWN", f"work that is due on {now.date()} does not finish. {reply.waiting_for}")
            now = reply.now
        return reply.now

    def customers(self) -> Iterator[Hierarchy]:
        """Iterate over all customers."""
        return self.api.iter_documents_list_accounts()

    def plans(self, catalogue: str | None = None) -> Iterator[PlanSummary]:
        """Iterate over the plans that a customer can subscribe to."""
        return self.api.iter_plans_list(catalogue=catalogue)

    def events(self, *types: str, customer: str | None = None) -> Iterator[Event]:
        """Iterate over the event feed, or only over types such as "payment.*"."""
        return self.api.iter_events_list_all_events(types=list(types) or None, customer=customer)

    def customer(self, customer: str) -> "Customer":
        """Return a handle for a customer, without calling the cluster."""
        return Customer(self.api, customer)

    def search_customers(self, query: str = "", *, limit: int = 100) -> list[Hierarchy]:
        """Find up to `limit` customers by id, name, e-mail address or tax id, ignoring case and accents."""
        found: list[Hierarchy] = []
        token = None
        while token != "" and len(found) < limit:
            page = self.api.profiles_search(query=query, page_size=limit - len(found), page_token=token)
            found, token = found + page.customers, page.next_page_token
        return found

    def signup(
        self,
        customer: str,
        *,
        name: str | None = None,
        email: str | None = None,
        address: str | Sequence[str] | None = None,
        city: str | None = None,
        postal_code: str | None = None,
        state: str | None = None,
        country: str | None = None,
        tax_id: str | None = None,
        language: str | None = None,
        metadata: Mapping[str, str] | None = None,
        plan: str | None = None,
        seats: Number | None = None,
        contract: str | None = None,
        since: Day | None = None,
        zone: str | None = None,
        day: int | Literal["start", "first_charge"] | None = None,
        trial_until: Day | None = None,
        at_once: bool | None = None,
        close: Literal["automatic", "manual"] | None = None,
        grace: str | None = None,
        catalogue: str | None = None,
        accounts: list[str] | None = None,
        **fields: Any,
    ) -> Customer:
        """Create a customer with its profile and plan. Repeating the call changes nothing.

        With only `catalogue`, `accounts` and other `fields` of a Hierarchy document, the call creates or updates that
        hierarchy instead. Omitted fields then keep their values.
        """
        details: dict[str, Any] = {
            "name": name,
            "email": email,
            "address": lines_of(address),
            "city": city,
            "postal_code": postal_code,
            "state": state,
            "country": country,
            "tax_id": tax_id,
            "language": language,
            "metadata": None if metadata is None else dict(metadata),
            "plan": plan,
            "seats": decimal_of(seats),
            "contract": contract,
            "since": day_of(since),
            "zone": zone,
            "day": day,
            "trial_until": day_of(trial_until),
            "at_once": at_once,
            "close": close,
            "grace": grace,
        }
        for key in fields:
            if similar := difflib.get_close_matches(key, details, n=1, cutoff=0.75):
                raise TypeError(f"signup() does not take {key!r}; did you mean {similar[0]!r}?")
        others = [*fields, *["accounts"] * (accounts is not None)]
        if all(own is None for own in details.values()) and (catalogue is not None or others):
            return self._put_hierarchy(customer, catalogue, accounts, fields)
        if others:
            raise TypeError(
                f"signup() does not take {others[0]!r} with a profile or plan; call add_account() afterwards, or sign up "
                "with only the fields of a Hierarchy and then call update_profile() and subscribe()"
            )
        profile_of(self.api.profiles_create(customer=spell(customer), catalogue=catalogue, **details))
        return self.customer(customer)

    def _put_hierarchy(self, customer, catalogue, accounts, fields) -> Customer:
        if accounts is not None:
            accounts = [accounts] if isinstance(accounts, (str, dict)) else accounts
            fields["accounts"] = [{"id": own} if isinstance(own, str) else own for own in accounts]
        answer = self.api.documents_put_customer(customer, {"catalogue": catalogue, **fields})
        if answer.verdict == "running" and self.api.documents_job(answer.job).state != "done":
            raise Unavailable(202, "OUTCOME_UNKNOWN", f"job {answer.job} has not finished yet; call signup() again")
        return self.customer(customer)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _own_buffer(self) -> Buffer:
        with self._lock:
            if self._buffer is None:
                self._buffer = Buffer(self._transport, *self._settings)
                _running.add(self)
            return self._buffer

    def _call(self, verb, template, path, query, body=None, kind="application/json", accept=None):
        target = template.format(**{name: quote(spell(value), safe="") for name, value in path.items()})
        query = {name: spell(own) if isinstance(own, bool) else own for name, own in encode(query).items()}
        target += "?" * bool(query) + urlencode(query, doseq=True)
        # A credit note's reference defaults to its reason, but the node would prefer the random idempotency key.
        if template.endswith("/refunds"):
            body = {**body, "reference": body["reference"] or body["reason"]}
        if isinstance(body, str):
            kind = kind.replace("application/json", "application/yaml")
        elif body is not None:
            body = "\n".join(json.dumps(encode(own), ensure_ascii=False) for own in (body if isinstance(body, list) else [body]))
        headers = {} if body is None else {"content-type": kind}
        if accept:
            headers["accept"] = accept
        return self._transport.call(verb, target, body and body.encode(), headers, self._patience)


def _event_data(meter: str, data: dict) -> dict:
    """The `data` of an event. The node reads attributes beside the fields."""
    properties = {"properties": property_value(data.pop("properties"))} if isinstance(data.get("properties"), Mapping) else {}
    attributes = encode(dict(data.pop("attributes"))) if isinstance(data.get("attributes"), Mapping) else {}
    data = encode(data)
    for name, value in attributes.items():
        # These are warnings because such calls have always been accepted, and an exception would lose the usage.
        if name in FIELDS:
            if data.get(name) != value:
                warn_rarely(f"meter {meter}: attributes[{name!r}] is not sent because it names a field; pass {name}= instead")
        elif data.setdefault(name, value) != value:
            warn_rarely(f"meter {meter}: attributes[{name!r}] is not sent because the keyword {name}= has another value")
    return {name: spell(own) if isinstance(own, bool) and name not in FIELDS else own for name, own in data.items()} | properties


class _InThreads:
    """The methods of an object, each run in a thread."""

    def __init__(self, inner):
        self._inner = inner

    def __getattr__(self, name):
        member = getattr(self._inner, name)

        async def call(*arguments, **named):
            answer = await asyncio.to_thread(member, *arguments, **named)
            return _InThreads(answer) if isinstance(answer, Customer) else answer

        async def iterate(*arguments, **named):
            items, end = member(*arguments, **named), object()
            while (item := await asyncio.to_thread(next, items, end)) is not end:
                yield item

        if name.startswith("iter_") or name in ("customers", "plans", "events"):
            return iterate
        return call if callable(member) else member


class AsyncReckoner(_InThreads):
    """The asyncio client. Do not await `record` or `customer`. A full buffer raises instead of blocking."""

    def __init__(self, *arguments, **named):
        super().__init__(Reckoner(*arguments, **{"when_full": "raise", **named}))
        self.record, self.api = self._inner.record, _InThreads(self._inner.api)

    def customer(self, customer: str):
        return _InThreads(self._inner.customer(customer))

    def authorize(self, *arguments: Any, **named: Any) -> PendingAuthorization:
        return PendingAuthorization(lambda: self._inner.authorize(*arguments, **named))

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        await self.close()


# The clients that have a buffer in this process.
_running: set[Reckoner] = set()


def _after_fork():
    """A child has no thread of its parent's, so it begins anew; else its records would vanish."""
    for client in _running:
        if client._buffer:
            client._buffer.disown()
        client._lock, client._buffer = threading.RLock(), None
    _running.clear()


os.register_at_fork(after_in_child=_after_fork)
