//! One customer of release `db8d293`: whether it can be converted, its original bills, and its rebuild.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::hex;
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::time::{CycleId, Timestamp, YEAR};
use reckoner_core::base::wide::power_of_ten;
use reckoner_files::originals::{self, OriginalBill, Originals};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_shard::machine::encoding::wire::{Bill, Posting};
use reckoner_shard::machine::encoding::wire_state::{Archive, ArchivedSeries, CounterCell, Observation};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::document::ContractDocument;

use super::backup::OldBackup;
use super::image::{ARCHIVED, CARRIED, Cycles, LANES, Slot};
use crate::replay::rebuild::{Rebuild, closed_by_hand};
use crate::replay::state::{Amounts, CustomerState, Mismatch, mismatches, total_name};

pub struct OldCustomer<'a> {
    backup: &'a OldBackup,
    pub hierarchy: Hierarchy,
    pub open: CycleId,
    cycles: &'a Cycles,
    /// The last version for each first cycle.
    contracts: BTreeMap<CycleId, ContractDocument>,
    /// The cycles in which a payer or a group changes.
    changes: BTreeSet<CycleId>,
    /// The counters of the open cycle and of the next, by series.
    counters: [BTreeMap<u32, ArchivedSeries>; 2],
}

impl<'a> OldCustomer<'a> {
    pub fn all_of(backup: &'a OldBackup, slot: &'a Slot) -> Result<Vec<OldCustomer<'a>>, Error> {
        let mut all = Vec::new();
        for root in &slot.roots {
            let contract = |own: &reckoner_shard::machine::encoding::wire_state::Contract| {
                let translated = super::old_names::translate(&own.document).ok()?;
                let document = ContractDocument::from_json(&translated).ok()?;
                Some((CycleId::from_ordinal(own.effective)?, document))
            };
            let unreadable = || backup.damaged(format!("customer '{}' cannot be read", root.hierarchy.root));
            let terms = root.hierarchy.accounts.iter().flat_map(|own| own.terms.iter().step_by(3).skip(1));
            all.push(OldCustomer {
                backup,
                hierarchy: root.hierarchy.to_tree().map_err(|_| unreadable())?,
                open: CycleId::from_ordinal(root.cycles.open).ok_or_else(unreadable)?,
                cycles: &root.cycles,
                contracts: root.contracts.iter().map(contract).collect::<Option<_>>().ok_or_else(unreadable)?,
                changes: terms.filter_map(|since| CycleId::from_ordinal(*since)).collect(),
                counters: Default::default(),
            });
        }
        add_counters(slot, &mut all)
            .ok_or_else(|| backup.damaged(format!("the counters of slot {} cannot be read", slot.slot)))?;
        Ok(all)
    }

    fn bills(&self) -> impl Iterator<Item = &'a Bill> {
        self.cycles.cut.iter().flat_map(|own| &own.bills).chain(self.cycles.off_cycle.iter().flat_map(|own| &own.bills))
    }

    pub fn originals(&self) -> Result<Originals, Error> {
        let mut envelopes = Vec::from_iter(self.bills());
        envelopes.sort_by_key(|own| (&own.payer, own.number));
        let unreadable =
            || self.backup.damaged(format!("a bill of customer '{}' does not verify", self.hierarchy.root));
        let bills = envelopes.into_iter().map(|envelope| {
            let bill = OriginalBill::new(envelope, &self.backup.content(&envelope.body_hash)?);
            bill.filter(|own| own.hash == hex(&envelope.hash)).ok_or_else(unreadable)
        });
        let heads =
            self.cycles.chains.iter().filter_map(|own| Some((own.payer.parse().ok()?, hex(&own.hash)))).collect();
        let (kind, customer) = (originals::KIND.to_owned(), self.hierarchy.root.clone());
        let originals = Originals { kind, customer, bills: bills.collect::<Result<_, _>>()?, heads };
        if originals.problems().is_empty() { Ok(originals) } else { Err(unreadable()) }
    }

    /// Why a conversion would lose money or charge twice. `copied_at` is when a copy of the data directory was started.
    pub fn obstacle(&self, originals: &Originals, copied_at: Option<Timestamp>, rebills: bool) -> Option<String> {
        let (customer, cycles) = (&self.hierarchy.root, self.cycles);
        let times =
            cycles.cut.iter().map(|own| own.at).chain(cycles.run.iter().chain(&cycles.off_cycle).map(|own| own.at));
        if copied_at.is_some_and(|start| times.max() >= Some(start.0)) {
            return Some(format!(
                "customer '{customer}' has bills that are due; start the old node, let it issue them, and stop it again"
            ));
        }
        if cycles.run.is_some() || cycles.cut.iter().any(|own| own.phase != ARCHIVED) {
            return Some(format!(
                "customer '{customer}' is being billed; let the old cluster finish, and take another backup"
            ));
        }
        if let Some(cycle) =
            cycles.late.iter().find(|own| own.records > 0).and_then(|own| CycleId::from_ordinal(own.cycle))
        {
            return Some(format!(
                "customer '{customer}' has late usage that is not billed; in the old cluster, run 'bills issue --root \
                 {customer} --cycle {cycle}', and take another backup"
            ));
        }
        let early = originals.bills.iter().find(|own| own.cycle >= self.open && !own.payable.is_zero() && !rebills)?;
        Some(format!(
            "customer '{customer}' has bill {} for the open cycle {}, which the new cluster would bill in full; close \
             that cycle in the old cluster, or pass --rebill and credit that bill to the customer",
            early.number, early.cycle
        ))
    }

    fn hierarchy_at(&self, cycle: CycleId) -> HierarchyDocument {
        let mut document = self.hierarchy.document(Some(cycle));
        document.cycles.live_from = Some(self.open).filter(|open| *open > self.hierarchy.first);
        document
    }

    /// The counters of a closed cycle as its last bill had them.
    fn archive(&self, cycle: CycleId) -> Result<Vec<ArchivedSeries>, Error> {
        let closes = self.cycles.cut.iter().map(|own| (own.cycle, own.index, &own.archive));
        let runs = closes.chain(self.cycles.off_cycle.iter().map(|own| (own.cycle, own.index, &own.archive)));
        let last = runs.filter(|(own, _, hash)| *own == cycle.ordinal() && hash.iter().any(|byte| *byte != 0)).max();
        let Some((.., hash)) = last else { return Ok(Vec::new()) };
        Ok(Archive::decode(&self.backup.content(hash)?[..]).map_err(|error| self.backup.damaged(error))?.series)
    }

    /// Replays the closed cycles in shadow and loads the open ones. The customer's cycles still close by hand then.
    pub async fn rebuild(&self, client: &Client) -> Result<(), Error> {
        let (mut rebuild, mut cycle) = (Rebuild::begin(client, &self.hierarchy.root).await?, self.hierarchy.first);
        let wanted = self.hierarchy_at(cycle).cycles;
        if rebuild
            .hierarchy()
            .is_some_and(|own| (own.cycles.first, own.cycles.live_from) != (wanted.first, wanted.live_from))
        {
            return Err(Error::invalid(
                "the new cluster already has a different customer of this name; convert into an empty cluster",
            ));
        }
        while cycle <= self.open {
            if !rebuild.is_closed(cycle) {
                rebuild.put_hierarchy(closed_by_hand(self.hierarchy_at(cycle)), cycle).await?;
                if cycle == self.open {
                    let counts = self.cycles.chains.iter().map(|own| (own.payer.clone(), own.number as u32));
                    rebuild.continue_bill_ids(&counts.collect()).await?;
                }
                if let Some((_, contract)) = self.contracts.range(..=cycle).next_back() {
                    rebuild.put_contract(contract, cycle).await?;
                }
                if cycle < self.open {
                    rebuild.close(cycle, self.archive(cycle)?).await?;
                }
            }
            cycle = cycle.next();
        }
        for (cycle, counters) in [self.open, self.open.next()].into_iter().zip(&self.counters) {
            rebuild.load(cycle, counters.values().cloned().collect(), false).await?;
        }
        Ok(())
    }

    /// What the replay has made of the closed cycles, where that differs from the old cluster. The rounding of taxes
    /// has changed since, so each cycle's amount due may be two minor units off.
    pub async fn differences(&self, client: &Client) -> Result<Vec<Mismatch>, Error> {
        let (state, mut amounts) = (CustomerState { client, customer: &self.hierarchy.root }, Amounts::new());
        for (key, amount) in state.balances(self.open).await?.iter().filter(|(key, _)| !key.is_over(self.open)) {
            amounts.extend(old_name(key).map(|name| (format!("balance {name}"), *amount)));
        }
        let mut tolerances = Amounts::new();
        for cycle in self.cycles.cut.iter().filter_map(|own| CycleId::from_ordinal(own.cycle)) {
            for body in state.bills(cycle).await? {
                let name = total_name(body.payer.as_str(), body.currency.as_str());
                tolerances.entry(name.clone()).or_default().0 += 2 * power_of_ten(SCALE - body.currency.minor_unit());
                amounts.entry(name).or_default().0 += body.payable.0;
            }
        }
        let mut differences = mismatches(&self.amounts()?, &amounts);
        differences
            .retain(|own| tolerances.get(&own.name).is_none_or(|most| (own.source.0 - own.target.0).abs() > most.0));
        Ok(differences)
    }

    /// Applies the versions for later cycles and the customer's own way of closing.
    pub async fn finish(&self, client: &Client) -> Result<(), Error> {
        let (mut rebuild, later) = (Rebuild::begin(client, &self.hierarchy.root).await?, self.open.next()..);
        for (from, contract) in self.contracts.range(later.clone()) {
            rebuild.put_contract(contract, *from).await?;
        }
        let mut changes = Vec::from_iter([&self.open].into_iter().chain(self.changes.range(later)));
        let applied = changes.iter().rposition(|cycle| rebuild.hierarchy() == Some(&self.hierarchy_at(**cycle)));
        for cycle in changes.split_off(applied.unwrap_or(0)) {
            rebuild.put_hierarchy(self.hierarchy_at(*cycle), *cycle).await?;
        }
        Ok(())
    }

    /// The amounts due of the closed cycles, and the balances that the open cycle starts with.
    fn amounts(&self) -> Result<Amounts, Error> {
        let mut amounts = Amounts::new();
        for bill in self.originals()?.bills.iter().filter(|own| own.cycle < self.open && own.kind != "refund") {
            amounts.entry(total_name(bill.payer.as_str(), bill.currency.as_str())).or_default().0 += bill.payable.0;
        }
        let early =
            self.cycles.off_cycle.iter().filter(|own| own.cycle >= self.open.ordinal()).flat_map(|own| &own.postings);
        let postings = self.cycles.balances.iter().map(|own| (own, 1)).chain(early.map(|own| (own, -1)));
        for (Posting { balance, amount }, sign) in postings.filter(|(own, _)| is_compared(&own.balance, self.open)) {
            let amount = amount[..]
                .try_into()
                .map_err(|_| self.backup.damaged(format!("the balance {balance} cannot be read")))?;
            amounts.entry(format!("balance {balance}")).or_insert(Money::ZERO).0 += sign * i128::from_le_bytes(amount);
        }
        Ok(amounts)
    }
}

