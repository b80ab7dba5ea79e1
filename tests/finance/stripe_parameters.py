"""Decodes and validates the parameters of the fake Stripe API, and defines its errors.

Each endpoint lists a subset of its real parameters. Every other parameter is rejected.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qsl

API_VERSION = "2026-12-16.endive"

Json = dict[str, Any]
# Converts a decoded form value. The second argument is the parameter's full name, for errors.
Parser = Callable[[Any, str], Any]


class StripeError(Exception):
    """An error response. `fields` holds the members of its `error` object."""

    def __init__(self, message: str, status: int = 400, **fields: Any) -> None:
        super().__init__(message)
        self.status = status
        self.fields: Json = {"type": "invalid_request_error", "message": message, **fields}
        if "code" in fields:
            self.fields["doc_url"] = "https://stripe.com/docs/error-codes/" + fields["code"].replace("_", "-")


def missing(name: str) -> StripeError:
    return StripeError(f"Missing required param: {name}.", code="parameter_missing", param=name)


def decode_form(encoded: str) -> Json:
    """Decodes bracketed names into nested dictionaries. An array becomes a dictionary keyed by index."""
    form: Json = {}
    for name, value in parse_qsl(encoded, keep_blank_values=True):
        if not re.fullmatch(r"[^\[\]]+(\[[^\[\]]*\])*", name):
            raise StripeError(f"Invalid parameter name: {name}", param=name)
        *parents, leaf = name.replace("]", "").split("[")
        node = form
        for parent in parents:
            node = node.setdefault(parent or str(len(node)), {})
            if not isinstance(node, dict):
                raise StripeError(f"Invalid parameter: {name} conflicts with an earlier value.", param=name)
        node[leaf or str(len(node))] = value
    return form


def text(longest: int = 5000, pattern: str = ".*", kind: str = "string") -> Parser:
    def parse(value: Any, name: str) -> str:
        if value == "":
            raise StripeError(f"{name} cannot be an empty string.", code="parameter_invalid_empty", param=name)
        if not isinstance(value, str) or not re.fullmatch(pattern, value, re.DOTALL):
            raise StripeError(f"Invalid {kind}: {value}", param=name)
        if len(value) > longest:
            raise StripeError(f"Invalid {kind}: must be at most {longest} characters.", param=name)
        return value

    return parse


def integer(least: int = 0, most: int = 2**63 - 1) -> Parser:
    def parse(value: Any, name: str) -> int:
        if not isinstance(value, str) or not re.fullmatch(r"-?[0-9]{1,19}", value):
            raise StripeError(f"Invalid integer: {value}", code="parameter_invalid_integer", param=name)
        if not least <= int(value) <= most:
            raise StripeError(f"{name} must be from {least} to {most}.", code="parameter_invalid_integer", param=name)
        return int(value)

    return parse


def choice(*options: str) -> Parser:
    def parse(value: Any, name: str) -> str:
        if value not in options:
            raise StripeError(f"Invalid {name}: must be one of {', '.join(options)}", param=name)
        return str(value)

    return parse


def array(item: Parser, longest: int = 100) -> Parser:
    def parse(value: Any, name: str) -> list[Any]:
        if not isinstance(value, dict) or set(value) != {str(index) for index in range(len(value))}:
            raise StripeError("Invalid array", param=name)
        if len(value) > longest:
            raise StripeError(f"Array {name} exceeds {longest} elements.", param=name)
        return [item(value[str(index)], f"{name}[{index}]") for index in range(len(value))]

    return parse


def record(*required: str, **members: Parser) -> Parser:
    def parse(value: Any, name: str) -> Json:
        def path(key: str) -> str:
            return f"{name}[{key}]" if name else key

        if not isinstance(value, dict):
            raise StripeError("Invalid object", param=name)
        for key in value:
            if key not in members:
                raise StripeError(f"Received unknown parameter: {path(key)}", code="parameter_unknown", param=path(key))
        for key in required:
            if key not in value:
                raise missing(path(key))
        return {key: members[key](member, path(key)) for key, member in value.items()}

    return parse


def boolean(value: Any, name: str) -> bool:
    if value not in ("true", "false", "True", "False"):
        raise StripeError(f"Invalid boolean: {value}", param=name)
    return value in ("true", "True")


def off_session(value: Any, name: str) -> bool:
    return value in ("one_off", "recurring") or boolean(value, name)


def currency(value: Any, name: str) -> str:
    return str(text(pattern="[A-Za-z]{3}", kind="currency")(value, name)).lower()


def url(value: Any, name: str) -> str:
    if not re.fullmatch(r"[A-Za-z][A-Za-z0-9+.-]*://\S+", TEXT(value, name)):
        raise StripeError("Not a valid URL", code="url_invalid", param=name)
    return str(value)


def metadata(value: Any, name: str) -> Json:
    if value == "":
        return {}
    if not isinstance(value, dict):
        raise StripeError("Invalid object", param=name)
    if len(value) > 50:
        raise StripeError("Metadata can have up to 50 keys.", param=name)
    for key, member in value.items():
        if len(key) > 40:
            raise StripeError(f"Metadata keys can have up to 40 characters: {key}", param=name)
        if not isinstance(member, str) or len(member) > 500:
            raise StripeError(f"Metadata values must be strings of up to 500 characters: {key}", param=name)
    # An empty value unsets its key.
    return {key: member for key, member in value.items() if member}


def created(value: Any, name: str) -> Json:
    if isinstance(value, str):
        return dict.fromkeys(("gte", "lte"), INTEGER(value, name))
    return dict(record(gt=INTEGER, gte=INTEGER, lt=INTEGER, lte=INTEGER)(value, name))


def removed_method_types(value: Any, name: str) -> None:
    raise StripeError(
        f"{name} is no longer supported. Use allowed_payment_method_types.",
        code="payment_method_types_no_longer_supported",
        param=name,
    )


TEXT = text()
INTEGER = integer()
EMAIL = text(512, r"[^@\s]+@[^@\s]+", "email address")
METHOD_TYPES = array(choice("card", "link", "sepa_debit", "us_bank_account"))
PAGE = {"limit": integer(1, 100), "starting_after": TEXT, "created": created}
PAYMENT_OPTIONS = {
    "capture_method": choice("automatic", "automatic_async"),
    "receipt_email": EMAIL,
    "setup_future_usage": choice("off_session", "on_session"),
}
PAYMENT_LABELS = {"description": text(1000), "metadata": metadata, "statement_descriptor_suffix": text(22)}
CONFIRMATION = {
    **PAYMENT_OPTIONS,
    "allowed_payment_method_types": METHOD_TYPES,
    "error_on_requires_action": boolean,
    "off_session": off_session,
    "payment_method": TEXT,
    "payment_method_types": removed_method_types,
    "return_url": url,
}
PRICE = record(
    "currency",
    "product_data",
    "unit_amount",
    currency=currency,
    product_data=record("name", name=TEXT, description=TEXT, metadata=metadata),
    unit_amount=INTEGER,
)

# The type of object behind each expandable field.
EXPANDABLE = {
    "charge": {
        "balance_transaction": "balance_transaction",
        "customer": "customer",
        "payment_intent": "payment_intent",
        "refunds": "list of refund",
    },
    "checkout.session": {"customer": "customer", "payment_intent": "payment_intent", "setup_intent": "setup_intent"},
    "dispute": {"charge": "charge", "payment_intent": "payment_intent"},
    "payment_intent": {"customer": "customer", "latest_charge": "charge", "payment_method": "payment_method"},
    "payment_method": {"customer": "customer"},
    "refund": {
        "balance_transaction": "balance_transaction",
        "charge": "charge",
        "failure_balance_transaction": "balance_transaction",
        "payment_intent": "payment_intent",
    },
    "setup_intent": {"customer": "customer", "payment_method": "payment_method"},
}


def expansion(root: str) -> Parser:
    def parse(value: Any, name: str) -> list[str]:
        fields = str(TEXT(value, name)).split(".")
        if len(fields) > 4:
            raise StripeError(f"You cannot expand more than 4 levels of a property: {value}")
        kind = root
        for field in fields:
            is_list = kind.startswith("list of ")
            targets = {"data": kind.removeprefix("list of ")} if is_list else EXPANDABLE.get(kind, {})
            if field not in targets:
                raise StripeError(f"This property cannot be expanded ({value}).")
            kind = targets[field]
        return fields

    return parse


@dataclass
class Endpoint:
    action: str  # The method of `Account` that serves the endpoint.
    kind: str  # The type of object in the response.
    parse: Parser


def endpoint(action: str, kind: str, /, *required: str, **members: Parser) -> Endpoint:
    return Endpoint(action, kind, record(*required, expand=array(expansion(kind)), **members))


ENDPOINTS = {
    "POST /v1/customers": endpoint(
        "create_customer", "customer", description=TEXT, email=EMAIL, metadata=metadata, name=text(256)
    ),
    "GET /v1/payment_methods/{id}": endpoint("retrieve", "payment_method"),
    "POST /v1/payment_intents": endpoint(
        "create_intent",
        "payment_intent",
        "amount",
        "currency",
        amount=integer(1),
        automatic_payment_methods=record("enabled", enabled=boolean, allow_redirects=choice("always", "never")),
        confirm=boolean,
        currency=currency,
        customer=TEXT,
        **CONFIRMATION,
        **PAYMENT_LABELS,
    ),
    "GET /v1/payment_intents": endpoint("list_intents", "list of payment_intent", customer=TEXT, **PAGE),
    "GET /v1/payment_intents/{id}": endpoint("retrieve", "payment_intent"),
    "POST /v1/payment_intents/{id}/confirm": endpoint("confirm_intent", "payment_intent", **CONFIRMATION),
    "POST /v1/payment_intents/{id}/cancel": endpoint(
        "cancel_intent",
        "payment_intent",
        cancellation_reason=choice("abandoned", "duplicate", "fraudulent", "requested_by_customer"),
    ),
    "POST /v1/refunds": endpoint(
        "create_refund",
        "refund",
        amount=integer(1),
        charge=TEXT,
        metadata=metadata,
        payment_intent=TEXT,
        reason=choice("duplicate", "fraudulent", "requested_by_customer"),
    ),
    "GET /v1/refunds": endpoint("list_refunds", "list of refund", payment_intent=TEXT, **PAGE),
    "GET /v1/refunds/{id}": endpoint("retrieve", "refund"),
    "GET /v1/disputes": endpoint("list_disputes", "list of dispute", payment_intent=TEXT, **PAGE),
    "GET /v1/events": endpoint("list_events", "list of event", type=TEXT, types=array(TEXT, 20), **PAGE),
    "POST /v1/checkout/sessions": endpoint(
        "create_session",
        "checkout.session",
        "mode",
        "success_url",
        allowed_payment_method_types=METHOD_TYPES,
        cancel_url=url,
        client_reference_id=text(200),
        currency=currency,
        customer=TEXT,
        expires_at=INTEGER,
        line_items=array(record("price_data", "quantity", price_data=PRICE, quantity=integer(1))),
        metadata=metadata,
        mode=choice("payment", "setup"),
        payment_intent_data=record(**PAYMENT_OPTIONS, **PAYMENT_LABELS),
        setup_intent_data=record(description=text(1000), metadata=metadata),
        success_url=url,
    ),
    "GET /v1/checkout/sessions/{id}": endpoint("retrieve", "checkout.session"),
    "POST /v1/checkout/sessions/{id}/expire": endpoint("expire_session", "checkout.session"),
}
