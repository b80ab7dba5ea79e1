//! Catalogue versions coming into use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{CatalogueName, MeterId, WaveName};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::{Catalogue, Meter};
use reckoner_core::pricing::order::{DEFAULT_ORDER, bits_of};
use reckoner_core::pricing::versions::meters::DECLARE_ANOTHER;
use reckoner_core::pricing::versions::waves::WaveChange;

use super::catalogue_holds::Requirements;
use crate::machine::command::{Command, Done, Effect};
use crate::machine::record::customer::Customer;
use crate::machine::state::{
    CATALOGUE_VERSIONS_MAX, CATALOGUES_MAX, CatalogueVersion, PendingCatalogue, RootRow, SlotData, State,
};

/// How long a version is held at most, in nanoseconds: whoever asked may be gone for good.
const PENDING_MAX: i64 = DAY;

const BACKDATING: &str = "To price past usage, add only the missing SKUs to the version that applies to its cycle, after \
                          adding them to any newer version";

impl State {
    /// The catalogue versions that are held, by hash.
    pub fn holds(&self) -> Arc<BTreeMap<Hash, PendingCatalogue>> {
        self.pending.clone()
    }

    /// A version governs cycles from `effective` until the next version begins. It must not change a price in a cycle
    /// that is cut for any of its customers.
    pub(in crate::machine) fn activate_catalogue(
        &mut self,
        name: &CatalogueName,
        version: CatalogueVersion,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        if self.catalogues.get(name).is_some_and(|known| known.contains(&version)) {
            return Ok(Done::Unchanged);
        }
        let catalogue = self.check_successor(name, &version)?;
        self.update_meter_rows(name, &catalogue);
        let newest = self.catalogues.get(name).and_then(|known| self.compiled.get(&known.last()?.hash));
        if let Some(before) = newest.cloned() {
            self.change_meters(&before, &catalogue);
        }
        self.retry_unbillable(|row| row.hierarchy.catalogue == *name);
        effects.push(Effect::CatalogueActivated { name: name.clone(), version: version.version, hash: version.hash });
        Arc::make_mut(&mut self.pending).remove(&version.hash);
        let known = Arc::make_mut(&mut self.catalogues).entry(name.clone()).or_default();
        known.insert(known.partition_point(|own| own.effective <= version.effective), version);
        Ok(Done::Changed)
    }

    /// Keeps a version possible that other shards are asked about too: it comes into force in all of them or in none.
    /// What depends on the document alone was checked before.
    pub(in crate::machine) fn hold_catalogue(
        &mut self,
        name: &CatalogueName,
        version: CatalogueVersion,
        requirements: &Requirements,
        changed_meters: &[MeterId],
    ) -> Result<Done, Refusal> {
        let (stamp, hash, effective) = (self.stamp, version.hash, version.effective);
        let current =
            self.version_at(name, if supports(self.machine, Feature::DatedPrices) { effective } else { CycleId::LAST });
        if current.is_some_and(|current| current.hash == hash)
            || self.pending.get(&hash).is_some_and(|pending| stamp < pending.until)
        {
            return Ok(Done::Unchanged);
        }
        // This check comes first, so that its cycle is not named after an earlier one that it would reject.
        self.check_meters_unused(name, changed_meters, effective)?;
        self.check_possible(name, &version, requirements)?;
        let pending = Arc::make_mut(&mut self.pending);
        pending.retain(|_, pending| stamp < pending.until);
        let until = Timestamp(stamp.0.saturating_add(PENDING_MAX));
        let changed_meters =
            if supports(self.machine, Feature::DatedPrices) { changed_meters.to_vec() } else { Vec::new() };
        pending.insert(hash, PendingCatalogue { name: name.clone(), effective, until, changed_meters });
        Ok(Done::Changed)
    }

    pub(in crate::machine) fn release_catalogue(&mut self, hash: &Hash) -> Done {
        let was_pending = Arc::make_mut(&mut self.pending).remove(hash).is_some();
        if was_pending { Done::Changed } else { Done::Unchanged }
    }

