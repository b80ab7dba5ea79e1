"""Seven months in the life of a small installation, through the command line and HTTP.

A release's fixtures are the data that this scenario leaves behind. Add steps for each new stored feature. The features
of release 0.2.0 are in storefront.py, and those of 0.3.0 in self_serve.py and operations.py.
"""

import re
import shutil
import signal
from pathlib import Path
from typing import Any

import operations
import self_serve
import storefront
from harness import Failure, Installation, free_address, wait_until

CUSTOMERS = ["acme", "globex", "hooli", "included", "unrefunded", "abroad", "plain-1", "plain-2", "plain-3"]
CUSTOMERS += storefront.CUSTOMERS + self_serve.CUSTOMERS

# January to June are closed, and July is open.
OPEN_MONTH = 7

# The tests start at this time. Holds expire, and waiting rows of the usage archive are published, an hour after 09:00.
END = "2025-07-20T09:15:00"

HEADER = "id,account,service,usage_type,region,quantity,start\n"
USAGE = [
    ("web", "api", "calls", "eu", 900),
    ("web", "net", "bytes", "eu", 80),
    ("lab", "net", "bytes", "us", 70),
    ("lab", "db", "rows", "eu", 100),
    ("globex", "api", "calls", "eu", 500),
    ("hooli", "api", "calls", "eu", 1000),
    ("abroad", "books", "units", "us", 365),
    ("plain-1", "net", "bytes", "eu", 300),
    ("plain-2", "net", "bytes", "us", 40),
    ("plain-3", "net", "bytes", "eu", 1000),
]
EVENT = {
    "specversion": "1.0",
    "source": "web",
    "id": "e-1",
    "type": "calls",
    "subject": "globex",
    "time": "2025-07-15T10:00:00Z",
    "data": {"quantity": 250},
}


