"""Verifies the Standard Webhooks signature of an event that Reckoner delivers."""

import base64
import hmac
import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, Protocol

from .values import parse_instant

TOLERANCE_SECONDS = 5 * 60


class Headers(Protocol):
    """A `dict`, or the request headers of a web framework."""

    def items(self) -> Iterable[tuple[str, Any]]: ...


class InvalidWebhook(Exception):
    """The request is not a recent webhook that was signed with the endpoint's secret."""


@dataclass(frozen=True, kw_only=True)
class Webhook:
    """An event, such as "payment.received". A repeated delivery has the same `id`."""

    id: str
    type: str
    timestamp: datetime
    data: dict[str, Any]


def verify_webhook(secret: str, headers: Headers, body: bytes | str, *, now: datetime | None = None) -> Webhook:
    """Return the event of a webhook request. `body` must be the request's body before any parsing.

    Raises `InvalidWebhook` if no signature matches, or if the request's time is more than five minutes from `now`.
    """
    if not isinstance(body, (bytes, bytearray, str)):
        raise TypeError(f"the body is a {type(body).__name__}; pass the bytes of the request, before any parsing")
    key, content = key_of(secret), body.encode() if isinstance(body, str) else body
    id, seconds, signatures = (header_of(headers, f"webhook-{name}") for name in ("id", "timestamp", "signature"))

    expected = b"v1," + base64.b64encode(hmac.digest(key, b".".join([id, seconds, content]), "sha256"))
    if not any(hmac.compare_digest(signature, expected) for signature in signatures.split()):
        raise InvalidWebhook("no signature matches; check the secret, and pass the body exactly as it was received")
    if not seconds.isdigit() or abs((now or datetime.now(timezone.utc)).timestamp() - int(seconds)) > TOLERANCE_SECONDS:
        raise InvalidWebhook("the webhook's timestamp is more than five minutes from this machine's time")
    event = json.loads(content, parse_float=Decimal)
    return Webhook(id=id.decode(), type=event["type"], timestamp=parse_instant(event["timestamp"]), data=event["data"])


def key_of(secret: str) -> bytes:
    encoded = secret.strip().rstrip("=")
    if not re.fullmatch(r"whsec_(?:[A-Za-z0-9+/]{4})+(?:[A-Za-z0-9+/]{2,3})?", encoded):
        raise ValueError("the signing secret must be `whsec_` followed by base64; copy it again")
    return base64.b64decode(encoded.removeprefix("whsec_") + "==")


def header_of(headers: Headers, wanted: str) -> bytes:
    value = " ".join(str(value) for name, value in headers.items() if name.lower() == wanted)
    if not value:
        raise InvalidWebhook(f"the request has no {wanted} header")
    return value.encode(errors="replace")
