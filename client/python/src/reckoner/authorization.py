"""Asks before serving: holds usage for a block of work, and then settles or releases it."""

import asyncio
import json
from collections.abc import Callable, Generator
from dataclasses import dataclass
from decimal import Decimal
from typing import Any
from urllib.parse import urlencode

from ._api import AuthorizeReply
from .buffer import log
from .errors import ReckonerError, Unavailable
from .transport import Transport
from .values import decode, exact, spell

Number = int | Decimal | str
Event = dict[str, Any]


class Denied(Exception):
    """The usage is not allowed. `reason` is "cap", "feature", "unpriced", "dunning" or "ended".

    `decision.resets` is the time at which a cap starts again.
    """

    def __init__(self, decision: AuthorizeReply) -> None:
        super().__init__(decision)
        self.decision, self.reason, self.cap = decision, decision.reason, decision.cap

    def __str__(self) -> str:
        return f"{self.reason}: {self.decision.detail}"


@dataclass(frozen=True)
class Connection:
    """The parts of a client that an authorization needs."""

    transport: Transport
    queue: Callable[[Event], object]
    timeout: float

    def call(self, verb: str, query: dict[str, object], events: list[Event] | None = None) -> object:
        path = "/v1/authorizations?" + urlencode(
            {name: spell(value) for name, value in query.items() if value is not None}
        )
        body = None if events is None else json.dumps(events).encode()
        headers = {"content-type": "application/json"} if body else {}
        return self.transport.call(verb, path, body, headers, self.timeout, is_deadline=True)


class Authorization:
    """Authorized usage. A `with` block settles it at its end, or releases it if the block raises."""

    def __init__(self, connection: Connection, events: list[Event], decision: AuthorizeReply | None) -> None:
        self._connection, self._open = connection, events
        # None if the cluster did not answer and `on_unavailable` is "allow".
        self.decision = decision
        # The quantities to report, by meter. They start as the authorized ones.
        self.quantities: dict[str, Number] = {event["type"]: event["data"].get("quantity", 1) for event in events}
        # The amount to report instead of the authorized one, for a meter that counts amounts.
        self.amount: Number | None = None

    @property
    def quantity(self) -> Number:
        """The quantity to report, if there is only one meter."""
        return self.quantities[self._only_meter()]

    @quantity.setter
    def quantity(self, quantity: Number) -> None:
        self.quantities[self._only_meter()] = quantity

    def settle(self) -> None:
        """Queue the usage, as `record` does. A quantity of zero is released instead. Later calls do nothing."""
        unknown = self.quantities.keys() - {event["type"] for event in self._open} if self._open else set()
        amount = {} if self.amount is None else {"amount": exact(self.amount)}
        for event in list(self._open):
            quantity = exact(self.quantities[event["type"]])
            if Decimal(quantity):
                self._connection.queue({**event, "data": {**event["data"], "quantity": quantity, **amount}})
                self._open.remove(event)
        self.release()
        if unknown:
            raise ValueError(f"meter {min(unknown)!r} was not authorized; report its usage with record()")

    def release(self) -> None:
        """Give up the usage that is not settled. If the cluster does not answer, the holds expire."""
        events, self._open = self._open, []
        try:
            for event in events:
                self._connection.call(
                    "DELETE", {"account": event["subject"], "source": event["source"], "id": event["id"]}
                )
        except ReckonerError as error:
            log.warning("could not release a hold, so it will expire: %s", error)

    def __enter__(self) -> "Authorization":  # noqa: PYI034 - typing.Self needs Python 3.11
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        try:
            if kind is None:
                self.settle()
        finally:
            self.release()

    def _only_meter(self) -> str:
        if len(self.quantities) != 1:
            advice = "use `quantities` for several" if self.quantities else "this call holds nothing"
            raise TypeError(f"`quantity` needs a hold on exactly one meter; {advice}")
        return next(iter(self.quantities))


class PendingAuthorization:
    """An authorization of the asyncio client. Use it with `async with`, or await it."""

    def __init__(self, ask: Callable[[], Authorization]) -> None:
        self._ask = ask

    def __await__(self) -> Generator[Any, None, Authorization]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Authorization:
        self._hold = await asyncio.to_thread(self._ask)
        return self._hold

    async def __aexit__(self, kind: object, *_: object) -> None:
        # A task that is cancelled now must still report its usage.
        await asyncio.shield(asyncio.to_thread(self._hold.__exit__, kind))


def authorize(
    connection: Connection, events: list[Event], query: dict[str, object], on_unavailable: str
) -> Authorization:
    if on_unavailable not in ("raise", "allow"):
        raise ValueError('on_unavailable must be "raise" or "allow"')
    decision: AuthorizeReply | None = None
    try:
        decision = decode(AuthorizeReply, connection.call("POST", query, events))  # type: ignore[no-untyped-call]
    except Unavailable:
        if on_unavailable == "raise":
            raise
    if decision and not decision.allowed:
        raise Denied(decision)
    if query["count"] and not query["dry_run"] and not decision:
        Authorization(connection, events, None).settle()
    return Authorization(connection, [] if query["count"] or query["dry_run"] else events, decision)
