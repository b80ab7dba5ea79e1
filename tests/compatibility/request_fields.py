"""The calls of release 0.3.0 whose requests have more fields than in 0.2.0, as its command line makes them.

That command line sends such a request to a path of its own if a newer field is set. A node that ignored the field would
still answer, so each step checks the field's effect.
"""

import json
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from harness import Installation, expect, wait_until

PLACE = {"city": "Denver", "postal_code": "80202", "state": "CO"}


class Calls:
    """Makes the calls for one new customer, whose first cycle is the current one."""

    def __init__(self, installation: Installation, token: str, customer: str, endpoint: str) -> None:
        self.installation, self.token, self.customer, self.endpoint = installation, token, customer, endpoint
        self.today = datetime.now(UTC).date()
        self.since, self.trial_until = self.today - timedelta(days=1), self.today + timedelta(days=10)
        self.terms = {"catalogue": "shop", "plan": "basic", "since": str(self.since), "country": "US"} | PLACE
        self.terms |= {"zone": "Asia/Tokyo", "day": "start", "at_once": "true", "trial_until": str(self.trial_until)}

    def json(self, line: str) -> Any:
        return self.installation.json(f"{line} --endpoint {self.endpoint}")

    def sign_up(self) -> int:
        """Returns the customer's shard, whose leader answers the calls that name the customer."""
        flags = " ".join(f"--{name.replace('_', '-')}={value}" for name, value in self.terms.items())
        self.json(f"customers create {self.customer} {flags}")
        return int(self.json(f"accounts show {self.customer}")["customers"][0]["shard"])

    def make_the_others(self) -> None:
        self.check_sign_up(self.customer)
        self.import_customer()
        self.update_profile()
        self.start_add_on()
        self.top_up()
        self.receive_payment()
        self.retract_usage()

    def place(self, customer: str) -> dict[str, str]:
        profile = self.json(f"customers show {customer}")["profile"]
        return {name: profile[name] for name in PLACE}

    def subscriptions(self, customer: str) -> dict[str, Any]:
        """Reads the contract's subscriptions with a request for the recent documents."""
        text = self.installation.run(f"subscriptions list --customer {customer} --yaml --endpoint {self.endpoint}")
        entries = [json.loads(line.removeprefix("  - ")) for line in text.splitlines()[1:]]
        return {entry["id"]: entry for entry in entries}

    def documents(self, customer: str) -> Any:
        self.installation.address = self.endpoint
        return self.installation.call(f"GET /v1/customers/{customer}/documents", self.token)[1]

    def check_sign_up(self, customer: str) -> None:
        expect(f"the place of {customer}", self.place(customer), PLACE)
        main = self.subscriptions(customer)["main"]
        expect("its subscription", (main["at_once"], main["trial_until"]), (True, str(self.trial_until)))
        cycles = self.documents(customer)["hierarchy"]["cycles"]
        expect("its calendar", (cycles["zone"], cycles.get("day", 1)), ("Asia/Tokyo", self.since.day))

    def import_customer(self) -> None:
        row = {"customer": f"{self.customer}-imported"} | self.terms
        (self.installation.folder / "import.csv").write_text(f"{','.join(row)}\n{','.join(row.values())}\n")
        self.json("customers import import.csv")
        self.check_sign_up(f"{self.customer}-imported")

    def update_profile(self) -> None:
        self.json(f"customers update {self.customer} --city Seattle --postal-code 98101 --state WA")
        expect("the new place", list(self.place(self.customer).values()), ["Seattle", "98101", "WA"])

    def start_add_on(self) -> None:
        trial = f"--trial-until {self.trial_until}"
        self.json(f"subscriptions start yearly --customer {self.customer} --id extra --parent main {trial}")
        expect("the add-on's parent", self.subscriptions(self.customer)["extra"]["parent"], "main")

    def top_up(self) -> None:
        self.json(f"instruments add visa --customer {self.customer} --card tok_visa")
        reply = self.json(f"customers top-up {self.customer} --id order --amount 20 --after-payment")
        expect("a top-up by card", reply["verdict"], "waiting")
        wait_until("the top-up is billed", lambda: self.json(f"bills list --customer {self.customer}")["bills"])

        self.json(f"customers auto-top-up {self.customer} --amount 10 --below 1 --after-payment")
        [clause] = self.documents(self.customer)["contracts"][-1]["document"]["clauses"]
        expect("automatic top-ups by card", clause["auto_top_up"]["after_payment"], True)

    def receive_payment(self) -> None:
        day = self.today - timedelta(days=3)
        self.json(f"payments receive --customer {self.customer} --amount 7 --reference cheque --date {day}")
        items = self.json(f"books receivables {day}")["rows"]
        expect(f"the cash on {day}", [item["open"] for item in items if item["customer"] == self.customer], ["-7.00"])

    def retract_usage(self) -> None:
        """A retraction is a row with its original's properties."""
        row = {"id": "call", "account": self.customer, "service": "api", "usage_type": "calls", "quantity": "5"}
        record = row | {"start": datetime.now(UTC).isoformat(), "properties": {"build": 41}}
        (self.installation.folder / "record.jsonl").write_text(json.dumps(record) + "\n")
        self.json("usage push -f record.jsonl")
        self.json(f"usage retract --customer {self.customer} --where build=41 --apply")
        records = self.json(f"usage records --customer {self.customer} --where build=41")["records"]
        expect("a record and its retraction", [Decimal(record["counted"]) for record in records], [5, -5])