/// Gives each customer the counters of its open cycles. `None` if a table points outside another.
fn add_counters(slot: &Slot, customers: &mut [OldCustomer<'_>]) -> Option<()> {
    let opens = Vec::from_iter(customers.iter().map(|own| own.open.ordinal()));
    let mut add = |number: u32, is_of: &dyn Fn(u32, bool) -> bool, put: &dyn Fn(&mut ArchivedSeries)| {
        let [member, metric] = *slot.rows.get(number as usize * 2..)?.first_chunk()?;
        let (member, metric) = (slot.members.get(member as usize)?, slot.metrics.get(metric as usize)?);
        let (meter, open) = (slot.meters.get(metric.meter as usize)?, *opens.get(member.root as usize)?);
        let Some(at) = (0..2).find(|at| is_of(open + at, meter.level & CARRIED != 0)) else { return Some(()) };
        put(customers[member.root as usize].counters[at as usize].entry(number).or_insert_with(|| ArchivedSeries {
            account: member.account.clone(),
            dimensions: metric.dimensions.clone(),
            meter: meter.id.clone(),
            ..ArchivedSeries::default()
        }));
        Some(())
    };
    let bare = |cell: &CounterCell| CounterCell { number: 0, cycle: 0, ..cell.clone() };
    for cell in slot.cells.iter().filter(|own| own.records > 0) {
        add(cell.number, &|cycle, _| cycle % LANES == cell.cycle, &|series| series.cells.push(bare(cell)))?;
    }
    for cell in &slot.buckets {
        add(cell.number, &|cycle, _| cycle == cell.cycle, &|series| series.cells.push(bare(cell)))?;
    }
    for own in &slot.observations {
        let is_of = |cycle, is_carried| cycle == own.cycle || is_carried && own.cycle < cycle;
        add(own.number, &is_of, &|series| {
            series.observations.push(Observation { number: 0, cycle: 0, ..own.clone() })
        })?;
    }
    Some(())
}

/// That release's name of a balance. `None` for the kinds that it did not keep.
fn old_name(key: &BalanceKey) -> Option<String> {
    let year = key.period.map(|own| own.from.cycle().to_string());
    let suffix = match key.kind {
        BalanceKind::Credit | BalanceKind::Discount | BalanceKind::Prepayment | BalanceKind::Retired => None,
        BalanceKind::Purchase => Some("bought"),
        BalanceKind::Marketplace => Some("marketplace"),
        BalanceKind::Units | BalanceKind::PoolUnits => Some("units"),
        BalanceKind::PoolFree => Some("free"),
        BalanceKind::Spend => Some("spend"),
        _ => return None,
    };
    let pool = matches!(key.kind, BalanceKind::PoolUnits | BalanceKind::PoolFree).then_some("pool");
    let parts = [pool, Some(&*key.of), year.as_deref(), suffix, key.payer.as_ref().map(|own| own.as_str())];
    Some(Vec::from_iter(parts.into_iter().flatten()).join("/"))
}

/// A past year no longer matters. A pool's charge is now kept before its minimum and maximum, and the totals cover it.
fn is_compared(name: &str, open: CycleId) -> bool {
    let begins = name.split('/').skip(1).find_map(|part| part.parse::<CycleId>().ok());
    let is_charge = name.starts_with("pool/") && name.split('/').nth(3) == Some("charge");
    !is_charge && begins.is_none_or(|begins| open.ordinal() < begins.ordinal() + YEAR)
}
