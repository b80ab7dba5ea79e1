//! Changes a customer's alert rules, and records what the leader has measured for them.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::parties::payment_terms::is_word;
use reckoner_ledger::notify::event::EventKind;
use reckoner_ledger::notify::watch::{Measurement, NEWCOMER, SHORTFALL_NEEDS_UPGRADE, WATCHES_MAX, Watch, WatchRule};

use super::bookkeeping::Bookkeeper;
use crate::machine::state::SlotData;

impl Bookkeeper<'_> {
    pub(super) fn watch(
        &self,
        data: &mut SlotData,
        root: u32,
        name: &str,
        rule: Option<&WatchRule>,
    ) -> Result<bool, Refusal> {
        let mut watches = data.books.watches.get(&root).map(|own| own.to_vec()).unwrap_or_default();
        if watches.iter().find(|own| *own.name == *name).map(|own| &own.rule) == rule {
            return Ok(false);
        }
        watches.retain(|own| *own.name != *name);
        if let Some(rule) = rule {
            let invalid = |detail: String| Err(Refusal::new(Reason::InvalidValue, detail));
            let catalogue = self.own_catalogue(data, root);
            match rule {
                _ if !is_word(name) => {
                    return invalid(
                        "the name of an alert rule must be 1 to 64 characters long and contain only letters, digits, \
                         '-' and '_'"
                            .into(),
                    );
                }
                WatchRule::Limit { meter, .. } if catalogue.meter_by_id(meter.as_str()).is_none() => {
                    let detail = format!(
                        "catalogue {} has no meter '{meter}'; specify a meter from that catalogue",
                        catalogue.name
                    );
                    return Err(Refusal::new(Reason::UnknownMeter, detail));
                }
                WatchRule::Shortfall { .. } if !supports(self.machine, Feature::FloorTerms) => {
                    return invalid(SHORTFALL_NEEDS_UPGRADE.into());
                }
                _ if watches.len() >= WATCHES_MAX => {
                    let detail = format!("a customer can have at most {WATCHES_MAX} alert rules; remove a rule first");
                    return Err(Refusal::new(Reason::LimitReached, detail));
                }
                _ => watches.push(Watch::new(name, rule.clone())),
            }
        }
        data.books_mut().put_watches(root, watches);
        Ok(true)
    }

    pub(super) fn observe(&self, data: &mut SlotData, root: u32, name: &str, reading: &Measurement) -> bool {
        let mut watches = data.books.watches.get(&root).map(|own| own.to_vec()).unwrap_or_default();
        if name == NEWCOMER && !watches.iter().any(|own| *own.name == *name) {
            watches.push(Watch::new(name, WatchRule::Newcomer));
        }
        let Some(watch) = watches.iter_mut().find(|own| *own.name == *name) else { return false };
        let customer = data.roots[root].name().clone();
        for signal in watch.observe(&customer, reading, self.now, self.machine) {
            data.books_mut().tell(self.now, Some(&customer), None, EventKind::Signal(signal));
        }
        data.books_mut().put_watches(root, watches);
        true
    }
}
