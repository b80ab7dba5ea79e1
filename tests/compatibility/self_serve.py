"""The scenario's customers for the features of release 0.3.0. Their catalogue is in inputs/self_serve.

| customer        | stored data                                                                               |
|-----------------|-------------------------------------------------------------------------------------------|
| wallet          | two top-ups, a credit, an automatic top-up rule, a cap, open holds and a balance alert    |
| team            | seat tiers and an add-on                                                                  |
| tokyo           | its own time zone and billing day, a trial, and a coupon that waits for the first charge  |
| seattle, denver | tax by a table of postal codes, and by state and city                                     |
| logger          | records with properties, a retraction, a backfill, and a price that changes in mid-month  |
| gauges          | a counter of every aggregation                                                            |
| minimum         | a monthly minimum, and a coupon that was ended                                            |
| committed       | a running commitment                                                                      |
| fleet           | too many accounts to be packed                                                            |
"""

import json
from collections.abc import Callable
from typing import Any

import storefront
from harness import Failure, Installation, wait_until

FOLDER = "self_serve"
CUSTOMERS = ["wallet", "team", "tokyo", "seattle", "denver", "logger", "gauges", "minimum", "committed", "fleet"]
HEADER = "id,account,service,usage_type,quantity,start,properties\n"

# A customer with more than 100 accounts is stored in full.
FLEET_ACCOUNTS = 101

# With 4,000 bytes of properties each, these records fill a block of the usage archive, which has 1 MiB.
LARGE_RECORDS = 280

# The call that is stored with an idempotency key: its request, its body and its headers.
LINK_CALL = ("POST /v1/customers/wallet/links", {"days": 30}, {"idempotency-key": "link-1"})


def event(name: str, tokens: int, time: str) -> dict[str, object]:
    """A usage event of `wallet`, which also serves as the request for its hold."""
    fields = {"specversion": "1.0", "source": "gateway", "id": name, "type": "tokens", "subject": "wallet"}
    return fields | {"time": time, "data": {"quantity": tokens}}


# The scenario places both holds within five minutes of this time.
HOLD = event("held", 2000, "2025-07-20T09:01:00Z")
TAIL_HOLD = event("tail-held", 1000, "2025-07-20T09:01:00Z")


def row(account: str, meter: str, quantity: object, start: str, **properties: object) -> str:
    """A row of a usage file, without its id."""
    service = "llm" if meter in ("tokens", "images") else "infra"
    cell = json.dumps(properties).replace('"', '""') if properties else ""
    return f'{account},{service},{meter},{quantity},2025-{start},"{cell}"'


JUNE = [
    row("wallet", "tokens", 3500, "06-10"),
    row("seattle", "tokens", 10000, "06-10"),
    row("denver", "tokens", 10000, "06-10"),
    row("logger", "tokens", 600, "06-05", build=40),
    row("logger", "tokens", 900, "06-10", build=41),
    row("logger", "tokens", 500, "06-20", build=42),
    row("gauges", "disk", 31, "06-16"),
    row("minimum", "tokens", 3000, "06-10"),
    row("committed", "tokens", 20000, "06-10"),
    row("fleet-1", "tokens", 100, "06-10"),
]
JULY = [
    row("wallet", "tokens", 1500, "07-10"),
    # 2 July 15:00 UTC is midnight in Tokyo, where July's cycle starts on the third.
    row("tokyo", "tokens", 700, "07-02T15:00:00Z"),
    row("seattle", "tokens", 20000, "07-10"),
    row("denver", "tokens", 30000, "07-10"),
    row("logger", "tokens", 100, "07-10", build=43, images=100),
    row("logger", "tokens", 200, "07-18", build=44, images=200),
    *(row("gauges", "requests", 9, "07-10") for _ in range(3)),
    row("gauges", "servers", 4, "07-10T10:00:00Z"),
    row("gauges", "servers", 2, "07-11T10:00:00Z"),
    row("gauges", "domains", 9, "07-10"),
    row("gauges", "domains", 7, "07-12"),
    *(row("gauges", "users", user, "07-10") for user in ["007", "7", "ada"]),
    row("gauges", "disk", 31, "07-12"),
    # The 95th percentile of July's 744 hours is the 38th highest, so one more hour makes it count.
    *(row("gauges", "link", 3, f"07-{10 + hour // 24}T{hour % 24:02}:00:00Z") for hour in range(37)),
    row("minimum", "tokens", 4000, "07-10"),
    row("committed", "tokens", 30000, "07-10"),
    *(row(f"fleet-{number}", "tokens", 10, "07-10") for number in range(FLEET_ACCOUNTS)),
]


