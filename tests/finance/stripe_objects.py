"""The behaviour of the fake Stripe account: payments, refunds, disputes and Checkout Sessions."""

import time
from decimal import ROUND_HALF_UP, Decimal

from stripe_parameters import Json, StripeError, missing
from stripe_store import DAY, Store

# The error code and message of each card behaviour. The behaviour's name is the decline code.
DECLINES = {
    "insufficient_funds": ("card_declined", "Your card has insufficient funds."),
    "stolen_card": ("card_declined", "Your card was declined."),
    "expired_card": ("expired_card", "Your card has expired."),
    "authentication_required": ("authentication_required", "Your card was declined. It requires authentication."),
}
MINIMUM_CHARGES = {"gbp": 30, "dkk": 250, "nok": 300, "sek": 300, "hkd": 400, "mxn": 1000}  # Otherwise 50.
THREE_DECIMALS = ("bhd", "jod", "kwd", "omr", "tnd")
MAXIMUM_CHARGE = 99_999_999
ASYNC_CAPTURE_SECONDS = 2
DISPUTE_FEE = 1500

OPEN_INTENT = ("requires_payment_method", "requires_confirmation", "requires_action")
CHARGED_BACK = ("needs_response", "under_review", "appeal_needs_response", "appeal_under_review", "lost")
NO_FUNDS_MOVED = ("warning_needs_response", "warning_under_review", "warning_closed", "prevented")
CLOSED_DISPUTE = ("won", "lost", "warning_closed", "prevented")
CONFIRMATION_OPTIONS = ("allowed_payment_method_types", "capture_method", "receipt_email", "setup_future_usage")


def rounded(amount: Decimal) -> int:
    return int(amount.to_integral_value(ROUND_HALF_UP))


def pick(source: Json, *keys: str) -> Json:
    """Returns the named members, with null for those that are absent."""
    return {key: source.get(key) for key in keys}


def check_last_digit(amount: int, currency: str) -> None:
    if currency in THREE_DECIMALS and amount % 10:
        raise StripeError(f"An amount in {currency} must be divisible by 10.", param="amount")


def check_amount(amount: int, currency: str) -> None:
    check_last_digit(amount, currency)
    minimum = MINIMUM_CHARGES.get(currency, 50)
    if amount < minimum:
        raise StripeError(f"Amount must be at least {minimum} ({currency}).", code="amount_too_small", param="amount")
    if amount > MAXIMUM_CHARGE:
        raise StripeError(f"Amount must be no more than {MAXIMUM_CHARGE}.", code="amount_too_large", param="amount")


def unexpected_state(message: str, intent: Json) -> StripeError:
    details = {"payment_intent": dict(intent)} if "id" in intent else {}
    return StripeError(message, 400, code="payment_intent_unexpected_state", **details)


def method_types(params: Json) -> list[str]:
    """The account has cards enabled, and Klarna as its payment method that redirects."""
    if params.get("allowed_payment_method_types"):
        if "card" not in params["allowed_payment_method_types"]:
            raise StripeError("No allowed payment method type is enabled.", param="allowed_payment_method_types")
        return ["card"]
    automatic = params.get("automatic_payment_methods") or {"enabled": True}
    return ["card", "klarna"] if automatic["enabled"] and automatic.get("allow_redirects") != "never" else ["card"]


