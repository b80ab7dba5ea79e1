"""Every changing call and every automatic action, for customers whose first payments are 60 and 500 days old.

Each case has its own customers, because one call would bring back the archived data that the next one needs. All of
them return on 16 June 2027, when half of the month is left. A call costs 1.00, and the plan `pro` 30.00 a month.
"""

import fnmatch
import json
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import date, timedelta
from decimal import Decimal

from clock_node import SharedClockTest, choose_card
from harness import ROOT
from statements import ACCOUNT, statement, transfer

RETURN = date(2027, 6, 16)
AGES = (500, 60)
# The ledger forgets a finished payment after so many days, and can then neither refund nor correct it.
LEDGER_DAYS = 450
# June closes on 6 July.
LATER = "2027-07-07"

CUSTOMER = "/v1/customers/{customer}"
PAYER = CUSTOMER + "/payers/{payer}"
BILL = CUSTOMER + "/bills/{number}"
CYCLE = CUSTOMER + "/cycles/{cycle}"
IBAN = "DE89370400440532013000"

# The changing calls that no case makes. A prefix ends in `*`.
EXEMPT = {
    "they concern the cluster": ["/v1/cluster/*", "/v1/demo/node", "/v1/test-clock", "/v1/tokens*", "/v1/producers/*"],
    "they follow a restore": ["/v1/number-series/resume", "/v1/reconciliations"],
    "they concern all customers": ["/v1/catalogues/*", "/v1/books/locks/*", "/v1/endpoints/*", "/v1/mail/failures/*"],
    "they create customers": ["/v1/imports", "/v1/signups/bulk"],
    "they change nothing": ["/v1/documents/check", "/v1/documents/effect*", "/v1/books/journal"],
    "it needs a seller": [CUSTOMER + "/self-service/offers/*"],
}


class Visit:
    """The calls of one customer."""

    def __init__(self, test, name, age):
        self.test, self.name, self.age, self.since = test, name, age, str(RETURN - timedelta(age))
        self.top_up_bill, self.invoice = f"{name}-0001", f"{name}-0002"

    def fill(self, route, **parts):
        self.test.routes.add(route.split("?")[0])
        names = {"customer": self.name, "payer": self.name, "number": self.invoice, "cycle": self.since[:7]}
        return route.format(**names | {"id": "main", "name": self.name} | parts)

    def call(self, route, body=None, **parts):
        return self.test.request(self.fill(route, **parts), body)

    def subscription(self, action, **fields):
        return self.call(f"POST {CUSTOMER}/subscriptions/{{id}}", {"action": action} | fields)

    def top_up(self, amount, **fields):
        return self.call(f"POST {CUSTOMER}/top-ups", {"id": f"order-{amount}", "amount": amount} | fields)

    def auto_top_up(self, **fields):
        self.call(f"PUT {CUSTOMER}/auto-top-up", {"amount": 50, "below": 5} | fields)

    def use(self, quantity, **fields):
        self.call("POST /v1/events", self.test.event(self.name, quantity, **fields))

    def bill(self, amount):
        lines = [{"description": "Workshop", "unit_price": amount, "service": "training"}]
        self.call(f"POST {CUSTOMER}/invoices", {"reference": f"order-{amount}", "lines": lines})

    def credit_note(self, amount, part="", **parts):
        self.call(f"POST {BILL}{part}/refunds", {"amount": amount, "reason": "goodwill"}, **parts)

    def remove_card(self):
        self.call(f"DELETE {PAYER}/instruments/{{name}}", name="tok_visa")

    def add_card(self, token):
        self.call(f"PUT {PAYER}/instruments/{{name}}", {"kind": "card", "token": token}, name=token)

    def hierarchy(self, **cycles):
        return {"customer": self.name, "catalogue": "app", "cycles": {"first": self.since[:7]} | cycles}

    def last_payment(self):
        return self.test.feed(self.name, "types=payment.received")[-1]["data"]["payment"]

    def totals(self):
        """What the customer has paid since its return less cash refunds, and what it owes."""
        signs = {"payment.received": 1, "payment.returned": -1, "payback.paid": -1}
        events = self.test.feed(self.name, f"from={RETURN}&types=payment.*&types=payback.*")
        paid = sum(signs.get(event["type"], 0) * Decimal(event["data"].get("amount", 0)) for event in events)
        balances = self.call(f"GET {CUSTOMER}/payers")["payers"][0]["balances"]
        return paid, sum(Decimal(row["balance"]) for row in balances)


