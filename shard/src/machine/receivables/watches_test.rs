//! Tests which machine versions accept an alert rule.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_ledger::action::{BooksCommand, SlotAction};
use reckoner_ledger::notify::watch::WatchRule;

use crate::machine::command::{Command, Done};
use crate::machine::tests::support::test_shard::{TestShard, account, home};

#[test]
fn a_shortfall_rule_needs_machine_version_4() {
    for (version, expected) in [(3, Err(Reason::InvalidValue)), (4, Ok(Done::Changed))] {
        let mut shard = TestShard::under(version, 1 << 20);
        shard.put("acme", "").unwrap();
        let rule = Some(WatchRule::Shortfall { above: Money::ZERO });
        let action = SlotAction::Watch { root: account("acme"), name: "behind".into(), rule };
        let command = Command::Books(Box::new(BooksCommand { slot: home("acme"), cluster: 1, action }));
        assert_eq!(shard.command(command), expected);
    }
}