class Scenario:
    """Plays the scenario. `usage_files` names the pushed files, and `tokens` has each token's text by its name."""

    def __init__(self, installation: Installation) -> None:
        self.installation = installation
        self.usage_files: list[str] = []
        self.tokens: dict[str, str] = {}
        self.address = free_address()
        self.storefront = storefront.Storefront(installation, self.step)
        self.self_serve = self_serve.SelfServe(installation, self.step)
        self.operations = operations.Operations(installation, self.step)

    def play(self) -> None:
        """Leaves `data` after a crash in July, with a log tail, and `backup` from just before that tail."""
        installation, sandbox = self.installation, free_address()
        shutil.copytree(Path(__file__).parent / "inputs", installation.folder, dirs_exist_ok=True)
        installation.set_clock("2025-01-01T09:00:00")
        installation.spawn(f"sandbox --listen {sandbox}", "sandbox.log")
        installation.environment["RECKONER_NODE_PAYMENT_PROVIDER"] = f"http://{sandbox}"
        installation.environment["RECKONER_NODE_WEBHOOK_NETWORKS"] = "127.0.0.0/8"
        installation.environment["RECKONER_NODE_IDS_BYTES_MAX"] = str(storefront.IDS_BYTES_MAX)
        self.node = installation.serve("data", self.address, "--shards 2")

        self.sign_up()
        self.storefront.sign_up()
        self.operations.sign_up()
        for month in range(1, OPEN_MONTH):
            self.advance(f"2025-{month + 1:02}-06T09:00:00")
            self.await_renewal(f"2025-{month + 1:02}")
            self.before_close(month)
            self.step(f"cycles close --all --cycle 2025-{month:02}")
            self.after_close(month)

        installation.environment |= operations.PLAIN_BACKUPS
        self.advance("2025-07-07T09:00:00")
        self.operations.await_backups(1)
        self.operations.create_key()
        installation.environment |= operations.ENCRYPTED_BACKUPS
        self.advance("2025-07-20T09:00:00")
        self.operations.await_backups(2)

        self.open_month()
        installation.stop(self.node, signal.SIGKILL)
        self.operations.unblock_close()

    def before_close(self, month: int) -> None:
        self.push(f"usage-{month}.csv", USAGE, f"2025-{month:02}-20")
        if month == 1:
            self.operations.before_january_close()
        if month == 3:
            self.step("bills issue --customer acme --cycle 2025-03")
            self.push("after-interim.csv", USAGE[:1], "2025-03-25")
        if month == 6:
            self.self_serve.before_june_close()
        self.storefront.before_close(month)

    def after_close(self, month: int) -> None:
        if month == 1:
            self.collect()
            self.operations.after_january_close()
        if month == 2:
            self.reverse()
        if month == 3:
            self.await_bill("hooli", "shortfall")
        if month == 5:
            self.operations.start_archive()
            self.self_serve.in_june()
        if month == 6:
            self.self_serve.after_june_close()
            self.operations.lock_books()
        self.storefront.after_close(month)

    def step(self, line: str) -> Any:
        if line.startswith("usage push"):
            self.usage_files.append(line.split()[-1])
        return self.installation.json(line)

    def advance(self, now: str) -> None:
        self.installation.stop(self.node)
        self.installation.set_clock(now)
        self.node = self.installation.serve("data", self.address)

    def push(self, name: str, usage: list[tuple[str, str, str, str, int]], day: str) -> None:
        rows = [f"{name}/{at},{','.join(map(str, row))},{day}T10:00:00Z\n" for at, row in enumerate(usage)]
        (self.installation.folder / name).write_text(HEADER + "".join(rows))
        self.step(f"usage push -f {name}")

    def await_bill(self, customer: str, kind: str) -> None:
        def is_issued() -> bool:
            return any(
                bill["kind"] == kind for bill in self.installation.json(f"bills list --customer {customer}")["bills"]
            )

        wait_until(f"{customer} has a {kind} bill", is_issued)

    def await_renewal(self, cycle: str) -> None:
        """A timer bills globex's fee for the new cycle. Waiting for that bill fixes its order with the close."""
        wait_until(f"globex has a bill for {cycle}", lambda: storefront.bills(self.installation, "globex", cycle))

    def balance(self, customer: str) -> Any:
        return self.installation.json(f"payers show --customer {customer}")["payers"][0]["balances"][0]["balance"]

    def await_event(self, kind: str) -> None:
        wait_until(f"there is an event {kind}", lambda: self.installation.json(f"events list --type {kind}")["events"])

    def sign_up(self) -> None:
        self.step("validate -f documents.yaml")
        self.step("apply -f documents.yaml")
        self.step("accounts import customers.csv --catalogue simple --contracts contracts.yaml --close manual")
        self.step("subscriptions start basic --customer globex --from 2025-01-01 --at-once")
        self.await_bill("globex", "purchase")
        self.await_bill("hooli", "purchase")
        self.step("subscriptions change pro --customer globex --from 2025-03-11 --seats 3")
        self.step("instruments add visa --customer acme --card tok_visa")
        mandate = "--holder Globex --mandate M-1 --signed 2025-01-01"
        self.step(f"instruments add giro --customer globex --debit DE89370400440532013000 {mandate}")
        self.step("payers import -f opening.csv")

    def collect(self) -> None:
        self.step("payments pay --customer globex --reference now")
        creditor = "--creditor Example --iban IE29AIBK93115212345678 --creditor-id DE98ZZZ09999999999"
        self.step(f"bank file first --out first.xml {creditor}")
        self.step("bank import statement.xml")
        entry = re.findall(r"[0-9a-f]{20}", self.installation.run("work list"))[0]
        self.step(f"bank place {entry} --customer abroad")
        self.step("payments receive --customer included --amount 365 --reference cheque-1")
        self.step("payments receive --customer plain-2 --amount 10 --reference cheque-2")

    def reverse(self) -> None:
        """Refunds and corrections, after February's bills have credited the unused time of the yearly fees."""
        self.step("bills refund --customer included --bill included-0001 --amount 365 --reason goodwill")
        self.step("bills refund --customer abroad --bill abroad-0001 --amount 1000 --reason goodwill")
        self.step("bills refund --customer acme --bill acme-0002 --amount 20 --reason outage")
        self.step("bills refund --customer hooli --bill hooli-0001 --amount 50 --reason 'too much'")
        self.step("payments pay-back --customer included --reference cheque-3 --by-hand")
        self.push("late.csv", [USAGE[0], USAGE[9]], "2025-02-27")
        self.step("bills issue --customer acme --cycle 2025-02")
        self.step("bills issue --customer plain-3 --cycle 2025-02")
        self.step("payers write-off plain-3-0001 --customer plain-3")

    def open_month(self) -> None:
        wait_until("acme's card has paid all bills", lambda: self.balance("acme") == "0.00")
        roles = {"admin": "producer,reader,billing,operator,auditor,grant", "meter": "producer", "revoked": "reader"}
        for name, role in roles.items():
            self.tokens[name] = self.step(f"token create {name} --role {role}")["text"]
        self.step("token revoke revoked")
        self.step("payers hold dispute --customer hooli --reason review --until 2025-09-01")
        self.step("signals watch quota --customer acme --meter calls --limit 100")
        self.step(f"endpoints put shop --url http://{self.address}/hooks --type bill.* --off")
        self.push("usage-7.csv", USAGE, "2025-07-10")
        self.await_event("signal.raised")
        self.step("bills issue --customer hooli --cycle 2025-07")
        self.storefront.before_backup()
        self.self_serve.before_backup(self.tokens["admin"])
        self.operations.begin_close()
        self.step("cluster backup now")
        self.step("cluster backup --to backup")

        # A backup takes a snapshot of every shard, so these are only in the log.
        self.push("tail.csv", [USAGE[7]], "2025-07-15")
        self.step("payments receive --customer hooli --amount 12 --reference cheque-4")
        status, verdicts = self.installation.call("POST /v1/events", self.tokens["meter"], EVENT)
        if status != 200:
            raise Failure(f"the event was rejected: {verdicts}")
        self.storefront.after_backup()
        self.self_serve.after_backup(self.tokens["admin"])