class SelfServe:
    """The steps of these customers. `Scenario` calls the methods around June's close and the backup."""

    def __init__(self, installation: Installation, step: Callable[[str], Any]) -> None:
        self.installation, self.step = installation, step
        self.folder = installation.folder / FOLDER
        self.link: Any = None

    def in_june(self) -> None:
        """Runs on 6 June."""
        self.step(f"apply -f {FOLDER}/documents.yaml")
        self.step(
            f"catalogue import-tax cloud -f {FOLDER}/washington.csv --effective 2025-06 --rates-as fraction --apply"
        )
        terms = "--catalogue cloud --since 2025-06-01 --close manual"
        self.step(f"customers import {FOLDER}/customers.csv {terms}")
        fleet = {"kind": "Hierarchy", "customer": "fleet", "catalogue": "cloud"}
        accounts = [{"id": f"fleet-{number}"} for number in range(FLEET_ACCOUNTS)]
        cycles = {"first": "2025-06", "close": "manual"}
        (self.folder / "fleet.json").write_text(json.dumps(fleet | {"accounts": accounts, "cycles": cycles}))
        self.step(f"apply -f {FOLDER}/fleet.json")

        self.step(f"customers create wallet --plan metered {terms}")
        self.step("instruments add visa --customer wallet --card tok_visa")
        self.purchase("wallet", "customers top-up wallet --id order-1 --amount 100 --after-payment")
        self.step("customers coupon minimum --id trial --amount 5 --forever")

    def before_june_close(self) -> None:
        self.push("june", JUNE)

    def after_june_close(self) -> None:
        """Runs on 6 July."""
        self.step("catalogue set-price cloud images --from 2025-07-16 --rate 0.03")
        self.step("customers end-grant minimum --id trial --until 2025-07")
        self.step("usage retract --customer logger --meter tokens --cycle 2025-06 --where build=41 --apply")
        self.step("bills issue --customer logger --cycle 2025-06")

        terms = "--catalogue cloud --plan seats --close manual"
        self.purchase("team", f"customers create team {terms} --seats 7 --at-once")
        self.purchase("team", "subscriptions start support --customer team --id support --parent main")
        calendar = "--since 2025-07-03 --zone Asia/Tokyo --day 3"
        self.step(f"customers create tokyo {terms} {calendar} --trial-until 2025-07-22")
        self.step("customers coupon tokyo --id welcome --percent 50 --effective first_charge")

    def before_backup(self, token: str) -> None:
        """Runs on 20 July. The snapshots and the backup hold these changes."""
        self.push("july", JULY)
        self.step("usage backfill --customer logger --meter images --from-meter tokens --quantity images --apply")
        # A query of the archive publishes the rows that wait, so none may follow.
        self.push("large", [row("logger", "tokens", 1, "07-19", prompt="x" * 3980)] * LARGE_RECORDS)

        self.step("customers credit wallet --id welcome --amount 5")
        self.step("customers auto-top-up wallet --amount 50 --below 1 --after-payment")
        self.step("signals watch low --customer wallet --low-balance 2")
        self.hold(HOLD, token)
        request, body, headers = LINK_CALL
        self.link = self.call(request, token, body, headers)

    def after_backup(self, token: str) -> None:
        """Runs on 20 July. Only the log holds these changes."""
        self.purchase("wallet", "customers top-up wallet --id order-2 --amount 25")
        self.hold(TAIL_HOLD, token)
        self.push("tail", [row("logger", "tokens", 400, "07-19", build=45)])
        self.step("customers update seattle --city Yakima --postal-code 98901")

    def purchase(self, customer: str, line: str) -> None:
        """Runs a command, which may create the customer, and waits for the purchase bill that follows from it."""
        is_new = line.startswith("customers create")
        count = 0 if is_new else len(storefront.bills(self.installation, customer))
        self.step(line)
        wait_until(f"'{line}' is billed", lambda: len(storefront.bills(self.installation, customer)) > count)

    def hold(self, request: object, token: str) -> None:
        answer = self.call("POST /v1/authorizations?feature=large&ttl=3600", token, request)
        if not answer["allowed"]:
            raise Failure(f"the hold was denied: {answer}")

    def call(self, request: str, token: str, body: object, headers: dict[str, str] | None = None) -> Any:
        status, answer = self.installation.call(request, token, body, headers)
        if status != 200:
            raise Failure(f"{request} returned {status}: {answer}")
        return answer

    def push(self, name: str, rows: list[str]) -> None:
        text = HEADER + "".join(f"{FOLDER}/{name}/{at},{cells}\n" for at, cells in enumerate(rows))
        (self.folder / f"{name}.csv").write_text(text)
        self.step(f"usage push -f {FOLDER}/{name}.csv")


def queries() -> list[str]:
    """Commands and HTTP calls that read these features, in addition to those that run for every customer."""
    lines = ["customers allowance wallet", "customers totals wallet", "signals watches --customer wallet"]
    lines += ["catalogue show cloud", "customers show tokyo", "customers show seattle"]
    lines += [f"subscriptions list --customer {customer}" for customer in ["team", "tokyo"]]
    lines += [f"bills show --customer {customer} --cycle 2025-06" for customer in ["wallet", "seattle", "logger"]]
    lines += ["usage costs --customer logger --cycle 2025-07", "usage records --customer logger --cycle 2025-06"]
    paths = [f"customers/{customer}/documents" for customer in ["wallet", "team", "tokyo", "minimum"]]
    return lines + [f"GET /v1/{path}" for path in [*paths, "customers/wallet/self-service"]]