@dataclass
class Case:
    """A customer on the plan `free` has paid 10 for credit and 40 for an invoice by card. `before` follows that."""

    act: Callable[[Visit], object]
    # `Visit.totals` on the day of the return, and after the close of June.
    today: tuple[int, int] = (0, 0)
    later: tuple[int, int] | None = None
    # The prepaid credit on the day of the return. `None` if the customer has ended.
    credit: int | None = 10
    before: Callable[[Visit], object] = lambda _: None
    events: list[str] = field(default_factory=list)


CASES = {}


def case(**expected):
    return lambda act: CASES.setdefault(act.__name__, Case(act, **expected))


def leave_unpaid(visit):
    """Leaves a third bill, of 20, that is not collected."""
    visit.call(f"PUT {PAYER}", {"terms": "manual"})
    visit.bill(20)


# Purchases and plans. The prepaid 10 pay no fees.


@case(today=(25, 0), credit=35)
def top_up(visit):
    visit.test.assertEqual([visit.top_up(amount)["verdict"] for amount in (25, 10)], ["changed", "same"])


@case(today=(25, 0), credit=35)
def top_up_after_payment(visit):
    visit.top_up(25, after_payment=True)


@case(today=(25, 0), credit=35)
def own_top_up(visit):
    visit.call(f"POST {CUSTOMER}/self-service/credits", {"id": "more", "amount": 25})


@case(today=(15, 0), later=(15 + 30, 0))
def upgrade(visit):
    visit.subscription("change", plan="pro")


@case(today=(15, 0), later=(15 + 30, 0))
def upgrade_after_payment(visit):
    visit.subscription("change", plan="pro", after_payment=True)


@case(today=(15, 0), later=(15 + 30, 0))
def own_upgrade(visit):
    due = visit.call(f"POST {CUSTOMER}/self-service/plan/preview", {"plan": "pro"})["due"]
    visit.call(f"POST {CUSTOMER}/self-service/plan", {"plan": "pro", "expect": due})


@case(events=["subscription.changed", "subscription.ended"])
def pause_resume_cancel(visit):
    visit.subscription("pause")
    visit.subscription("resume", **{"from": "2027-06-20"})
    visit.subscription("cancel")


# Grants and documents. The prepaid 10 pay for what a credit or a coupon leaves.


@case(later=(30 - 5 - 10, 0), credit=0)
def credit(visit):
    visit.call(f"POST {CUSTOMER}/credits", {"id": "sorry", "amount": 5})
    visit.use(30)


