//! Asks the cluster where accounts belong and which catalogues price them. [`crate::directory`] keeps the answers.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::base::wide::Rounding;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::{Catalogue, Meter, MeterError};
use reckoner_core::pricing::document::{Aggregation, CatalogueDocument};
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::series::SeriesKey;
use tokio::time::Instant;

use crate::client::Client;
use crate::directory::{
    CACHED_ACCOUNTS_MAX, HOME_RETENTION, Home, LAGGING_PAUSE, LAGGING_TRIES, Member, RESOLVE_ACCOUNTS_MAX,
    SCALE_UNKNOWN,
};
use crate::error::Error;
use crate::proto;

impl Client {
    /// Memberships of many accounts at once, into the cache: one question per thousand. Those that nobody seems to know
    /// are asked for again in their own slots, unless that was done after `since`.
    pub async fn prefetch(&self, accounts: &[AccountId], since: Instant) -> Result<(), Error> {
        let directory = self.directory();
        for fresh in [false, true] {
            let is_missing = |account: &&AccountId| match directory.cached(account) {
                Some(cached) => fresh && cached.members.is_empty() && !(cached.is_fresh && cached.asked >= since),
                None => true,
            };
            let mut missing: Vec<AccountId> = accounts.iter().filter(is_missing).cloned().collect();
            missing.sort_unstable();
            missing.dedup();
            for chunk in missing.chunks(RESOLVE_ACCOUNTS_MAX) {
                self.ask_for(chunk, fresh).await?;
            }
        }
        Ok(())
    }

    /// Memberships of an account, from the cache where it has any that hold at `at`. That it has none is only true of
    /// an answer of its own slot after `since`: what was applied before then is known.
    pub async fn members(&self, account: &AccountId, at: Timestamp, since: Instant) -> Result<Arc<[Member]>, Error> {
        let cached = self.directory().cached(account);
        if let Some(cached) = &cached {
            let fits = cached.members.iter().any(|member| member.holds(at));
            if fits || cached.is_fresh && cached.asked >= since {
                return Ok(cached.members.clone());
            }
        }
        let one = std::slice::from_ref(account);
        if cached.is_none() {
            let members = self.ask_for(one, false).await?;
            if members.iter().any(|member| member.holds(at)) {
                return Ok(members);
            }
        }
        self.ask_for(one, true).await
    }

    /// Where records of a series with this usage time go. An account that nobody knows goes to its own slot, and a
    /// meter that nobody knows to its account's, where the machine refuses them. Both are asked for again unless that
    /// was done after `since`.
    pub async fn home(&self, key: &SeriesKey, at: Timestamp, since: Instant) -> Result<Home, Error> {
        let members = self.members(&key.account, at, since).await?;
        let Some(member) = members.iter().find(|member| member.holds(at)) else {
            let slot = slot_of(key.account.as_str());
            // Valid for this instant alone: the account may be known by the next.
            return Ok(Home { slot, scale: SCALE_UNKNOWN, from: at, until: Some(Timestamp(at.0.saturating_add(1))) });
        };
        let mut scale = self.scale(member, key).await?;
        let cached = self.directory().cached(&key.account);
        let mut tries = match member.catalogue {
            // Every hierarchy has a catalogue: the node that answered lags behind.
            None => LAGGING_TRIES,
            Some(_) => u32::from(cached.is_none_or(|cached| !cached.is_fresh || cached.asked < since)),
        };
        while scale.is_none() && tries > 0 {
            tries -= 1;
            // A newer catalogue may declare the meter.
            let members = self.ask_for(std::slice::from_ref(&key.account), true).await?;
            if let Some(member) = members.iter().find(|member| member.holds(at)) {
                scale = self.scale(member, key).await?;
                if member.catalogue.is_some() {
                    break;
                }
            }
            if tries > 0 {
                tokio::time::sleep(LAGGING_PAUSE).await;
            }
        }
        let (slot, from, until) = (member.slot, member.from, member.until);
        match scale {
            Some(scale) => Ok(Home { slot, scale, from, until }),
            None => Ok(Home { slot, scale: SCALE_UNKNOWN, from: at, until: Some(Timestamp(at.0.saturating_add(1))) }),
        }
    }