def queries() -> list[str]:
    """Commands and HTTP calls that only read. Every later release has to give the same answers."""
    lines = ["accounts list", "catalogue list", "catalogue show shop", "payments list", "work list", "token list"]
    lines += ["endpoints list", "signals list", "signals watches --customer acme", "accounts show web"]
    lines += ["subscriptions list --customer globex", "bills explain --customer acme --cycle 2025-01"]
    lines += ["journal export --from 2025-01-01 --until 2025-08-01 --as hledger"]
    for customer in CUSTOMERS:
        lines += [f"{command} --customer {customer}" for command in ["bills list", "payers show --all", "events list"]]
        lines += [f"{command} --customer {customer} --cycle 2025-07" for command in ["usage get", "bills estimate"]]
    for customer in ["acme", "plain-1"]:
        lines += [f"bills show --customer {customer} --cycle 2025-{month:02}" for month in [1, 2, 6]]
        paths = ["", "/bills", f"/bills/{customer}-0001", f"/bills/{customer}-0001/lines/1", "/feed", "/payers"]
        paths += [
            "/documents",
            "/parties",
            "/estimate?cycle=2025-07",
            "/usage?meter=bytes&from=2025-01-01&to=2025-08-01",
        ]
        lines += [f"GET /v1/customers/{customer}{path}" for path in paths]
    paths = [
        "customers",
        "customers/globex/subscriptions",
        "customers/globex/allowance?cycle=2025-07",
        "customers/nobody",
    ]
    paths += ["catalogues", "payments", "openings", "work", "tokens", "cycles/2025-06", "exports/2025-02/bills"]
    return (
        lines
        + [f"GET /v1/{path}" for path in paths]
        + storefront.queries()
        + self_serve.queries()
        + operations.queries()
    )


def answer(installation: Installation, query: str, token: str) -> Any:
    if query.startswith("GET "):
        status, body = installation.call(query, token)
        return {"status": status, "body": body}
    return installation.json(query)