@case(later=(30 // 2 - 10, 0), credit=0)
def coupon(visit):
    visit.call(f"POST {CUSTOMER}/coupons", {"id": "half", "percent": 50})
    visit.use(30)


@case(
    before=lambda visit: visit.call(f"POST {CUSTOMER}/coupons", {"id": "main", "percent": 50, "forever": True}),
    later=(30 - 10, 0),
    credit=0,
)
def end_grant(visit):
    visit.call(f"DELETE {CUSTOMER}/grants/{{id}}?until=2027-06")
    visit.use(30)


@case(later=(40 * 3 // 4 - 10, 0), credit=0)
def documents(visit):
    visit.call(f"PUT {CUSTOMER}", visit.hierarchy(grace="4d"))
    visit.call("POST /v1/documents", {"kind": "Hierarchy"} | visit.hierarchy(grace="3d"))
    discount = {"id": "deal", "mechanism": "percent", "kind": "cross_service", "percent": "25"}
    contract = visit.call(f"GET {CUSTOMER}/documents")["contracts"][-1]["document"]
    clauses = [discount, *contract.get("clauses", [])]
    visit.call(f"PUT {CUSTOMER}/contract", contract | {"effective": "2027-06", "clauses": clauses})
    visit.use(40)


@case()
def settings(visit):
    for route in ("POST /v1/customers", "POST /v1/signups"):
        details = {"customer": visit.name, "plan": "free", "at_once": True, "since": visit.since}
        visit.test.assertEqual(visit.call(route, details)["verdict"], "same")
    visit.call(f"PATCH {CUSTOMER}/profile", {"name": "New Name"})
    visit.call(f"PUT {CUSTOMER}/self-service/address", {"lines": ["New Road 1"]})
    visit.call(f"PUT {CUSTOMER}/watches/{{name}}", {"kind": "budget", "amount": 100})
    visit.call(f"DELETE {CUSTOMER}/watches/{{name}}")
    visit.call(f"POST {CUSTOMER}/sessions", {})
    visit.call(f"POST {CUSTOMER}/links", {})
    visit.call(f"DELETE {CUSTOMER}/links")


@case()
def accounts(visit):
    team, buyer = f"{visit.name}-team", f"{visit.name}-buyer"
    visit.call(f"POST {CUSTOMER}/accounts", {"id": team})
    visit.test.sign_up(buyer)
    visit.call("POST /v1/accounts/{account}/move", {"to": buyer, "at": "2027-07-01"}, account=team)


# Usage and bills


@case(credit=10 - 3 - 4)
def usage(visit):
    released, settled = (visit.test.event(visit.name, quantity) for quantity in (2, 3))
    visit.test.assertTrue(visit.call("POST /v1/authorizations", [released, settled])["allowed"])
    visit.call(f"DELETE /v1/authorizations?account={visit.name}&source=gw&id={released['id']}")
    visit.call("POST /v1/events", settled)
    row = {"id": visit.name, "account": visit.name, "service": "api", "usage_type": "calls", "quantity": "4"}
    visit.call("POST /v1/usage", {"producer": "batch", "rows": [row | {"start": settled["time"]}]})


@case(today=(25 - 10, 0), credit=0)
def interim_bill(visit):
    visit.use(25)
    visit.call(f"POST {CYCLE}/issue", cycle="2027-06")


@case(before=lambda visit: visit.use(1, type="unpriced"))
def closed_cycle(visit):
    visit.call(f"POST {CYCLE}/close")
    visit.call(f"POST {CYCLE}/issue")
    visit.call(f"DELETE {CYCLE}/unpriced")


@case(today=(70, 0))
def invoice(visit):
    visit.bill(70)


@case(today=(0, -15))
def credit_note(visit):
    visit.credit_note(15)


@case(today=(0, -15))
def line_credit_note(visit):
    visit.credit_note(15, "/lines/{line}", line=1)


@case(today=(0, -15))
def service_credit_note(visit):
    visit.credit_note(15, "/services/{service}", service="training")


@case(today=(0, -10), credit=0)
def undo_top_up(visit):
    visit.credit_note(10, number=visit.top_up_bill)


@case(before=lambda visit: visit.use(25), credit=0, events=["bill.issued"])
def void(visit):
    visit.call(f"POST {BILL}/void", {"reason": "Wrong address", "confirm": True}, number=f"{visit.name}-0003")


# Payments


@case(before=lambda visit: visit.credit_note(15), today=(-15, 0))
def cash_refund(visit):
    if visit.age > LEDGER_DAYS:
        problem = visit.test.rejection(visit.fill(f"POST {PAYER}/paybacks"), {"reference": "back"})
        visit.test.assertIn("refund the rest outside Reckoner", problem)
    visit.call(f"POST {PAYER}/paybacks", {"reference": "back", "by_hand": visit.age > LEDGER_DAYS})


@case(before=leave_unpaid, today=(20, 0))
def pay(visit):
    visit.call(f"POST {PAYER}/payments", {"reference": "now"})


@case(before=leave_unpaid, today=(20, 0))
def change_policy(visit):
    visit.call(f"PUT {PAYER}", {"terms": "standard"})


@case(before=leave_unpaid, today=(25, -5))
def receipt(visit):
    visit.call(f"POST {PAYER}/receipts", {"reference": "cheque", "amount": 25})


@case(before=leave_unpaid, events=["bill.written_off"])
def write_off(visit):
    visit.call(f"POST {PAYER}/write-offs", {"items": [f"{visit.name}-0003"]})


@case(before=leave_unpaid, today=(20, 0))
def checkout(visit):
    page = visit.call(f"POST {PAYER}/checkouts", {"purpose": "pay", "return_url": "https://app.example/billing"})
    visit.test.assertEqual(choose_card(page["url"], "tok_visa"), 303)
    visit.call(f"PUT {PAYER}/checkouts/{{id}}", id=page["id"])


@case(before=leave_unpaid, today=(20, 0))
def bank_transfer(visit):
    opening = 20 * AGES.index(visit.age)
    xml = statement([transfer(visit.name, 20, "Thank you")], OPBD=opening, CLBD=opening + 20).decode()
    body = {"xml": xml.replace("2026-10-06", str(RETURN)), "new_account": True}
    [entry] = visit.call("POST /v1/bank/statements", body)["entries"]
    visit.call("PUT /v1/bank/entries/{entry}", {"customer": visit.name}, entry=entry["id"])


@case(today=(0, 70), events=["payment.pending"])
def direct_debit(visit):
    visit.remove_card()
    mandate = {"iban": IBAN, "holder": "Holder", "mandate": visit.name.replace("_", "-"), "signed": str(RETURN)}
    visit.call(f"PUT {PAYER}/mandates/{{name}}", mandate | {"town": "Bonn", "country": "DE"})
    visit.bill(70)
    visit.call(f"POST {PAYER}/payments", {"reference": "now"})
    creditor = {"creditor": "Example", "iban": ACCOUNT, "creditor_id": "DE98ZZZ09999999999"}
    visit.call("PUT /v1/bank/files/{name}", creditor, name=mandate["mandate"])


@case(today=(70, 0))
def opening_balance(visit):
    visit.call(f"PUT {PAYER}/openings/{{name}}", {"amount": 70})


@case(today=(70, 0), events=["payer.hold"])
def hold(visit):
    visit.call(f"PUT {PAYER}/holds/{{name}}", {"reason": "Complaint", "until": "2027-08-01"})
    visit.bill(70)
    visit.call(f"DELETE {PAYER}/holds/{{name}}")


@case()
def report_fee(visit):
    route = visit.fill(f"POST {PAYER}/payments/{{payment}}", payment=visit.last_payment())
    status = visit.test.send(route, {"outcome": "received", "fee": 1})[0]
    fees = [event["data"]["amount"] for event in visit.test.feed(visit.name, f"from={RETURN}&types=payment.fee")]
    visit.test.assertEqual((status, fees), (404, []) if visit.age > LEDGER_DAYS else (200, ["1.00"]))


def object_to_payment(visit):
    visit.test.advance()
    outcome = {"outcome": "returned", "code": "MD06"}
    visit.call(f"POST {PAYER}/payments/{{payment}}", outcome, payment=visit.last_payment())


@case(before=object_to_payment, today=(40, 0))
def uphold(visit):
    visit.call(f"POST {PAYER}/uphold", {"items": [visit.invoice]})


# Leaving


@case(today=(25 - 10, 0), credit=None)
def end(visit):
    visit.use(25)
    visit.call(f"POST {CUSTOMER}/end", {})


@case(before=lambda visit: visit.call(f"POST {CUSTOMER}/end", {}), credit=None)
def erase(visit):
    visit.test.assertEqual(visit.call(f"POST {CUSTOMER}/erase", {})["payment_methods"], 1)


@case()
def delete(visit):
    visit.test.assertIn("IN_USE", visit.test.rejection(visit.fill(f"DELETE {CUSTOMER}")))


# Automatic actions


@case(before=Visit.auto_top_up, today=(50, 0), credit=10 - 8 + 50)
def automatic_top_up(visit):
    visit.use(8)


@case(today=(50, 0), credit=10 - 8 + 50)
def new_automatic_top_up(visit):
    visit.use(8)
    visit.auto_top_up(after_payment=True)


@case(before=Visit.auto_top_up, credit=10 - 8)
def stopped_automatic_top_up(visit):
    visit.call(f"DELETE {CUSTOMER}/auto-top-up")
    visit.use(8)


@case(
    before=lambda visit: visit.call(f"PUT {CUSTOMER}", visit.hierarchy(interim={"spend": "100"})),
    today=(150 - 10, 0),
    credit=0,
)
def threshold_bill(visit):
    visit.use(150)


@case(later=(25 - 10, 0), credit=0)
def close_and_collection(visit):
    visit.use(25)


@case(today=(0, 70), events=["payment.refused", "payer.step"])
def dunning(visit):
    visit.remove_card()
    visit.add_card("tok_no_funds")
    visit.bill(70)


@case(
    before=lambda visit: visit.call(f"PUT {CUSTOMER}/watches/{{name}}", {"kind": "low_balance", "amount": 5}),
    credit=10 - 8,
    events=["signal.raised"],
)
def alert(visit):
    visit.use(8)


class AgeTest(SharedClockTest):
    start = f"{RETURN - timedelta(max(AGES))}T09:00:00Z"

    def arrive(self, age):
        self.advance(f"{RETURN - timedelta(age)}T10:00:00Z")
        visits = [(Visit(self, f"{name}-{age}", age), case) for name, case in CASES.items()]
        for visit, _ in visits:
            self.sign_up(visit.name, "tok_visa", plan="free", at_once=True)
            visit.top_up(10, after_payment=True)
        self.advance()
        for visit, _ in visits:
            visit.bill(40)
        self.advance()
        for visit, case in visits:
            with self.subTest(visit.name):
                case.before(visit)
        return visits

    def test_age_changes_nothing(self):
        self.routes = set()
        visits = [visit for age in AGES for visit in self.arrive(age)]
        self.advance(f"{RETURN}T10:00:00Z")
        self.routes.clear()
        for visit, case in visits:
            with self.subTest(visit.name):
                case.act(visit)
        self.node.run("cycles close --all --cycle 2027-04")
        self.routes.add("POST /v1/cycles/{cycle}/close")

        self.advance(f"{RETURN}T11:00:00Z")
        for visit, case in visits:
            with self.subTest(visit.name, on=str(RETURN)):
                credit = None if case.credit is None else self.credit_left(visit.name)
                self.assertEqual((visit.totals(), credit), (case.today, case.credit))

        self.advance(LATER)
        for visit, case in visits:
            with self.subTest(visit.name, on=LATER):
                self.assertEqual(visit.totals(), case.later or case.today)
                types = {event["type"] for event in self.feed(visit.name, f"from={RETURN}")}
                self.assertLessEqual(set(case.events), types)
        self.assertNotIn("failing", self.node.run("work list", (0, 2)))
        self.assert_every_call_was_made()

    def assert_every_call_was_made(self):
        paths = json.loads((ROOT / "client/openapi.json").read_text())["paths"]
        for pattern in (pattern for patterns in EXEMPT.values() for pattern in patterns):
            exempt = fnmatch.filter(paths, pattern)
            self.assertTrue(exempt, f"{pattern} matches no route")
            paths = {path: verbs for path, verbs in paths.items() if path not in exempt}
        changing = {f"{verb.upper()} {path}" for path, verbs in paths.items() for verb in verbs if verb != "get"}
        self.assertEqual(changing - self.routes, set(), "add a case for these calls, or list them in EXEMPT")