    /// A catalogue version by hash, compiled once.
    pub async fn catalogue(&self, hash: &[u8; 32]) -> Result<Arc<Catalogue>, Error> {
        if let Some(catalogue) = self.directory().catalogues.lock().get(hash) {
            return Ok(catalogue.clone());
        }
        let json = self.blob(hash).await?;
        let broken = |why: String| {
            let hash = blake3::Hash::from_bytes(*hash);
            Error::invalid(format!("catalogue {hash} cannot be used by this client: {why}; use a newer client"))
        };
        let document = CatalogueDocument::from_json(&json).map_err(|error| broken(error.to_string()))?;
        let catalogue = Catalogue::read(&document)
            .map_err(|problems| broken(problems.first().map(ToString::to_string).unwrap_or_default()))?;
        let catalogue = Arc::new(catalogue);
        self.directory().catalogues.lock().insert(*hash, catalogue.clone());
        Ok(catalogue)
    }

    /// How the meter of a series rounds; `None` where it does not. A later version of its catalogue may say so, which
    /// is asked unless that was done after `since`.
    pub async fn rounding(&self, key: &SeriesKey, at: Timestamp, since: Instant) -> Result<Option<Rounding>, Error> {
        let of = |members: Arc<[Member]>| async move {
            let Some(member) = members.iter().find(|member| member.holds(at)) else { return Ok(None) };
            self.of_meter(member, key, |meter| meter.round).await
        };
        let known = of(self.members(&key.account, at, since).await?).await?;
        let cached = self.directory().cached(&key.account);
        if known.is_some() || cached.is_some_and(|cached| cached.is_fresh && cached.asked >= since) {
            return Ok(known);
        }
        of(self.ask_for(std::slice::from_ref(&key.account), true).await?).await
    }

    /// Why a record whose quantity was a text is rejected, or `None` if a `unique` meter counts it. Any other meter
    /// gives `unless_unique`. Unknown accounts and meters are asked for again unless that was done after `since`.
    pub async fn text_refusal(
        &self,
        record: &UsageRecord,
        unless_unique: Refusal,
        since: Instant,
    ) -> Result<Option<Refusal>, Error> {
        let (key, at) = (record.series(), record.start);
        self.home(&key, at, since).await?;
        let members = self.members(&key.account, at, since).await?;
        let Some(member) = members.iter().find(|member| member.holds(at)) else {
            let detail = format!("account '{}' has no customer at {at}; create the account first", key.account);
            return Ok(Some(Refusal::new(Reason::UnknownAccount, detail)));
        };
        Ok(match self.of_meter(member, &key, |meter| Some(meter.aggregation)).await? {
            Some(Aggregation::Unique) => None,
            Some(_) => Some(unless_unique),
            None => Some(Refusal::new(Reason::UnknownMeter, MeterError::UnknownMeter.to_string())),
        })
    }

    /// Replaces a record's quantity with its exact id, if a `unique` meter counts it in a cycle with exact ids.
    #[doc(hidden)]
    pub async fn use_exact_id(&self, record: &mut UsageRecord, id: Quantity, since: Instant) -> Result<(), Error> {
        let (key, at) = (record.series(), record.start);
        self.home(&key, at, since).await?;
        let members = self.members(&key.account, at, since).await?;
        let Some(member) = members.iter().find(|member| member.holds(at)) else { return Ok(()) };
        if self.of_meter(member, &key, |meter| Some(meter.aggregation)).await? == Some(Aggregation::Unique)
            && self.exact_ids_from(std::slice::from_ref(&member.root), since).await?[0] <= at
        {
            (record.quantity, record.excess[0]) = (id, Default::default());
        }
        Ok(())
    }

