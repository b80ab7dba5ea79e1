//! The signal of a stolen key: an account uses a service or a region that it never used. It is raised by the entry that
//! counts the record, when its series is made. An account's chain of series is the whole memory.

use reckoner_core::base::id::Slot;
use reckoner_core::base::time::DAY;
use reckoner_core::usage::series::{Dimensions, NONE};
use reckoner_ledger::notify::event::{EventKind, Signal};

use crate::machine::receivables::bookkeeping::Bookkeeper;
use crate::machine::state::{SlotData, State};

/// Series that one entry compares new ones with, some milliseconds. Beyond that nothing is raised.
pub(super) const FIRST_USE_STEPS: usize = 1 << 20;

impl State {
    /// The number that a slot's next series will get.
    pub(super) fn next_series(&self, slot: Slot) -> usize {
        self.slots[usize::from(slot.0)].as_ref().map_or(0, |live| live.data.series.rows.len())
    }

    /// Looks at the series of a slot from a number on, which the same segment has made.
    pub(super) fn watch_first_use(&mut self, slot: Slot, from: usize, steps: &mut usize) {
        let keeper = Bookkeeper {
            catalogues: &self.catalogues,
            blobs: &self.compiled,
            now: self.stamp,
            cluster: 0,
            machine: self.machine,
        };
        let Some(live) = self.slots[usize::from(slot.0)].as_mut() else { return };
        if self.compiled.values().all(|own| own.terms.first().is_none_or(|terms| terms.first_use.is_none())) {
            return;
        }
        for number in from..live.data.series.rows.len() {
            if let Some((root, signal)) = first_use(&live.data, number, &keeper, steps) {
                let customer = live.data.roots[root].name().clone();
                live.data.books_mut().tell(keeper.now, Some(&customer), None, EventKind::Signal(signal));
            }
        }
    }
}

fn first_use(data: &SlotData, number: usize, keeper: &Bookkeeper<'_>, steps: &mut usize) -> Option<(u32, Signal)> {
    let (table, row) = (&data.series, data.series.rows[number]);
    let (member, dimensions) = (&table.members[row.member as usize], &table.metrics[row.metric as usize].dimensions);
    let root = &data.roots[member.root];
    let age = keeper.catalogue(data, member.root)?.terms.first()?.first_use?;
    let joined = root.account(&member.account);
    let since = joined.map_or(root.since(), |own| own.latest_since(keeper.now).max(root.since()));
    if keeper.now.0.saturating_sub(since.0) < i64::from(age.0) * DAY {
        return None;
    }

    let Dimensions { service, region, .. } = &**dimensions;
    let (mut is_new_service, mut is_new_region, mut older) = (true, !region.is_empty(), row.next);
    while older != NONE && (is_new_service || is_new_region) {
        *steps = steps.checked_sub(1)?;
        let known = &table.metrics[table.rows[older as usize].metric as usize].dimensions;
        is_new_service &= known.service != *service;
        is_new_region &= known.region != *region;
        older = table.rows[older as usize].next;
    }

    let (account, what) = match (is_new_service, is_new_region) {
        (true, true) => (&member.account, format!("service {service} and region {region}")),
        (true, false) => (&member.account, format!("service {service}")),
        (false, true) => (&member.account, format!("region {region}")),
        (false, false) => return None,
    };
    let text = format!("{account} uses {what} for the first time");
    Some((
        member.root,
        Signal::new("first_use", text, &[("account", account), ("service", service), ("region", region)]),
    ))
}
