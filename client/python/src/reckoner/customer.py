"""The calls about one customer."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Literal, cast
from uuid import UUID

from ._api import (
    AddAccountReply,
    AllowanceReply,
    AllowanceRow,
    Api,
    Bill,
    BillDetail,
    BillSummary,
    Checkout,
    CustomerProfile,
    EndCustomerReply,
    GrantReply,
    ProfileReply,
    QueryCostsReply,
    RemovalReply,
    SubscriptionPhase,
    SubscriptionReply,
    SubscriptionSummary,
    UsageWindow,
)
from .buffer import log
from .errors import Unavailable
from .values import exact

# A float is rejected, because it is not exact.
Number = int | Decimal | str
Day = date | str
GrantId = str | int | UUID


def decimal_of(number: Number | None) -> Decimal | None:
    return None if number is None else Decimal(exact(number))


def day_of(day: Day | None) -> str | None:
    return day.isoformat() if isinstance(day, date) else day


def id_of(id: GrantId) -> str:
    """The node rejects any other type. It would replace a missing id with the random idempotency key."""
    if id is None or id == "":
        raise TypeError("a grant needs an `id`, such as an order number, so that a repeated call grants nothing")
    return str(id) if isinstance(id, (int, UUID)) and not isinstance(id, bool) else cast(str, id)


def lines_of(address: str | Sequence[str] | None) -> list[str] | None:
    if address is None:
        return None
    if isinstance(address, (Mapping, set, frozenset, bytes)):
        example = '["1 Main Street", "Springfield, IL 62701"]'
        raise TypeError(f"the address is a {type(address).__name__}; pass its lines in order, such as {example}")
    return address.splitlines() if isinstance(address, str) else list(address)


def profile_of(reply: ProfileReply) -> CustomerProfile:
    for warning in reply.warnings:
        log.warning("%s", warning)
    return cast(CustomerProfile, reply.profile)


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
    """A handle for a customer. Its queries include all usage that has been flushed."""

    _api: Api
    id: str

    def profile(self) -> CustomerProfile:
        """Return the customer's legal and contact details."""
        return self._api.profiles_show(self.id)

    def link(
        self,
        allow: Sequence[Literal["credits", "plans", "cancel", "offers", "address", "records"]] = (),
        *,
        minutes: int | None = None,
    ) -> str:
        """Return the URL of the customer's own page, valid for an hour by default. Create one for each visit.

        Every link can read bills, pay them and replace the card. `allow` adds changes that the catalogue's
        `self_service` offers. `records` shows the customer's records in the usage archive, with all their properties.
        """
        return self._api.self_service_create_session(self.id, allow=list(allow), minutes=minutes).url

    def update_profile(
        self,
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
        metadata: Mapping[str, str | None] | None = None,
    ) -> CustomerProfile:
        """Change the profile, starting with the next bill. Omitted fields stay, and an empty value removes one."""
        lines = lines_of(address)
        reply = self._api.profiles_update(
            self.id,
            name=name,
            email=email,
            address=[""] if lines == [] else lines,
            city=city,
            postal_code=postal_code,
            state=state,
            country=country,
            tax_id=tax_id,
            language=language,
            metadata={key: "" if own is None else own for key, own in metadata.items()} if metadata else None,
        )
        return profile_of(reply)

    def subscribe(
        self,
        plan: str,
        *,
        seats: Number | None = None,
        on: Day | None = None,
        trial_until: Day | None = None,
        account: str | None = None,
        at_once: bool | None = None,
        parent: str | None = None,
        id: str = "main",
        dry_run: bool = False,
        expect: Number | None = None,
        after_payment: bool = False,
    ) -> SubscriptionReply:
        """Subscribe to a plan, by default from today. `at_once=False` defers advance fees to the cycle's bill.

        An add-on has an `id` of its own, and ends with the subscription that `parent` names.
        """
        return self._api.bills_change_subscription(
            self.id,
            id,
            action="start",
            plan=plan,
            seats=decimal_of(seats),
            from_=day_of(on),
            trial_until=day_of(trial_until),
            account=account,
            at_once=at_once,
            parent=parent,
            dry_run=dry_run,
            expect=decimal_of(expect),
            after_payment=after_payment,
        )

    def change_subscription(
        self,
        plan: str | None = None,
        *,
        seats: Number | None = None,
        on: Day | None = None,
        settle: Literal["time", "difference", "full", "next"] | None = None,
        trial_until: Day | None = None,
        id: str = "main",
        dry_run: bool = False,
        expect: Number | None = None,
        after_payment: bool = False,
    ) -> SubscriptionReply:
        """Change the plan or the seats. By default, an upgrade is prorated and a downgrade awaits the next period.

        `trial_until` starts, extends or shortens a trial. It is the first paid day, or "now".
        """
        return self._api.bills_change_subscription(
            self.id,
            id,
            action="change",
            plan=plan,
            seats=decimal_of(seats),
            from_=day_of(on),
            settle=settle,
            trial_until=day_of(trial_until),
            dry_run=dry_run,
            expect=decimal_of(expect),
            after_payment=after_payment,
        )

    def cancel_subscription(
        self,
        *,
        on: Day | None = None,
        settle: Literal["time", "next"] | None = None,
        id: str = "main",
        dry_run: bool = False,
    ) -> SubscriptionReply:
        """Cancel at the end of the period or, with `settle="time"`, as soon as the plan's notice period is over."""
        return self._api.bills_change_subscription(
            self.id, id, action="cancel", from_=day_of(on), settle=settle, dry_run=dry_run
        )

    def subscription(self, id: str = "main") -> SubscriptionSummary | None:
        """Return a subscription's plan, status and renewal date as of today, or None if there is none with this id."""
        summaries = self._api.bills_list_subscriptions(self.id).subscriptions or []
        return next((summary for summary in summaries if summary.id == id), None)

    def subscriptions(self) -> list[SubscriptionPhase]:
        """Return the plan, seats and status of each subscription over time."""
        return self._api.bills_list_subscriptions(self.id).phases

    def grant_credit(
        self,
        amount: Number,
        *,
        id: GrantId,
        text: str | None = None,
        effective: str | None = None,
        months: int | None = None,
        stage: Literal["before", "after"] | None = None,
    ) -> GrantReply:
        """Grant a credit, once for each `id`. It pays for charges until it is used up, or expires after `months`."""
        return self._api.amendments_grant_credit(
            self.id, id=id_of(id), amount=decimal_of(amount), text=text, effective=effective, months=months, stage=stage
        )

    def grant_coupon(
        self,
        *,
        id: GrantId,
        percent: Number | None = None,
        amount: Number | None = None,
        months: int | None = None,
        forever: bool = False,
        text: str | None = None,
        effective: str | None = None,
    ) -> GrantReply:
        """Take `percent` or `amount` off this cycle, off several `months` or `forever`, once for each `id`."""
        return self._api.amendments_grant_coupon(
            self.id,
            id=id_of(id),
            percent=decimal_of(percent),
            amount=decimal_of(amount),
            months=months,
            forever=forever,
            text=text,
            effective=effective,
        )

    def end_grant(self, id: GrantId, *, until: str | None = None) -> GrantReply:
        """End a credit or a coupon. `until` is the first cycle without it, and defaults to the next one."""
        return self._api.amendments_end_grant(self.id, id_of(id), until=until)

    def top_up(
        self,
        amount: Number,
        *,
        id: GrantId,
        prepayment: str | None = None,
        after_payment: bool = False,
        expires_after: str | None = None,
    ) -> GrantReply:
        """Sell prepaid credit, once for each `id`. `expires_after` is a time such as "12 months" or "90 days"."""
        return self._api.amendments_top_up(
            self.id,
            id=id_of(id),
            amount=decimal_of(amount),
            prepayment=prepayment,
            after_payment=after_payment or None,
            expires_after=expires_after,
        )

    def set_auto_top_up(
        self,
        amount: Number,
        *,
        below: Number,
        limit: int | None = None,
        prepayment: str | None = None,
        after_payment: bool = False,
        expires_after: str | None = None,
    ) -> GrantReply:
        """Buy `amount` whenever the prepaid balance is `below` a threshold, at most `limit` times (5) in a cycle."""
        return self._api.amendments_set_auto_top_up(
            self.id,
            amount=decimal_of(amount),
            below=decimal_of(below),
            limit=limit,
            prepayment=prepayment,
            after_payment=after_payment or None,
            expires_after=expires_after,
        )

    def stop_auto_top_up(self, *, prepayment: str | None = None) -> GrantReply:
        """Stop automatic top-ups. The balance remains."""
        return self._api.amendments_stop_auto_top_up(self.id, prepayment=prepayment)

    def set_low_balance_alert(self, below: Number) -> None:
        """Raise the event "signal.raised" whenever the credits and prepayments that are left fall below an amount."""
        self._api.events_put_watch(self.id, "low-balance", kind="low_balance", amount=decimal_of(below))

    def checkout(self, return_url: str, *, pay: bool = False) -> Checkout:
        """Return the payment provider's page on which the customer saves a card and, with `pay`, pays its open bills."""
        purpose = "pay" if pay else "save"
        return self._api.collection_create_checkout(self.id, self.id, purpose=purpose, return_url=return_url)

    def add_account(
        self, id: str, *, payer: str | None = None, group: str | None = None, from_: datetime | None = None
    ) -> AddAccountReply:
        """Add an account, whose usage is billed to this customer."""
        return self._api.amendments_add_account(self.id, id=id, payer=payer, group=group, from_=from_)

    def end(self, on: Day | None = None, *, confirm: bool = False) -> EndCustomerReply:
        """End the customer and issue its final bills. `on` is the first day without service, and defaults to now.

        An end that makes later years of a commitment due is rejected with the amount, unless you `confirm` it.
        """
        return self._api.offboarding_end(self.id, on=day_of(on), confirm=confirm or None)

    def withdraw_end(self) -> EndCustomerReply:
        """Withdraw an end that is scheduled for a later day."""
        return self._api.offboarding_end(self.id, withdraw=True)

    def delete(self) -> RemovalReply:
        """Delete a customer that has no usage, bills or payments."""
        return self._api.offboarding_delete(self.id)

    def erase(self) -> RemovalReply:
        """Erase the personal data of a customer that has ended. The result lists the data that remains."""
        return self._api.offboarding_erase(self.id)

    def estimate(self, cycle: str | None = None, payer: str | None = None) -> Estimate:
        """Estimate the bills of a cycle such as "2026-09" or "current". The default is the oldest open cycle."""
        bills = self._api.bills_estimate(self.id, cycle=cycle, payer=payer).bills
        return Estimate([bill.detail for bill in bills if bill.detail])

    def allowance(self, sku: str | None = None) -> list[AllowanceRow]:
        """Return this month's remaining free units of a SKU, and the remaining credits and prepayments."""
        return self._api.bills_allowance(self.id, sku=sku).allowances

    def entitlements(self, account: str | None = None) -> AllowanceReply:
        """Return the current plans, features, balances, caps and holds, of one account or of all."""
        return self._api.bills_allowance(self.id, account=account)

    def usage(self, meter: str, **query: Any) -> list[UsageWindow]:
        """Return the usage of a meter. `query` takes from_, to, window, zone, group_by and filters like region."""
        return self._api.bills_query_usage(self.id, meter=meter, **query).rows

    def costs(
        self,
        cycle: str | None = None,
        *,
        window: Literal["day", "cycle"] = "cycle",
        group_by: str | Sequence[str] = (),
        meter: str | None = None,
    ) -> QueryCostsReply:
        """Divide a cycle's usage charges by day and by dimensions like "attribute:model". The default is this cycle."""
        names = [group_by] if isinstance(group_by, str) else list(group_by)
        return self._api.costs_query(self.id, cycle=cycle, window=window, group_by=names, meter=meter)

    def bills(self) -> list[BillSummary]:
        """Return all issued bills, newest cycle first."""
        return self.invoices()

    def invoices(self, cycle: str | None = None, payer: str | None = None) -> list[BillSummary]:
        """Return the issued invoices and credit notes, newest cycle first."""
        bills: list[BillSummary] = []
        token = None
        while token != "":
            page = self._api.bills_list(self.id, cycle=cycle, payer=payer, page_token=token)
            bills, token = bills + page.bills, page.next_page_token
        return bills

    def issue_invoices(self, cycle: str | None = None) -> list[BillSummary]:
        """Bill a cycle's unbilled charges now, with one invoice per payer. The default is the oldest open cycle."""
        if cycle is None:
            cycles = self._api.documents_show_customer(self.id, page_size=1).customers[0].cycles
            cycle = next((own.cycle for own in cycles if own.state != "issued"), None)
        if cycle is None:
            return []
        reply = self._api.bills_issue(self.id, cycle)
        if reply.state == "closing":
            raise Unavailable(202, "OUTCOME_UNKNOWN", "the invoices are still being computed; see invoices()")
        return reply.bills

    def invoice(self, number: str) -> Bill:
        """Return an invoice or credit note. Its lines and totals are in `detail`."""
        return self._api.bills_show(self.id, number).bills[0]

    def invoice_pdf(self, number: str, *, factur_x: bool = False) -> bytes:
        """Return an invoice or credit note as a PDF. It includes Factur-X data if the payer gets e-invoices.

        With `factur_x=True`, the call fails instead of returning a PDF without that data.
        """
        return self._print(number, "factur-x" if factur_x else "pdf", "application/pdf")

    def invoice_xml(
        self, number: str, syntax: Literal["ubl", "cii", "peppol", "xrechnung", "xrechnung-cii", "xml"] = "ubl"
    ) -> bytes:
        """Return an invoice or credit note as an e-invoice. `xml` is UBL in the payer's profile."""
        if syntax not in ("ubl", "cii", "peppol", "xrechnung", "xrechnung-cii", "xml"):
            raise ValueError(
                f'syntax must be "ubl" or "cii", or one of peppol, xrechnung, xrechnung-cii and xml, not {syntax!r}'
            )
        return self._print(number, syntax, "application/xml")

    def _print(self, number: str, format: str, media_type: str) -> bytes:
        template, path = "/v1/customers/{customer}/bills/{number}/print", {"customer": self.id, "number": number}
        return cast(bytes, self._api._call("GET", template, path, {"format": format}, accept=media_type))
