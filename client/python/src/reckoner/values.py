"""Numbers and instants on their way in and out. No number passes through a float."""

import dataclasses
import enum
import functools
import math
import re
import types
import typing
import uuid
from collections.abc import Mapping
from datetime import date, datetime, timezone
from decimal import Decimal, InvalidOperation

# A longer number is no quantity, but can be an id such as "12345e67".
QUANTITY_CHARS_MAX = 40

# The node reads these numbers as they are, and a `unique` meter tells "007" from "7".
NODE_NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]+)?")


def exact(number: int | Decimal | str) -> str:
    """The digits of a number, without an exponent."""
    if isinstance(number, float):
        raise TypeError(f'{number!r} is a float, which is not exact; use Decimal("{number!r}")')
    if isinstance(number, bool) or not isinstance(number, (int, Decimal, str)):
        raise TypeError(f"{number!r} is not a number; pass an int or a Decimal")
    try:
        value = Decimal(number)
    except InvalidOperation:
        value = Decimal("NaN")
    if not value.is_finite() or abs(value.adjusted()) > 99:
        raise ValueError(f"{number!r} is not a valid decimal number; write it like 12.5")
    digits = format(value, "f")
    return digits.rstrip("0").rstrip(".") if "." in digits else digits


def quantity_of(value: int | Decimal | str | uuid.UUID) -> str:
    """The digits of a number, or a text for a `unique` meter. The node rejects a text for any other meter."""
    if isinstance(value, uuid.UUID):
        return str(value)
    if not isinstance(value, str) or not value:
        return exact(value)
    if NODE_NUMBER.fullmatch(value):
        return value
    try:
        digits = exact(value)
    except ValueError:
        return value
    return digits if len(digits) <= QUANTITY_CHARS_MAX else value


def instant(at: datetime) -> str:
    """RFC 3339 in UTC."""
    if not isinstance(at, datetime):
        raise TypeError(f"{at!r} is not a datetime; pass one with a time zone, such as datetime.now(timezone.utc)")
    if at.utcoffset() is None:
        raise ValueError(f"{at} has no time zone, so its billing cycle is ambiguous; use datetime.now(timezone.utc)")
    return at.astimezone(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%f").rstrip("0").rstrip(".") + "Z"


def parse_instant(text: str) -> datetime:
    """Python keeps microseconds; further digits are cut off."""
    text = re.sub(r"\.(\d+)", lambda digits: "." + digits[1][:6].ljust(6, "0"), text)
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


def spell(value) -> str:
    """A name or a parameter as the API spells it. `str` alone gives "True", and "Meter.CALLS" for an enum member."""
    if isinstance(value, enum.Enum) and isinstance(value.value, str):
        return value.value
    return str(value).lower() if isinstance(value, bool) else str(value)


def encode(value):
    """A value as JSON has it."""
    if isinstance(value, enum.Enum):
        return encode(value.value)
    if isinstance(value, (float, Decimal)):
        return exact(value)
    if isinstance(value, date):
        return instant(value) if isinstance(value, datetime) else value.isoformat()
    if isinstance(value, dict):
        return {name: encode(own) for name, own in value.items() if own is not None}
    return [encode(own) for own in value] if isinstance(value, (list, tuple)) else value


def property_value(value):
    """A property as JSON has it. Nothing is billed by it, so it can be a float. JSON has no NaN, which becomes a text."""
    if isinstance(value, Mapping):
        return {spell(name): property_value(inner) for name, inner in value.items()}
    if isinstance(value, (list, tuple)):
        return [property_value(inner) for inner in value]
    if isinstance(value, float):
        return value if math.isfinite(value) else str(value)
    return str(value) if isinstance(value, uuid.UUID) else encode(value)


def decode(kind, value):
    """JSON as a value of that type. Unknown fields are skipped, and a list that an older node lacks is empty."""
    if isinstance(kind, types.UnionType) or typing.get_origin(kind) is typing.Union:
        kind = typing.get_args(kind)[0]
    if typing.get_origin(kind) is list:
        return [decode(typing.get_args(kind)[0], own) for own in value]
    if dataclasses.is_dataclass(kind):
        fields = [(name, own, name.rstrip("_")) for name, own in _hints(kind).items()]
        value = {key: [] for _, own, key in fields if typing.get_origin(own) is list} | value
        return kind(**{name: decode(own, value[key]) for name, own, key in fields if key in value})
    if kind is Decimal:
        return Decimal(value) if value else None
    return parse_instant(value) if kind is datetime else value


_hints = functools.cache(typing.get_type_hints)


def paginate(read_page, items: str):
    """Yield the items of each page. Only an empty token ends a list, since a page can be empty before the last."""
    token = None
    while True:
        page = read_page(token)
        yield from getattr(page, items)
        if not (token := page.next_page_token):
            return
