"""The scenario's steps for what an operator and an accountant store from release 0.3.0 on.

| subject           | stored data                                                                              |
|-------------------|------------------------------------------------------------------------------------------|
| usage archive     | Parquet files, a sealed block of waiting rows, and further rows in the snapshots and log |
| scheduled backups | a plain one of 7 July, an encrypted one of 20 July, and an incremental one after it      |
| books             | a lock of May, and the archived payments of the customer `cheque`, one with a value date |
| close in progress | December 2024, in a bulk close and in the close of a single customer                     |
"""

from collections.abc import Callable
from typing import Any

import storefront
from harness import Installation, wait_until

FOLDER = "operations"
HEADER = "id,account,service,usage_type,region,quantity,start\n"

# The cluster stores an absolute path. This one names the node's working folder, wherever the fixtures are unpacked.
ARCHIVE = "/proc/self/cwd/archive"

REPOSITORY = "scheduled"
KEY_FILE = "backup.key"
PLAIN_BACKUPS = {"RECKONER_NODE_BACKUP_TO": REPOSITORY}
ENCRYPTED_BACKUPS = PLAIN_BACKUPS | {"RECKONER_NODE_BACKUP_KEY_FILE": KEY_FILE}

CLOSING_CYCLE = "2024-12"
# The customers whose bills of that cycle are not issued yet, with their calls.
CLOSING = {"closing-bulk": 300, "closing-single": 20}


def await_close(installation: Installation) -> None:
    """Waits until a node that was started on the stored data has finished the close in progress."""
    wait_until("the close has ended", lambda: all(storefront.bills(installation, customer) for customer in CLOSING))


def backup_ids(installation: Installation) -> list[str]:
    """The scheduled backups, oldest first."""
    return [backup["id"] for backup in installation.json(f"cluster backup list {REPOSITORY}")["backups"]]


class Operations:
    """The steps for these features, in the order in which `Scenario` calls them."""

    def __init__(self, installation: Installation, step: Callable[[str], Any]) -> None:
        self.installation, self.step = installation, step
        self.folder = installation.folder / FOLDER

    def sign_up(self) -> None:
        self.step(f"apply -f {FOLDER}/documents.yaml")
        self.step("customers create cheque --catalogue december --close manual")

    def before_january_close(self) -> None:
        self.push("january", ["cheque,api,calls,eu,500,2025-01-10"])

    def after_january_close(self) -> None:
        """Pays the bill in full, so that its payments are archived five weeks later."""
        self.step("payments receive --customer cheque --amount 30 --reference first --date 2025-02-03")
        self.step("payments receive --customer cheque --amount 20 --reference second")

    def start_archive(self) -> None:
        self.step(f"archive set {ARCHIVE} --keep-months 24")

    def lock_books(self) -> None:
        self.step("books lock 2025-05 --confirm")

    def await_backups(self, count: int) -> None:
        """Waits for the backup that a node takes when it starts."""
        listing = f"cluster backup list {REPOSITORY}"
        wait_until("the repository exists", lambda: self.installation.attempt(listing).returncode == 0)
        wait_until(f"there are {count} backups", lambda: len(backup_ids(self.installation)) == count)

    def create_key(self) -> None:
        key = self.installation.folder / KEY_FILE
        key.touch(0o600)
        key.write_text(self.installation.run("secret"))

    def begin_close(self) -> None:
        """Cuts a cycle off, but keeps the node from storing its bills until `unblock_close`."""
        terms = f"--catalogue december --since {CLOSING_CYCLE}-01 --close manual"
        self.step(f"customers create closing-bulk {terms}")
        self.step(f"apply -f {FOLDER}/closing.yaml")
        # Each call has its own region. A bulk close waits for the disk only if a bill has more than 256 counters.
        regions = [(name, f"r{call}") for name, calls in CLOSING.items() for call in range(calls)]
        self.push("december", [f"{name},api,calls,{region},1,{CLOSING_CYCLE}-10" for name, region in regions])

        # The cycle has no file of bills yet, and the node cannot create one in place of a folder.
        (self.installation.folder / f"data/bills/{CLOSING_CYCLE}.packs").mkdir()
        # The single close keeps one of the node's workers, so the later steps need a second processor for their bills.
        self.installation.attempt(f"cycles close --all --cycle {CLOSING_CYCLE} --timeout 5")

    def unblock_close(self) -> None:
        """Runs after the node has stopped."""
        (self.installation.folder / f"data/bills/{CLOSING_CYCLE}.packs").rmdir()

    def push(self, name: str, rows: list[str]) -> None:
        text = HEADER + "".join(f"{FOLDER}/{name}/{at},{row}\n" for at, row in enumerate(rows))
        (self.folder / f"{name}.csv").write_text(text)
        self.step(f"usage push -f {FOLDER}/{name}.csv")


def locked_reports() -> list[str]:
    """Reports of the locked months, which no later change may alter."""
    return ["books revenue 2025-01..2025-05", "books tax 2025-01..2025-05", "books receivables 2025-05-31"]


def queries() -> list[str]:
    """Commands that read these features."""
    lines = ["books locks", "payers show --all --customer cheque", "books receivables 2025-02-04"]
    return lines + locked_reports()
