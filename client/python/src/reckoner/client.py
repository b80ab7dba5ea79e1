"""The client. It sends usage in the background, and all other calls block."""

import asyncio
import atexit
import json
import os
import threading
import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path
from typing import Literal
from urllib.parse import quote, urlencode

from ._api import AllowanceRow, Api, BillDetail, BillSummary, UsageWindow
from .buffer import Buffer, log, warn_rarely
from .errors import Refusal, Unavailable
from .transport import Transport
from .values import encode, exact, instant, spell

# Seconds that the buffer gets when its process ends.
EXIT_PATIENCE = 10

# Bytes of one event; a larger one could hold its whole batch up.
EVENT_BYTES_MAX = 64 << 10

# The members of an event's `data` that are not attributes.
FIELDS = ("quantity", "operation", "region", "end", "amount", "corrects")

OnRefused = Callable[[Refusal], None]


class Reckoner:
    """A connection to a cluster. It is safe to share between threads.

    `url` defaults to RECKONER_URL or RECKONER_ENDPOINT, and `token` to RECKONER_TOKEN. The variables that `reckoner env`
    sets work too. Record ids must be unique within `producer`. API calls are retried for `patience` seconds. Usage
    records are retried until the cluster accepts or rejects them.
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
        self._settings = (on_refused, Path(spool).absolute() if spool else None, buffer, when_full == "wait")
        self._lock, self._buffer = threading.Lock(), None
        self.api = Api(self._call)
        if spool:
            Path(spool).mkdir(parents=True, exist_ok=True, mode=0o700)

    def record(
        self,
        meter: str,
        account: str,
        quantity: int | Decimal | str | None = None,
        *,
        id: str | int | None = None,
        time: datetime | None = None,
        on_refused: OnRefused | None = None,
        **data,
    ) -> str:
        """Queue a usage record and return its id.

        `data` takes operation, region, end, amount, corrects and the meter's attributes. Pass an attribute as a keyword,
        as in `model="large"`, or in a mapping, as in `attributes={"model": "large"}`.
        """
        event = {
            "specversion": "1.0",
            "id": uuid.uuid4().hex if id is None else str(id),
            "source": self._producer,
            "type": spell(meter),
            "subject": spell(account),
            "time": instant(time or datetime.now(timezone.utc)),
            "data": _event_data(spell(meter), {**data, "quantity": None if quantity is None else exact(quantity)}),
        }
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

    def close(self, timeout: float = EXIT_PATIENCE):
        """Flush for up to `timeout` seconds, then stop the background thread."""
        if buffer := self._buffer:
            if missing := buffer.flush(timeout):
                fate = "remain in the spool" if self._settings[1] else "are lost"
                log.error("%d unacknowledged records %s: %s", missing, fate, buffer.failure)
            buffer.close()
            self._buffer = None
            _running.discard(self)

    def customer(self, customer: str) -> "Customer":
        """Return a handle for a customer, without calling the cluster."""
        return Customer(self.api, customer)

    def signup(self, customer: str, *, catalogue: str, accounts: list[str] | None = None, **fields) -> "Customer":
        """Create or update a customer. `fields` are those of a Hierarchy document; omitted fields keep their values."""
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
        if isinstance(body, str):
            kind = kind.replace("application/json", "application/yaml")
        elif body is not None:
            body = "\n".join(json.dumps(encode(own), ensure_ascii=False) for own in (body if isinstance(body, list) else [body]))
        headers = {} if body is None else {"content-type": kind}
        if accept:
            headers["accept"] = accept
        # A layout that is asked for twice would be carried out twice, unless the request has a name.
        if template.endswith("/layout") and '"id"' not in body:
            headers["idempotency-key"] = uuid.uuid4().hex
        return self._transport.call(verb, target, body and body.encode(), headers, self._patience)


def _event_data(meter: str, data: dict) -> dict:
    """The `data` of an event. The node reads attributes beside the fields, and ignores a nested object."""
    attributes = encode(dict(data.pop("attributes"))) if isinstance(data.get("attributes"), Mapping) else {}
    data = encode(data)
    for name, value in attributes.items():
        # These are warnings because such calls have always been accepted, and an exception would lose the usage.
        if name in FIELDS:
            if data.get(name) != value:
                warn_rarely(f"meter {meter}: attributes[{name!r}] is not sent because it names a field; pass {name}= instead")
        elif data.setdefault(name, value) != value:
            warn_rarely(f"meter {meter}: attributes[{name!r}] is not sent because the keyword {name}= has another value")
    return {name: spell(own) if isinstance(own, bool) and name not in FIELDS else own for name, own in data.items()}


@dataclass(frozen=True)
class Estimate:
    """The bills that will be issued if no more usage arrives, one per payer and currency."""

    bills: list[BillDetail]

    @property
    def payable(self) -> Decimal:
        """The total payable amount of the bills."""
        if len({bill.currency for bill in self.bills}) > 1:
            raise ValueError("the bills are in several currencies; read the amount of each item in `bills` instead")
        return sum((bill.payable for bill in self.bills), Decimal(0))


@dataclass(frozen=True)
class Customer:
    """Queries about one customer. They include all usage that has been flushed."""

    _api: Api
    id: str

    def estimate(self, cycle: str | None = None, payer: str | None = None) -> Estimate:
        """Estimate the bills of a cycle such as "2026-09". The default is the oldest open cycle."""
        return Estimate([bill.detail for bill in self._api.bills_estimate(self.id, cycle=cycle, payer=payer).bills])

    def allowance(self, sku: str | None = None) -> list[AllowanceRow]:
        """Return this month's remaining free units of a SKU, and the remaining credits and prepayments."""
        return self._api.bills_allowance(self.id, sku=sku).allowances

    def usage(self, meter: str, **query) -> list[UsageWindow]:
        """Return the usage of a meter. `query` accepts from_, to, window, zone, group_by, and filters such as region."""
        return self._api.bills_query_usage(self.id, meter=meter, **query).rows

    def bills(self) -> list[BillSummary]:
        """Return all issued bills, newest cycle first."""
        bills, token = [], None
        while token != "":
            page = self._api.bills_list(self.id, page_token=token)
            bills, token = bills + page.bills, page.next_page_token
        return bills

    def invoice_pdf(self, number: str, *, factur_x: bool = False) -> bytes:
        """Return an invoice or credit note as a PDF. It includes Factur-X data if the payer gets e-invoices.

        With `factur_x=True`, the call fails instead of returning a PDF without that data.
        """
        return self._print(number, "factur-x" if factur_x else "pdf", "application/pdf")

    def invoice_xml(self, number: str, syntax: Literal["ubl", "cii"] = "ubl") -> bytes:
        """Return an invoice or credit note as an EN 16931 e-invoice."""
        if syntax not in ("ubl", "cii"):
            raise ValueError(f'syntax must be "ubl" or "cii", not {syntax!r}')
        return self._print(number, syntax, "application/xml")

    def _print(self, number: str, format: str, media_type: str) -> bytes:
        template, path = "/v1/customers/{customer}/bills/{number}/print", {"customer": self.id, "number": number}
        return self._api._call("GET", template, path, {"format": format}, accept=media_type)


class _InThreads:
    """The methods of an object, each run in a thread."""

    def __init__(self, inner):
        self._inner = inner

    def __getattr__(self, name):
        member = getattr(self._inner, name)

        async def call(*arguments, **named):
            answer = await asyncio.to_thread(member, *arguments, **named)
            return _InThreads(answer) if isinstance(answer, Customer) else answer

        return call if callable(member) else member


class AsyncReckoner(_InThreads):
    """The asyncio client. Do not await `record` or `customer`. A full buffer raises instead of blocking."""

    def __init__(self, *arguments, **named):
        super().__init__(Reckoner(*arguments, **{"when_full": "raise", **named}))
        self.record, self.api = self._inner.record, _InThreads(self._inner.api)

    def customer(self, customer: str):
        return _InThreads(self._inner.customer(customer))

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
        client._lock, client._buffer = threading.Lock(), None
    _running.clear()


os.register_at_fork(after_in_child=_after_fork)
atexit.register(lambda: [client.close() for client in list(_running)])