    /// Whether a version can follow those in use.
    fn check_successor(&self, name: &CatalogueName, version: &CatalogueVersion) -> Result<Arc<Catalogue>, Refusal> {
        let catalogue = self.compiled.get(&version.hash).expect("an entry's blobs are handed in beside it").clone();
        let [base, newest] = [catalogue.effective, CycleId::LAST].map(|cycle| self.version_at(name, cycle));
        let requirements = Requirements::of(&catalogue, base, newest, self.machine);
        let effective = requirements.effective;
        self.check_possible(name, &CatalogueVersion { effective, ..version.clone() }, &requirements)?;
        check_blob(name, version, &catalogue)?;
        let Some((base, newest)) = base.zip(newest) else { return Ok(catalogue) };

        let refines_meters = !base.changed_meters(&catalogue).is_empty();
        if newest.effective > effective && (refines_meters || catalogue.meters().len() > base.meters().len()) {
            let detail = format!(
                "catalogue '{name}' already has a version effective from {0}, so an earlier version cannot add or \
                 change a meter; the earliest possible cycle is {0}",
                newest.effective
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        let previous = self
            .version_at(name, catalogue.effective.previous())
            .filter(|_| supports(self.machine, Feature::DatedPrices));
        check_meters(base, &catalogue, previous)?;
        if !supports(self.machine, Feature::CatalogueRevisions) && refines_meters {
            let detail = "changing a meter needs every node to run this release; finish the upgrade first";
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        Ok(catalogue)
    }

    /// The version that applies to a cycle, for customers that no version excludes.
    fn version_at(&self, name: &CatalogueName, cycle: CycleId) -> Option<&Catalogue> {
        let version = self.catalogues.get(name)?.iter().rfind(|version| version.effective <= cycle)?;
        Some(self.compiled.get(&version.hash).expect("every version in use was loaded"))
    }

    /// The checks that depend on this shard's state.
    fn check_possible(
        &self,
        name: &CatalogueName,
        version: &CatalogueVersion,
        Requirements { stages, waves, changes_from, .. }: &Requirements,
    ) -> Result<(), Refusal> {
        if self.identity.is_none() {
            let detail = format!("shard {} is still being set up and serves no customers yet; try again", self.shard);
            return Err(Refusal::new(Reason::WrongShard, detail));
        }
        if self.migrations.is_under_way() {
            let detail = format!("slots are being moved to or from shard {}; try again in a moment", self.shard);
            return Err(Refusal::new(Reason::SlotMoving, detail));
        }
        let known = self.catalogues.get(name).map_or(&[][..], Vec::as_slice);
        self.check_version(name, known, version)?;
        self.check_waves(name, version, waves)?;
        if !waves.keeps_prices {
            self.check_not_closed(name, known, version, *changes_from)?;
        }
        self.check_contracts(name, version, *stages)
    }

    fn check_version(
        &self,
        name: &CatalogueName,
        known: &[CatalogueVersion],
        version: &CatalogueVersion,
    ) -> Result<(), Refusal> {
        if known.is_empty() && self.catalogues.len() >= CATALOGUES_MAX || known.len() >= CATALOGUE_VERSIONS_MAX {
            let detail = format!(
                "catalogue limit reached: there are {} catalogues (limit {CATALOGUES_MAX}), and catalogue '{name}' has \
                 {} versions (limit {CATALOGUE_VERSIONS_MAX})",
                self.catalogues.len(),
                known.len()
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }

        // Version numbers must rise.
        if let Some(last) = known.iter().max_by_key(|own| own.version).filter(|last| version.version <= last.version) {
            let detail = format!(
                "version {} of catalogue '{name}' is already active; a new version must have a higher number",
                last.version
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        let bound = if supports(self.machine, Feature::DatedPrices) { known.first() } else { known.last() };
        if let Some(earliest) = bound.map(|bound| bound.effective).filter(|earliest| version.effective < *earliest) {
            let detail = format!(
                "catalogue '{name}' already has a version effective from {earliest}, so a new version cannot take effect \
                 in {}; the earliest possible cycle is {earliest}. {BACKDATING}",
                version.effective
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }

        if known.is_empty() && !version.not_for.is_empty() {
            let detail = format!(
                "`not_for` keeps customers on the previous version, but this is the first version of catalogue \
                 '{name}'; remove `not_for`"
            );
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        }
        Ok(())
    }

    /// A version must not change the prices of a closed cycle. A customer's last cycle can close early, so it keeps
    /// the version of its cutoff and does not block other customers.
    fn check_not_closed(
        &self,
        name: &CatalogueName,
        known: &[CatalogueVersion],
        version: &CatalogueVersion,
        changes_from: Option<Timestamp>,
    ) -> Result<(), Refusal> {
        let open = first_changeable;
        let has_closed =
            |row: &Customer| row.first() < open(row) || !supports(self.machine, Feature::CatalogueRevisions);
        let later = &known[known.partition_point(|known| known.effective <= version.effective)..];
        let is_repriced = |row: &Customer| {
            let until = later.iter().find(|next| next.is_for(row.name())).map_or(CycleId::LAST, |next| next.effective);
            row.first() < until && changes_from.is_none_or(|day| day < row.calendar().start(open(row).min(until)))
        };
        let closed = self.customers(name, version).filter(|row| version.effective < open(row) && has_closed(row));
        let closed = closed.filter(|row| is_repriced(row));
        if let Some(day) = changes_from {
            return check_day_open(name, day, &Vec::from_iter(closed));
        }
        let closed: Vec<(CycleId, &str)> = closed.map(|row| (open(row), row.name().as_str())).collect();
        if let Some((earliest, _)) = closed.iter().max() {
            let roots: Vec<&str> = closed.iter().map(|(_, root)| *root).collect();
            let detail = format!(
                "a new version of catalogue '{name}' cannot take effect in {}, because that cycle is already closed \
                 for {} customers: {}; the earliest possible cycle is {earliest}. If no meter changes, you can \
                 instead keep these customers on the previous version with `not_for` in the Catalogue document. \
                 {BACKDATING}",
                version.effective,
                roots.len(),
                listed(&roots)
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        Ok(())
    }

    /// A version must list every wave that has customers. A cutover must come before the wave's close, or a month
    /// would be billed by neither system. A rollback may come later, because issued bills stand.
    fn check_waves(&self, name: &CatalogueName, version: &CatalogueVersion, waves: &WaveChange) -> Result<(), Refusal> {
        if waves.dropped.is_empty() && waves.going_live.is_empty() && waves.going_shadow.is_empty() {
            return Ok(());
        }
        let of = |names: &BTreeSet<WaveName>| -> Vec<(&Customer, &WaveName)> {
            let all = self.customers(name, version).filter_map(|root| Some((root, root.wave()?)));
            all.filter(|(root, wave)| names.contains(wave) && !root.is_after_end(version.effective)).collect()
        };
        let names = |all: &[(&Customer, _)]| listed(&Vec::from_iter(all.iter().map(|(root, _)| root.name().as_str())));

        let orphans = of(&waves.dropped);
        if let Some((_, wave)) = orphans.first() {
            let detail = format!(
                "this version of catalogue '{name}' does not list the wave '{wave}', which still has customers: {}; \
                 keep the wave in `waves`, as `live` if its migration is finished",
                names(&orphans)
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        // New prices in a copy of an old file must not stop a live wave's billing.
        if let Some((_, wave)) = of(&waves.going_shadow).first().filter(|_| !waves.keeps_prices) {
            let detail = format!(
                "this version of catalogue '{name}' has other changes and also returns the live wave '{wave}' to shadow, \
                 where its customers are not charged; set the wave to `live`, or roll it back in a version that changes \
                 only `waves`"
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        let mut closed = of(&waves.going_live);
        closed.retain(|(root, _)| self.may_have_closed_in_shadow(root, version.effective));
        let Some((latest, wave)) = closed.iter().max_by_key(|(root, _)| root.open()) else { return Ok(()) };
        let detail = format!(
            "wave '{wave}' cannot go live in {}, because that cycle is already closed for these customers: {}; set \
             `effective` to {} or later, and let the old system bill those of them who have only a shadow bill",
            version.effective,
            names(&closed),
            latest.open()
        );
        Err(Refusal::new(Reason::EffectiveTooEarly, detail))
    }

    /// Whether a customer has closed a cycle from `from` on that is not known to be live. Only its page tells that of
    /// an archived cycle, unless the cycle is recent and nobody of its slot has closed it in shadow.
    fn may_have_closed_in_shadow(&self, root: &Customer, from: CycleId) -> bool {
        let has_one_close = supports(self.machine, Feature::OneClose);
        let slot = self.slots[usize::from(slot_of(root.name().as_str()).0)].as_ref();
        let is_live = |cycle: CycleId| {
            if cycle >= root.oldest_in_memory() {
                return (has_one_close || !root.is_unlisted()) && root.cycles().is_shadow(cycle) == Some(false);
            }
            let is_counted = has_one_close && !root.was_plain(cycle) && cycle.next().next() >= root.open();
            is_counted && slot.is_some_and(|live| !live.data.has_shadow_close(cycle))
        };
        let cycles = std::iter::successors(Some(root.first().max(from)), |cycle| Some(cycle.next()));
        !cycles.take_while(|cycle| *cycle < root.open()).all(is_live)
    }

    /// The hierarchies that a version would be for.
    fn customers<'s>(
        &'s self,
        name: &'s CatalogueName,
        version: &'s CatalogueVersion,
    ) -> impl Iterator<Item = &'s Customer> {
        let of_slot = move |data: &'s SlotData| {
            let number = data.catalogues.iter().position(|known| known == name);
            data.roots.iter().filter(move |root| number == Some(root.catalogue().into()) && version.is_for(root.name()))
        };
        self.slots.iter().flatten().flat_map(move |live| of_slot(&live.data))
    }

    /// No contract that governs what the version prices loses a stage that its clauses need: taxes would just end.
    fn check_contracts(&self, name: &CatalogueName, version: &CatalogueVersion, offered: u32) -> Result<(), Refusal> {
        let mut lost = 0;
        let mut roots: Vec<&str> = Vec::new();
        for root in self.customers(name, version).filter(|root| !root.is_after_end(version.effective.max(root.open())))
        {
            if root.stages() & !offered == 0 {
                continue;
            }
            let contracts = &root.row().contracts;
            let governs = contracts.iter().rposition(|contract| contract.effective <= version.effective);
            let needed = contracts[governs.unwrap_or_default()..].iter().fold(0, |bits, later| bits | later.stages);
            if needed & !offered != 0 {
                lost |= needed & !offered;
                roots.push(root.name().as_str());
            }
        }
        if roots.is_empty() {
            return Ok(());
        }
        let lost = DEFAULT_ORDER.iter().filter(|stage| bits_of([*stage]) & lost != 0).map(|stage| stage.name());
        let detail = format!(
            "this version of catalogue '{name}' omits the stages [{}] (steps of the bill calculation), but the \
             contracts of {} customers need them: {}; add the missing stages to `stages` in the catalogue or in those \
             contracts, or list the customers in `not_for` to keep them on the previous version",
            lost.collect::<Vec<_>>().join(", "),
            roots.len(),
            listed(&roots)
        );
        Err(Refusal::new(Reason::InvalidDocument, detail))
    }

    /// Lets the bills of some hierarchies that could not be made be tried again: what they are made of changed.
    pub(in crate::machine) fn retry_unbillable(&mut self, is_wanted: impl Fn(&RootRow) -> bool) {
        for live in self.slots.iter_mut().flatten() {
            let rows = live.data.roots.exceptional();
            let failed = rows.filter(|(_, row)| !row.cycles.unbillable.is_empty() && is_wanted(row));
            let failed: Vec<u32> = failed.map(|(number, _)| number).collect();
            if !failed.is_empty() {
                live.thaw();
            }
            for number in failed {
                Arc::make_mut(&mut live.row_mut(number).cycles).retry_unbillable();
            }
        }
    }

    /// Counters stay below what every version in use can charge exactly. The newest version says what is archived.
    fn update_meter_rows(&mut self, name: &CatalogueName, catalogue: &Catalogue) {
        let is_newest =
            self.version_at(name, CycleId::LAST).is_none_or(|newest| newest.effective <= catalogue.effective);
        for live in self.slots.iter_mut().flatten() {
            let Some(number) = live.data.catalogues.iter().position(|known| known == name) else {
                continue;
            };
            live.thaw();
            let rows = Arc::make_mut(&mut live.data.meters).iter_mut();
            for row in rows.filter(|row| usize::from(row.catalogue) == number) {
                let Some(meter) = catalogue.version_of(&row.id) else { continue };
                row.ceiling = row.ceiling.min(meter.ceiling);
                if is_newest {
                    row.is_archived = meter.is_archived;
                }
            }
        }
    }
}

/// The first cycle whose prices can still change for a customer.
pub(in crate::machine) fn first_changeable(root: &Customer) -> CycleId {
    root.open().min(root.last().unwrap_or(CycleId::LAST))
}

/// `closed` are the customers that have closed a cycle that ends after `day`.
fn check_day_open(name: &CatalogueName, day: Timestamp, closed: &[&Customer]) -> Result<(), Refusal> {
    let Some(earliest) = closed.iter().map(|root| root.calendar().start(first_changeable(root))).max() else {
        return Ok(());
    };
    let detail = format!(
        "the prices of catalogue '{name}' cannot change on {}, because that day is in a closed cycle for {} customers: \
         {}; the earliest possible day is {}",
        day.date(),
        closed.len(),
        listed(&Vec::from_iter(closed.iter().map(|root| root.name().as_str()))),
        earliest.date()
    );
    Err(Refusal::new(Reason::EffectiveTooEarly, detail))
}

/// Names that are told at once.
const LISTED_MAX: usize = 100;

/// The first of some names.
fn listed(names: &[&str]) -> String {
    let more = names.len().saturating_sub(LISTED_MAX);
    let shown = names[..names.len().min(LISTED_MAX)].join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

fn check_blob(name: &CatalogueName, version: &CatalogueVersion, catalogue: &Catalogue) -> Result<(), Refusal> {
    if catalogue.name != *name || catalogue.effective != version.effective || catalogue.hash != version.hash {
        let detail = format!(
            "the uploaded file is catalogue '{}' effective from {}, but the request is for catalogue '{name}' \
             effective from {}; upload the matching file",
            catalogue.name, catalogue.effective, version.effective
        );
        return Err(Refusal::new(Reason::InvalidDocument, detail));
    }
    Ok(())
}

/// Counters outlive versions, so a declared meter stays and can only be refined.
fn check_meters(before: &Catalogue, next: &Catalogue, previous: Option<&Catalogue>) -> Result<(), Refusal> {
    let conflict = |detail: String| Err(Refusal::new(Reason::VersionConflict, detail));

    // Contracts depend on the currency and the fees.
    if before.currency != next.currency {
        return conflict(format!(
            "catalogue '{}' uses the currency {}, but this version uses {}; a catalogue's currency cannot change",
            next.name, before.currency, next.currency
        ));
    }
    if let Some(fee) = before.fee_ids().find(|fee| !before.is_same_fee(next, fee)) {
        return conflict(format!(
            "fee {fee} is missing from this version or has a different `period`, but contracts may subscribe to it; \
             keep the fee with the same `period`, and set its `amount` to 0 if you want to stop charging it"
        ));
    }

    if let Some(why) = before.history_conflict(next, previous) {
        return conflict(why);
    }

    // All customers must have the same meters, whichever version prices them.
    let is_new = |meter: &&Meter| before.meter_by_id(meter.id.as_str()).is_none();
    if let Some(meter) = next.meters().iter().find(is_new).filter(|_| !next.not_for.is_empty()) {
        return conflict(format!(
            "meter {} cannot be added in a version that excludes customers with `not_for`; first add the meter in a \
             version that applies to all customers",
            meter.id
        ));
    }

    if let Some(meter) = before.changed_meters(next).first().filter(|_| !next.not_for.is_empty()) {
        return conflict(format!("meter {meter} cannot change in a version that excludes customers; remove `not_for`"));
    }

    // Existing counters must keep their meaning.
    let after: BTreeMap<&str, _> = next.meters().iter().map(|meter| (meter.id.as_str(), meter)).collect();
    for meter in before.meters() {
        let Some(same) = after.get(meter.id.as_str()) else {
            return conflict(format!(
                "meter {} is missing from this version; meters cannot be removed, so keep the meter and remove only \
                 its price",
                meter.id
            ));
        };
        let is_same = meter.service == same.service
            && meter.usage_type == same.usage_type
            && meter.operation.as_str() == same.operation.as_str()
            && meter.region.as_str() == same.region.as_str()
            && meter.may_have_attributes(&same.attributes)
            && meter.may_have_bucket(same.bucket)
            && (meter.aggregation, meter.scale) == (same.aggregation, same.scale)
            && (meter.level, meter.of_amount, meter.keeps_records) == (same.level, same.of_amount, same.keeps_records)
            && (meter.spreads, meter.is_signed, &meter.each_record)
                == (same.spreads, same.is_signed, &same.each_record);
        if !is_same {
            return conflict(format!("meter {} differs from the previous version; {DECLARE_ANOTHER}", meter.id));
        }
    }
    Ok(())
}

/// What would make a version impossible waits while it is about to come into force.
pub(in crate::machine) fn check_not_pending(
    pending: &BTreeMap<Hash, PendingCatalogue>,
    name: &CatalogueName,
    cycle: CycleId,
    stamp: Timestamp,
) -> Result<(), Refusal> {
    let mut all = pending.values();
    let pending = all.find(|pending| pending.name == *name && pending.effective <= cycle && stamp < pending.until);
    pending.map_or(Ok(()), |pending| Err(pending.refusal()))
}

impl PendingCatalogue {
    /// The retryable rejection of a change that has to wait for this version.
    pub(in crate::machine) fn refusal(&self) -> Refusal {
        let PendingCatalogue { name, effective, .. } = self;
        let detail =
            format!("a new version of catalogue '{name}', effective from {effective}, is being activated; try again");
        Refusal::new(Reason::CatalogueChanging, detail)
    }
}

/// The hash that a command needs beside it.
pub(in crate::machine) fn needed_blob(command: &Command) -> Option<Hash> {
    match command {
        Command::ActivateCatalogue { hash, .. } => Some(*hash),
        _ => None,
    }
}

impl PendingCatalogue {
    /// When the hold was placed.
    pub fn since(&self) -> Timestamp {
        Timestamp(self.until.0.saturating_sub(PENDING_MAX))
    }
}
