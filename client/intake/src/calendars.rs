//! Looks up customers' calendars, so that a date without a time becomes that day in the customer's time zone.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use reckoner_core::base::calendar::{Calendar, UTC, ZoneOffsetDocument};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::record::{RecordValues, UsageRecord};
use reckoner_sdk::client::Client;
use reckoner_sdk::directory::Member;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_sdk::record_text::BareDays;
use tokio::time::Instant;

/// Customers that one call can name.
pub const CALENDARS_MAX: usize = 10_000;

/// The calendars of the accounts of one file or request.
#[derive(Debug, Default)]
pub struct Calendars {
    /// The accounts that have been looked up.
    known: HashSet<AccountId>,
    /// The memberships of those accounts that have a customer with its own calendar.
    own: HashMap<AccountId, Vec<(Member, Calendar)>>,
}

impl Calendars {
    /// Looks up the accounts that are new. Customers for which `may_see` is false keep the default calendar.
    pub async fn load(
        &mut self,
        client: &Client,
        accounts: impl IntoIterator<Item = &AccountId>,
        since: Instant,
        may_see: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<(), Error> {
        let mut memberships = Vec::new();
        let mut missing = Vec::new();
        for account in accounts {
            if self.known.contains(account) {
                continue;
            }
            match client.directory().cached(account).filter(|cached| !cached.members.is_empty()) {
                Some(cached) => self.add(account, cached.members, &mut memberships),
                None => missing.push(account.clone()),
            }
        }
        client.prefetch(&missing, since).await?;
        for account in missing {
            let members = match client.directory().cached(&account) {
                Some(cached) => cached.members,
                None => client.members(&account, Timestamp::FIRST, since).await?,
            };
            self.add(&account, members, &mut memberships);
        }

        let customers = memberships.iter().flat_map(|(_, members)| members.iter()).map(|member| member.root.as_str());
        let mut customers: Vec<&str> = customers.filter(|customer| may_see(customer)).collect();
        customers.dedup();
        let mut calendars = HashMap::new();
        for some in customers.chunks(CALENDARS_MAX) {
            let customers = some.iter().map(|own| (*own).to_owned()).collect();
            for wire in client.calendars(proto::CalendarsRequest { customers }).await?.calendars {
                let calendar = calendar_in(&wire).map_err(Error::invalid)?;
                calendars.extend(wire.customers.into_iter().map(|customer| (customer, calendar.clone())));
            }
        }

        for (account, members) in memberships {
            if members.iter().any(|member| calendars.contains_key(member.root.as_str())) {
                let of = |member: &Member| {
                    (member.clone(), calendars.get(member.root.as_str()).cloned().unwrap_or_default())
                };
                self.own.insert(account, members.iter().map(of).collect());
            }
        }
        Ok(())
    }

    /// An unknown account is looked up again later, because it may have been created by then.
    fn add(&mut self, account: &AccountId, members: Arc<[Member]>, new: &mut Vec<(AccountId, Arc<[Member]>)>) {
        if !members.is_empty() && self.known.insert(account.clone()) {
            new.push((account.clone(), members));
        }
    }

    /// The calendar of the customer that has an account at an instant.
    pub fn at(&self, account: &AccountId, at: Timestamp) -> &Calendar {
        let found = self.own.get(account).and_then(|all| all.iter().find(|(member, _)| member.holds(at)));
        found.map_or(&UTC, |(_, calendar)| calendar)
    }

    /// Moves the dates of a record to midnight in its customer's time zone.
    pub fn place(&self, account: &AccountId, days: BareDays, values: &mut RecordValues) -> Result<(), Refusal> {
        let Some(all) = days.any().then(|| self.own.get(account)).flatten() else { return Ok(()) };
        let start = |calendar: &Calendar| if days.start { calendar.instant(values.start) } else { values.start };
        let found = all.iter().find(|(member, calendar)| member.holds(start(calendar)));
        found.or(all.last()).map_or(Ok(()), |(_, calendar)| days.place(calendar, values))
    }

    /// The same for a record that owns its texts.
    pub fn place_record(&self, record: &mut UsageRecord, days: BareDays) -> Result<(), Refusal> {
        let mut values = record.values();
        self.place(&record.account, days, &mut values)?;
        (record.start, record.end) = (values.start, values.end);
        Ok(())
    }
}

pub fn calendar_out(calendar: &Calendar, customers: Vec<String>) -> proto::CustomerCalendar {
    let offset = |own: &ZoneOffsetDocument| proto::ZoneOffset { from_ns: own.from.0, offset: own.offset.clone() };
    proto::CustomerCalendar {
        customers,
        day: calendar.day().into(),
        zone: calendar.zone().unwrap_or_default().to_owned(),
        offsets: calendar.listed().iter().map(offset).collect(),
    }
}

pub fn calendar_in(wire: &proto::CustomerCalendar) -> Result<Calendar, String> {
    let offset =
        |own: &proto::ZoneOffset| ZoneOffsetDocument { from: Timestamp(own.from_ns), offset: own.offset.clone() };
    let zone = Some(wire.zone.as_str()).filter(|zone| !zone.is_empty());
    Calendar::new(u8::try_from(wire.day).ok(), zone, &wire.offsets.iter().map(offset).collect::<Vec<_>>())
}