    /// The usage time from which the `unique` meters of each customer compare ids as written. "Never" holds only until
    /// the cluster is upgraded, so it is asked for again unless that was done after `since`.
    #[doc(hidden)]
    pub async fn exact_ids_from(&self, customers: &[AccountId], since: Instant) -> Result<Vec<Timestamp>, Error> {
        let cache = &self.directory().exact_ids_from;
        let is_valid = |(from, asked): &&(Timestamp, Instant)| {
            asked.elapsed() < HOME_RETENTION && (*from < Timestamp::END || *asked >= since)
        };
        let mut all = Vec::with_capacity(customers.len());
        for some in customers.chunks(RESOLVE_ACCOUNTS_MAX) {
            let cached = some.iter().map(|customer| cache.lock().get(customer).filter(is_valid).map(|(from, _)| *from));
            if let Some(cached) = cached.collect::<Option<Vec<_>>>() {
                all.extend(cached);
                continue;
            }
            let (asked, customers) = (Instant::now(), some.iter().map(ToString::to_string).collect());
            let found = self.calendars(proto::CalendarsRequest { customers }).await?.exact_ids_from_ns;
            let mut cache = cache.lock();
            if cache.len() >= CACHED_ACCOUNTS_MAX {
                cache.clear();
            }
            for (position, customer) in some.iter().enumerate() {
                let from = found.get(position).map_or(Timestamp::END, |from| Timestamp(*from));
                cache.insert(customer.clone(), (from, asked));
                all.push(from);
            }
        }
        Ok(all)
    }

    async fn scale(&self, member: &Member, key: &SeriesKey) -> Result<Option<u8>, Error> {
        self.of_meter(member, key, |meter| u8::try_from(meter.scale).ok()).await
    }

    async fn of_meter<T>(
        &self,
        member: &Member,
        key: &SeriesKey,
        read: fn(&Meter) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        let Some(hash) = &member.catalogue else { return Ok(None) };
        let catalogue = self.catalogue(hash).await?;
        // Attributes do not choose the meter; one that it does not keep is refused by the machine.
        let none: &[(&str, &str)] = &[];
        let meter = catalogue.meter_of(&key.service, &key.usage_type, &key.operation, &key.region, none);
        Ok(meter.ok().and_then(|index| read(catalogue.meter(index))))
    }

    /// Asks the accounts' own slots again, whatever is known.
    pub(crate) async fn learn_anew(&self, accounts: &[AccountId]) -> Result<(), Error> {
        for chunk in accounts.chunks(RESOLVE_ACCOUNTS_MAX) {
            self.ask_for(chunk, true).await?;
        }
        Ok(())
    }

    /// Asks for up to a thousand accounts and keeps the answers; gives back those of the last.
    async fn ask_for(&self, accounts: &[AccountId], fresh: bool) -> Result<Arc<[Member]>, Error> {
        let names = accounts.iter().map(ToString::to_string).collect();
        let asked = Instant::now();
        let reply = self.resolve(names, fresh).await?;
        if reply.accounts.len() != accounts.len() {
            let (asked, came) = (accounts.len(), reply.accounts.len());
            return Err(Error::invalid(format!(
                "the client looked up {asked} accounts, but the node returned {came} results"
            )));
        }
        let mut last: Arc<[Member]> = Arc::new([]);
        for (account, resolved) in accounts.iter().zip(reply.accounts) {
            let members: Result<Vec<Member>, Error> = resolved.memberships.iter().map(member).collect();
            last = members?.into();
            self.directory().keep(account.clone(), last.clone(), asked, fresh);
        }
        Ok(last)
    }
}

fn member(wire: &proto::Membership) -> Result<Member, Error> {
    let root = AccountId::new(&wire.customer)
        .map_err(|bad| Error::invalid(format!("the node returned an invalid customer ID for an account: {bad}")))?;
    let slot = u16::try_from(wire.slot).map_err(|_| Error::invalid(format!("slot {} does not exist", wire.slot)))?;
    let catalogue = wire.catalogue.as_ref().and_then(|version| version.hash.as_ref().try_into().ok());
    Ok(Member { root, slot: Slot(slot), from: Timestamp(wire.from_ns), until: wire.until_ns.map(Timestamp), catalogue })
}