class Account(Store):
    def __init__(self, settlement: tuple[str, str] | None) -> None:
        super().__init__()
        self._settlement = settlement
        self._behaviours: dict[str, str] = {}
        self._spent_methods: set[str] = set()
        self._session_payments: dict[str, Json] = {}

    # Customers and cards

    def create_customer(self, params: Json) -> Json:
        customer = self.add("customer", "cus", **pick(params, "description", "email", "name"))
        self.update(customer, ["customer.created"], balance=0, livemode=False, metadata=params.get("metadata", {}))
        return customer

    def create_card(self, behaviour: str, customer_id: str | None) -> Json:
        if behaviour != "ok" and behaviour not in DECLINES:
            raise ValueError(f"unknown card behaviour: {behaviour}")
        card = {"brand": "visa", "country": "US", "funding": "credit", "last4": "4242"}
        expiry = {"exp_month": 12, "exp_year": time.gmtime(self.now).tm_year + 3}
        method = self.add("payment_method", "pm", type="card", card=card | expiry, customer=customer_id)
        method.update(billing_details=pick({}, "address", "email", "name", "phone"), livemode=False, metadata={})
        self._behaviours[method["id"]] = behaviour
        if customer_id:
            self.emit("payment_method.attached", method)
        return method

    def _check_method(self, method_id: str, customer_id: str | None) -> None:
        owner = self.find("payment_method", method_id, "payment_method")["customer"]
        if owner and owner != customer_id:
            message = f"PaymentMethod {method_id} belongs to Customer {owner}, who must be on the PaymentIntent."
            raise StripeError(message, param="payment_method")
        if method_id in self._spent_methods:
            message = f"PaymentMethod {method_id} was used without being attached to a Customer and cannot be reused."
            raise StripeError(message, param="payment_method")

    # Payment intents

    def create_intent(self, params: Json) -> Json:
        for name in ("off_session", "return_url", "error_on_requires_action"):
            if name in params and not params.get("confirm"):
                raise StripeError(f"{name} can only be passed when confirm is true.", param=name)
        if "allowed_payment_method_types" in params and "automatic_payment_methods" in params:
            raise StripeError(
                "Specify only one of these parameters: allowed_payment_method_types, automatic_payment_methods.",
                param="allowed_payment_method_types",
            )
        check_amount(params["amount"], params["currency"])
        if "customer" in params:
            self.find("customer", params["customer"], "customer")
        if "payment_method" in params:
            self._check_method(params["payment_method"], params.get("customer"))
        if params.get("confirm"):
            self._check_confirmation(params, params)

        intent = self._add_intent(params)
        return self._attempt(intent, params) if params.get("confirm") else intent

    def _add_intent(self, params: Json) -> Json:
        automatic = {"allow_redirects": "always", "enabled": True, **params.get("automatic_payment_methods", {})}
        intent = self.add(
            "payment_intent",
            "pi",
            params.get("customer"),
            **pick(params, "amount", "currency", "customer", "description", "payment_method", "receipt_email"),
            **pick(params, "allowed_payment_method_types", "setup_future_usage", "statement_descriptor_suffix"),
            **pick({}, "canceled_at", "cancellation_reason", "last_payment_error", "latest_charge", "next_action"),
            amount_capturable=0,
            amount_received=0,
            automatic_payment_methods=None if params.get("allowed_payment_method_types") else automatic,
            capture_method=params.get("capture_method", "automatic_async"),
            confirmation_method="automatic",
            livemode=False,
            metadata=params.get("metadata", {}),
            payment_method_types=method_types(params),
            status="requires_confirmation" if "payment_method" in params else "requires_payment_method",
        )
        self.update(intent, ["payment_intent.created"], client_secret=self.new_id(intent["id"] + "_secret"))
        return intent

    def confirm_intent(self, intent: Json, params: Json) -> Json:
        if intent["status"] not in OPEN_INTENT:
            raise unexpected_state(f"You cannot confirm this PaymentIntent: its status is {intent['status']}.", intent)
        self._check_confirmation(intent, params)
        intent.update({key: params[key] for key in (*CONFIRMATION_OPTIONS, "payment_method") if key in params})
        intent["payment_method_types"] = method_types(intent)
        return self._attempt(intent, params)

    def _check_confirmation(self, intent: Json, params: Json) -> None:
        merged = intent | params
        if "klarna" in method_types(merged) and not params.get("off_session") and "return_url" not in params:
            raise StripeError("This PaymentIntent accepts payment methods that redirect, so it needs a `return_url`.")
        if not merged.get("payment_method"):
            raise unexpected_state("You cannot confirm this PaymentIntent: it has no payment method.", intent)
        if params.get("off_session") and merged.get("setup_future_usage"):
            raise StripeError("You cannot confirm with `off_session=true` when `setup_future_usage` is set.")
        self._check_method(merged["payment_method"], intent.get("customer"))

    def _attempt(self, intent: Json, params: Json) -> Json:
        behaviour = self._behaviours[intent["payment_method"]]
        intent.update(last_payment_error=None, next_action=None)
        unattended = params.get("off_session") or params.get("error_on_requires_action")
        if behaviour == "ok":
            self._succeed(intent)
        elif behaviour == "authentication_required" and not unattended:
            kind = "redirect_to_url" if "return_url" in params else "use_stripe_sdk"
            details = {"url": "https://hooks.stripe.invalid/" + intent["id"], **pick(params, "return_url")}
            action = {"type": kind, kind: details}
            self.update(intent, ["payment_intent.requires_action"], status="requires_action", next_action=action)
        else:
            raise self._decline(intent, behaviour)
        return intent

    def _add_charge(self, intent: Json, paid: bool) -> Json:
        charge = self.add(
            "charge",
            "ch",
            **pick(intent, "amount", "currency", "customer", "description", "metadata", "payment_method"),
            **pick({}, "balance_transaction", "failure_code", "failure_message"),
            amount_captured=intent["amount"] if paid else 0,
            amount_refunded=0,
            captured=paid,
            disputed=False,
            livemode=False,
            paid=paid,
            payment_intent=intent["id"],
            payment_method_details={"type": "card", "card": self.objects[intent["payment_method"]]["card"]},
            refunded=False,
            status="succeeded" if paid else "failed",
        )
        intent["latest_charge"] = charge["id"]
        return charge

    def _decline(self, intent: Json, decline_code: str) -> StripeError:
        code, message = DECLINES[decline_code]
        charge = self._add_charge(intent, paid=False)
        outcome = {"network_status": "declined_by_network", "reason": decline_code, "type": "issuer_declined"}
        self.update(charge, ["charge.failed"], failure_code=code, failure_message=message, outcome=outcome)

        method = dict(self.objects[intent["payment_method"]])
        error = StripeError(message, 402, type="card_error", code=code, decline_code=decline_code)
        error.fields.update(charge=charge["id"], payment_method=method)
        intent.update(status="requires_payment_method", payment_method=None, last_payment_error=dict(error.fields))
        self.emit("payment_intent.payment_failed", intent)
        error.fields["payment_intent"] = dict(intent)
        return error

    def _succeed(self, intent: Json) -> None:
        charge = self._add_charge(intent, paid=True)
        charge["outcome"] = {"network_status": "approved_by_network", "reason": None, "type": "authorized"}
        if intent["capture_method"] == "automatic":
            self._capture(charge, [])
        else:
            due = time.time() + self.offset + ASYNC_CAPTURE_SECONDS
            self.schedule(due, lambda: self._capture(charge, ["charge.updated"]))
        self.emit("charge.succeeded", charge)

        method = self.objects[intent["payment_method"]]
        if not method["customer"] and intent["customer"] and intent["setup_future_usage"]:
            self.update(method, ["payment_method.attached"], customer=intent["customer"])
        if not method["customer"]:
            self._spent_methods.add(method["id"])
        self.update(intent, ["payment_intent.succeeded"], status="succeeded", amount_received=intent["amount"])

    def cancel_intent(self, intent: Json, params: Json) -> Json:
        if intent["status"] not in OPEN_INTENT:
            raise unexpected_state(f"You cannot cancel this PaymentIntent: its status is {intent['status']}.", intent)
        intent.update(pick(params, "cancellation_reason"), last_payment_error=None, next_action=None)
        self.update(intent, ["payment_intent.canceled"], status="canceled", canceled_at=self.now)
        return intent

    # Balance transactions

    def _settle(self, amount: int, currency: str) -> Json:
        """Converts an amount to the settlement currency. The rate relates minor units, as `exchange_rate` does."""
        if self._settlement is None or self._settlement[0] == currency:
            return {"amount": amount, "currency": currency, "exchange_rate": None}
        target, rate = self._settlement
        return {"amount": rounded(amount * Decimal(rate)), "currency": target, "exchange_rate": float(rate)}

    def fee(self, charge: Json) -> int:
        return rounded(self._settle(charge["amount"], charge["currency"])["amount"] * Decimal("0.029")) + 30

    def _add_transaction(self, category: str, source: Json, amount: int, fee: int = 0) -> Json:
        settled = self._settle(amount, source["currency"])
        details = [{"amount": fee, "currency": settled["currency"], "type": "stripe_fee"}]
        return self.add(
            "balance_transaction",
            "txn",
            **settled,
            available_on=self.now + 2 * DAY,
            balance_type="payments",
            fee=fee,
            fee_details=details if fee else [],
            net=settled["amount"] - fee,
            reporting_category=category,
            source=source["id"],
            status="pending",
            type="adjustment" if source["object"] == "dispute" else category,
        )

    def _capture(self, charge: Json, event_types: list[str]) -> None:
        if charge["balance_transaction"] is None:
            transaction = self._add_transaction("charge", charge, charge["amount"], self.fee(charge))
            self.update(charge, event_types, balance_transaction=transaction["id"])

    # Refunds

    def _paid_charge(self, intent_id: str) -> Json:
        intent = self.find("payment_intent", intent_id, "payment_intent")
        if intent["status"] != "succeeded":
            raise StripeError(f"PaymentIntent {intent_id} does not have a successful charge.")
        return self.objects[intent["latest_charge"]]

    def create_refund(self, params: Json) -> Json:
        if ("charge" in params) == ("payment_intent" in params):
            raise StripeError("Provide exactly one of these parameters: payment_intent, charge.")
        if "charge" in params:
            charge = self.find("charge", params["charge"], "charge")
        else:
            charge = self._paid_charge(params["payment_intent"])
        if not charge["paid"]:
            raise StripeError(f"Charge {charge['id']} failed and cannot be refunded.", param="charge")
        if any(each["status"] in CHARGED_BACK for each in self.lists.get(("dispute", charge["payment_intent"]), [])):
            raise StripeError(f"Charge {charge['id']} has been charged back.", code="charge_disputed")
        left = charge["amount"] - charge["amount_refunded"]
        if left == 0:
            raise StripeError(f"Charge {charge['id']} has already been refunded.", code="charge_already_refunded")
        amount = params.get("amount", left)
        if not 0 < amount <= left:
            raise StripeError(f"Refund amount ({amount}) is greater than unrefunded amount ({left}).", param="amount")

        self._capture(charge, ["charge.updated"])
        check_last_digit(amount, charge["currency"])
        refund = self.add("refund", "re", charge["payment_intent"], amount=amount, charge=charge["id"])
        refund.update(pick(charge, "currency", "customer", "payment_intent", "payment_method"))
        refund.update(pick(params, "reason"), metadata=params.get("metadata", {}), status="succeeded")
        transaction = self._add_transaction("refund", refund, -amount)
        self.update(refund, ["refund.created"], balance_transaction=transaction["id"])
        total = charge["amount_refunded"] + amount
        self.update(charge, ["charge.refunded"], amount_refunded=total, refunded=amount == left)
        return refund

    def fail_refund(self, refund: Json) -> None:
        if refund["status"] != "succeeded":
            raise ValueError(f"{refund['id']} has already failed")
        charge = self.objects[refund["charge"]]
        charge.update(amount_refunded=charge["amount_refunded"] - refund["amount"], refunded=False)
        self.update(
            refund,
            ["refund.updated", "charge.refund.updated", "refund.failed"],
            failure_balance_transaction=self._add_transaction("refund_failure", refund, refund["amount"])["id"],
            failure_reason="expired_or_canceled_card",
            status="failed",
        )

    # Disputes

    def create_dispute(self, intent_id: str, amount: int | None, status: str) -> Json:
        charge = self._paid_charge(intent_id)
        self._capture(charge, ["charge.updated"])
        charge["disputed"] = True
        dispute = self.add(
            "dispute",
            "du",
            intent_id,
            **pick(charge, "currency", "payment_intent"),
            amount=charge["amount"] if amount is None else amount,
            balance_transactions=[],
            charge=charge["id"],
            enhanced_eligibility_types=[],
            evidence={},
            evidence_details={"due_by": self.now + 9 * DAY, "has_evidence": False, "past_due": False},
            livemode=False,
            metadata={},
            reason="fraudulent",
        )
        self.set_dispute(dispute, status)
        return dispute

    def set_dispute(self, dispute: Json, status: str) -> None:
        if status not in (*CHARGED_BACK, *NO_FUNDS_MOVED, "won"):
            raise ValueError(f"unknown dispute status: {status}")
        transactions = list(dispute["balance_transactions"])
        event_types = [] if "status" in dispute else ["created"]
        withdrawn = len(transactions) % 2 == 1
        if status in NO_FUNDS_MOVED and transactions:
            raise ValueError(f"a chargeback cannot become {status}")

        if not withdrawn and (status in CHARGED_BACK or (status == "won" and not transactions)):
            fee = 0 if transactions else DISPUTE_FEE
            transactions.append(self._add_transaction("dispute", dispute, -dispute["amount"], fee))
            event_types.append("funds_withdrawn")
            withdrawn = True
        if withdrawn and status == "won":
            # Stripe keeps the dispute fee.
            transactions.append(self._add_transaction("dispute_reversal", dispute, dispute["amount"]))
            event_types.append("funds_reinstated")
        if status in CLOSED_DISPUTE:
            event_types.append("closed")
        elif "status" in dispute:
            event_types.append("updated")
        self.update(
            dispute,
            [f"charge.dispute.{name}" for name in event_types],
            balance_transactions=transactions,
            is_charge_refundable=status not in CHARGED_BACK,
            status=status,
        )

    # Checkout Sessions

    def create_session(self, params: Json) -> Json:
        currency, total = self._session_total(params)
        if "customer" in params:
            self.find("customer", params["customer"], "customer")
        expires_at = params.get("expires_at", self.now + DAY)
        if not self.now + 1800 <= expires_at <= self.now + DAY:
            raise StripeError("expires_at must be from 30 minutes to 24 hours after creation.", param="expires_at")

        session = self.add(
            "checkout.session",
            "cs_test",
            **pick(params, "allowed_payment_method_types", "cancel_url", "client_reference_id", "customer"),
            **pick(params, "mode", "success_url"),
            **pick({}, "payment_intent", "setup_intent"),
            amount_subtotal=total,
            amount_total=total,
            currency=currency,
            expires_at=expires_at,
            livemode=False,
            metadata=params.get("metadata", {}),
            payment_method_types=method_types(params),
            payment_status="unpaid" if total else "no_payment_required",
            status="open",
            ui_mode="hosted_page",
        )
        session["url"] = "https://checkout.stripe.invalid/c/pay/" + session["id"]
        if params["mode"] == "setup":
            session["setup_intent"] = self._add_setup_intent(session, params.get("setup_intent_data", {}))["id"]
        else:
            # The payment intent exists only after the cardholder pays.
            self._session_payments[session["id"]] = params.get("payment_intent_data", {})
        self.schedule(expires_at, lambda: self._expire_session(session))
        return session

    def _session_total(self, params: Json) -> tuple[str | None, int | None]:
        foreign = ("line_items", "payment_intent_data") if params["mode"] == "setup" else ("setup_intent_data",)
        for name in foreign:
            if name in params:
                raise StripeError(f"You cannot pass {name} in {params['mode']} mode.", param=name)
        if params["mode"] == "setup":
            if "currency" not in params and "allowed_payment_method_types" not in params:
                raise missing("currency")
            return params.get("currency"), None

        if "line_items" not in params:
            raise missing("line_items")
        items = params["line_items"]
        currency = params.get("currency", items[0]["price_data"]["currency"])
        if any(item["price_data"]["currency"] != currency for item in items):
            raise StripeError("All line items must be in the currency of the Checkout Session.", param="line_items")
        total = sum(item["price_data"]["unit_amount"] * item["quantity"] for item in items)
        check_amount(total, currency)
        return currency, total

    def _add_setup_intent(self, session: Json, options: Json) -> Json:
        setup = self.add("setup_intent", "seti", **pick(session, "customer", "livemode", "payment_method_types"))
        setup.update(pick(options, "description"), metadata=options.get("metadata", {}), usage="off_session")
        self.update(setup, ["setup_intent.created"], payment_method=None, status="requires_payment_method")
        return setup

    def expire_session(self, session: Json, _params: Json) -> Json:
        if session["status"] != "open":
            raise StripeError(f"This Checkout Session is {session['status']}, so it cannot be expired.")
        self._expire_session(session)
        return session

    def _expire_session(self, session: Json) -> None:
        if session["status"] == "open":
            if session["setup_intent"]:
                self.update(self.objects[session["setup_intent"]], ["setup_intent.canceled"], status="canceled")
            self.update(session, ["checkout.session.expired"], status="expired", url=None)

    def finish_session(self, session: Json, behaviour: str) -> None:
        if session["status"] != "open":
            raise ValueError(f"{session['id']} is {session['status']}")
        if session["mode"] == "setup":
            method = self.create_card(behaviour, session["customer"])
            setup = self.objects[session["setup_intent"]]
            self.update(setup, ["setup_intent.succeeded"], payment_method=method["id"], status="succeeded")
        else:
            params = pick(session, "allowed_payment_method_types", "currency", "customer")
            params.update(amount=session["amount_total"], payment_method=self.create_card(behaviour, None)["id"])
            intent = self._add_intent(params | self._session_payments.pop(session["id"]))
            self._succeed(intent)
            session.update(payment_intent=intent["id"], payment_status="paid")
        self.update(session, ["checkout.session.completed"], status="complete", url=None)
