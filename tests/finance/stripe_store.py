"""Stores the objects of the fake Stripe account: its clock, ids, lists, expansion and events."""

import heapq
import random
import time
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase
from operator import itemgetter
from typing import Any

from stripe_parameters import API_VERSION, Json, StripeError

DAY = 86_400
EVENT_RETENTION = 30 * DAY
CREATED = itemgetter("created")


class Store:
    """Nested values are replaced and never changed in place, so a shallow copy of an object is a snapshot."""

    def __init__(self) -> None:
        self.offset = 0.0
        self.now = 0
        self.request: Json = {"id": None, "idempotency_key": None}
        self.objects: dict[str, Json] = {}
        # Objects in order of creation, by type and owner. The owner `None` lists all objects of the type.
        self.lists: defaultdict[tuple[str, str | None], list[Json]] = defaultdict(list)
        self._events: defaultdict[str, list[Json]] = defaultdict(list)
        self._sequence: dict[str, int] = {}
        self._timers: list[tuple[float, str, Callable[[], None]]] = []
        self._random = random.Random(0)

    def tick(self) -> None:
        """Reads the clock and runs the timers that are due, each at its own time."""
        self.request = {"id": None, "idempotency_key": None}
        now = time.time() + self.offset
        while self._timers and self._timers[0][0] <= now:
            due, _, action = heapq.heappop(self._timers)
            self.now = max(self.now, int(due))
            action()
        self.now = max(self.now, int(now))

    def schedule(self, due: float, action: Callable[[], None]) -> None:
        heapq.heappush(self._timers, (due, self.new_id("timer"), action))

    def new_id(self, prefix: str) -> str:
        # Stripe's ids are opaque, so these do not sort in order of creation.
        return f"{prefix}_{self._random.getrandbits(96):024x}"

    def add(self, kind: str, prefix: str, owner: str | None = None, /, **fields: Any) -> Json:
        item = {"id": self.new_id(prefix), "object": kind, "created": self.now, **fields}
        self.objects[item["id"]] = item
        self._sequence[item["id"]] = len(self._sequence)
        for key in {None, owner}:
            self.lists[kind, key].append(item)
        return item

    def find(self, kind: str, object_id: str, param: str | None = None) -> Json:
        """A missing object is a 404 if the path names it, and a 400 if the parameter `param` does."""
        item = self.objects.get(object_id)
        if item is None or item["object"] != kind:
            message = f"No such {kind}: '{object_id}'"
            raise StripeError(message, 400 if param else 404, code="resource_missing", param=param or "id")
        return item

    def retrieve(self, item: Json, params: Json) -> Json:
        return item

    def emit(self, event_type: str, item: Json, previous: Json | None = None) -> None:
        data = {"object": dict(item), **({"previous_attributes": previous} if previous else {})}
        event = self.add("event", "evt", type=event_type, data=data, request=self.request)
        event.update(api_version=API_VERSION, livemode=False, pending_webhooks=0)
        self._events[event_type].append(event)

    def update(self, item: Json, event_types: Iterable[str], /, **changes: Any) -> None:
        previous = {key: item.get(key) for key, value in changes.items() if item.get(key) != value}
        item.update(changes)
        for event_type in event_types:
            self.emit(event_type, item, previous if event_type.endswith((".updated", ".refunded")) else None)

    def forget_events(self) -> None:
        for event in self.lists.pop(("event", None), []):
            del self.objects[event["id"]]
        self._events.clear()

    def expand(self, item: Json, fields: list[str]) -> Json:
        """Returns a copy of `item` with one path expanded."""
        if not fields:
            return item
        field, *rest = fields
        value = item.get(field)
        if field == "refunds" and value is None:
            value = self.list_refunds({"payment_intent": item["payment_intent"]})
        if isinstance(value, list):
            return {**item, field: [self.expand(member, rest) for member in value]}
        if isinstance(value, str):
            value = self.objects[value]
        return {**item, field: value and self.expand(value, rest)}

    def list_intents(self, params: Json) -> Json:
        return self._owned_page("payment_intent", "customer", params)

    def list_refunds(self, params: Json) -> Json:
        return self._owned_page("refund", "payment_intent", params)

    def list_disputes(self, params: Json) -> Json:
        return self._owned_page("dispute", "payment_intent", params)

    def list_events(self, params: Json) -> Json:
        if "type" in params and "types" in params:
            raise StripeError("You may only specify one of these parameters: type, types.", param="type")
        # Only `type` takes a wildcard.
        names = params.get("types") or [name for name in self._events if fnmatchcase(name, params.get("type", "*"))]
        sources = [self._events.get(name, []) for name in set(names)]
        return self._page("event", sources, params, oldest=self.now - EVENT_RETENTION)

    def _owned_page(self, kind: str, owner: str, params: Json) -> Json:
        if owner in params:
            self.find(owner, params[owner], owner)
        return self._page(kind, [self.lists.get((kind, params.get(owner)), [])], params)

    def _page(self, kind: str, sources: list[list[Json]], params: Json, oldest: int = 0) -> Json:
        def position(item: Json) -> int:
            return self._sequence[item["id"]]

        limit, bounds = params.get("limit", 10), params.get("created", {})
        first = max(oldest, bounds.get("gte", 0), bounds.get("gt", -1) + 1)
        last = min(bounds.get("lte", self.now), bounds.get("lt", self.now + 1) - 1)
        cursor = len(self._sequence)
        if "starting_after" in params:
            item = self.find(kind, params["starting_after"], "starting_after")
            if item["created"] < oldest:
                raise StripeError(f"No such {kind}: '{item['id']}'", code="resource_missing", param="starting_after")
            cursor = position(item)

        found: list[Json] = []
        for items in sources:
            end = min(bisect_right(items, last, key=CREATED), bisect_left(items, cursor, key=position))
            found += items[max(bisect_left(items, first, key=CREATED), end - limit - 1) : end]
        found.sort(key=position, reverse=True)
        return {"object": "list", "data": found[:limit], "has_more": len(found) > limit, "url": f"/v1/{kind}s"}
