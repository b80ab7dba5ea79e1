"""The names in the last release's user docs are still offered, and the check notices when one is not."""

import os
import shutil
import tempfile
import unittest
from pathlib import Path

from harness import ROOT
from interfaces import check, released_names, unannounced_removals
from offered_names import accepts, source_names

BINARY = Path(os.environ.get("RECKONER_BINARY", ROOT / "target/debug/reckoner"))


def changelog(removed: str = "", changed: str = "", released: str = "") -> str:
    unreleased = f"## 2.0.0 (unreleased)\n\n### Removed\n\n{removed}\n\n### Changed\n\n{changed}\n"
    return f"# Changelog\n\n{unreleased}\n## 1.0.0\n\n### Removed\n\n{released}\n"


class Checkout(unittest.TestCase):
    def test_no_documented_name_is_removed_unannounced(self) -> None:
        problems = check(ROOT, BINARY, released_names())
        self.assertFalse(problems, "\n".join(["", *problems, "tests/compatibility/interfaces.py describes the form."]))

    def test_unknown_commands_and_flags_are_not_accepted(self) -> None:
        self.assertTrue(accepts(BINARY, "bills show --customer"))
        for line in ["bills vanished", "bills show --vanished", "--output vanished"]:
            self.assertFalse(accepts(BINARY, line), line)

    def test_a_rename_in_the_sources_fails_until_it_is_announced(self) -> None:
        source = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ["client", "node/runtime/src", "node/server/src", "shard"]:
            shutil.copytree(ROOT / folder, source / folder, ignore=shutil.ignore_patterns("node_modules", "target"))
        renames = [
            ("client/openapi.json", '"/v1/plans', "route", "GET /v1/plans"),
            ("client/openapi.json", '"payable', "key", "BillDetail.payable"),
            ("client/proto/usage.proto", "rpc PushRows", "grpc", "Usage/PushRows"),
            ("client/python/src/reckoner/customer.py", "def top_up", "python", "reckoner.Customer.top_up"),
            ("client/typescript/src/customer.ts", " topUp", "typescript", "Customer.topUp"),
            ("client/sdk/src/trust/credentials.rs", "    Token", "rust", "Credentials::Token"),
            ("client/sdk/src/lib.rs", "pub mod client", "rust", "reckoner_sdk::client::Client"),
            ("node/server/src/api/admin/metrics.rs", '"reckoner_ready', "metric", "reckoner_ready"),
            ("node/runtime/src/logging.rs", '"RECKONER_LOG_FORMAT', "variable", "RECKONER_LOG_FORMAT"),
        ]
        for path, text, _, _ in renames:
            (source / path).write_text((source / path).read_text().replace(text, f"{text}2"))

        released, offered = {(kind, name) for _, _, kind, name in renames}, source_names(source)
        self.assertLessEqual(released, released_names())
        self.assertEqual(unannounced_removals(released, offered, changelog()), sorted(released))
        items = "\n".join(f"- `{name}` is renamed. Append a 2." for _, name in released)
        self.assertEqual(unannounced_removals(released, offered, changelog(items)), [])


class Announcements(unittest.TestCase):
    OFFERED = frozenset(
        {
            ("command", "bills"),
            ("command", "bills show"),
            ("flag", "bills show --cycle"),
            ("field", "Plan.scope.sku"),
            ("route", "GET /v1/jobs/{id}"),
        }
    )

    def passes(self, kind: str, name: str, text: str) -> bool:
        return not unannounced_removals({(kind, name)}, set(self.OFFERED), text)

    def test_offered_names_need_no_announcement(self) -> None:
        self.assertTrue(self.passes("command", "bills show", changelog()))
        self.assertTrue(self.passes("route", "GET /v1/jobs/{job}", changelog()))

    def test_a_removal_passes_once_the_changelog_names_it(self) -> None:
        for kind, name, item in [
            ("command", "bills close", "- `bills close`. Use `cycles close`."),
            ("command", "bills close", "- The commands `a.b` and\n  `reckoner bills\n  close`: use others."),
            ("flag", "bills list --cycle", "- Flags:\n  - `bills list --cycle`"),
            ("flag", "bills close --all", "- `bills close`"),
            ("flag", "bills show --root", "- `--root`"),
            ("field", "Plan.scope.region", "- `scope.region`"),
            ("rust", "reckoner_client::client::Client", "- The crate `reckoner-client`"),
        ]:
            with self.subTest(item):
                self.assertFalse(self.passes(kind, name, changelog()))
                self.assertTrue(self.passes(kind, name, changelog(item)))

    def test_an_unrelated_mention_excuses_nothing(self) -> None:
        for kind, name, text in [
            ("command", "bills close", changelog(changed="- `bills close` is faster.")),
            ("command", "bills close", changelog(released="- `bills close`")),
            ("command", "bills close", changelog("- bills close")),
            ("command", "bills close", changelog("- `bills end`. Use `bills close`.")),
            ("command", "bills close", changelog("- `bills close --all`")),
            ("command", "bills close", changelog("- `bills clo`, `close` and a column of `bills`")),
            ("flag", "bills show --root", changelog("- A column of `bills show`")),
            ("flag", "bills list --cycle", changelog("- `--cycle` of another command")),
            ("field", "Plan.scope.region", changelog("- The setting `region`")),
        ]:
            with self.subTest(text):
                self.assertFalse(self.passes(kind, name, text))
