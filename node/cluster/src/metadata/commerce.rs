//! What payments and events keep for the whole cluster: endpoints, bank files, how far the provider's book is read, and
//! whether money waits after a restore. Pure. It is JSON in the meta group's log and state, and in a backup.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_integrations::bank::span::{KnownSpan, StatementSpan};
use reckoner_integrations::stripe::owner::{ClusterName, ProviderMark};
use reckoner_runtime::mail_link;
use serde::{Deserialize, Serialize};

/// Each is looked at for every slot.
pub const ENDPOINTS_MAX: usize = 100;

/// A file's name is kept for as long as any of its payments may be, so that it never names two files.
const FILE_DAYS: i64 = 830;
pub const FILES_MAX: usize = 10_000;

/// The banking days that three accounts have while their entries are known. They are compared in pairs.
const STATEMENTS_MAX: usize = 1_000;

/// Of more problems than a person reads, the first are kept.
const PROBLEMS_MAX: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CommerceState {
    pub endpoints: BTreeMap<String, EndpointRow>,
    last_endpoint: u64,
    pub files: BTreeMap<String, BankFileRow>,
    /// The newest that were imported, so that one that is missing between them is seen. By day, and within a day in
    /// the order of their first import.
    pub statements: Vec<KnownSpan>,
    /// The number of the last entry of the provider's book that the payers have.
    pub book_read: u64,
    /// After a restore no order leaves until the book is read to its end, which lies at this number at least.
    pub book_awaited: Option<u64>,
    /// Entries of that book that no payer could take.
    pub book_problems: Vec<String>,
    /// Why an object of the provider's could not be read, by its id. It is read again until that succeeds.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub book_unread: BTreeMap<String, String>,
    /// Tells this cluster's objects at the provider from those of other clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider_mark: Option<ProviderMark>,
    /// A person has passed such entries over. Their payers may take them by now.
    pub has_passed_over: bool,
    /// By the name of a bank file from before a restore: why not all its payments are taken in.
    pub file_problems: BTreeMap<String, String>,
    /// When the cluster was restored or recovered, oldest first.
    pub restores: Vec<Timestamp>,
    /// No money leaves and no webhook is sent, for the cluster may not know what has happened since its backup.
    pub is_held: bool,
    /// Nothing is billed by the clock either. Earlier releases held only money and messages, and never set this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<RestoreWait>,
    /// Identifies the original of a restored cluster, in every `Message-ID` and at the payment provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mail_origin: Option<u32>,
    /// When the first node with an SMTP server started. Earlier events cause no email.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mail_since: Option<Timestamp>,
    /// By customer: the signed links up to this time are revoked.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub links_revoked: BTreeMap<String, Timestamp>,
    /// The locks of the books, oldest first: the last locked month, and the time from which the lock applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub period_locks: Vec<(CycleId, Timestamp)>,
}

/// The time between a restore or a recovery and the operator's resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreWait {
    /// Writes that were acknowledged from this time on may be missing. Unknown after a recovery.
    pub resend_from: Option<Timestamp>,
}

/// A receiver of webhooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointRow {
    /// Never used again.
    pub id: u64,
    pub url: String,
    pub types: Vec<String>,
    pub customer: String,
    /// Random. With the cluster's secret and the round it gives the endpoint's secret, which is stored nowhere.
    pub seed: String,
    pub round: u32,
    /// The round before, and when it was left.
    pub former: Option<(u32, Timestamp)>,
    pub status: EndpointStatus,
    pub since: Timestamp,
    pub changed_at: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EndpointStatus {
    On,
    Off,
    /// It has answered 410.
    Gone,
}

/// A SEPA file. Its payments name it, so it can be written again at any time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankFileRow {
    pub is_paybacks: bool,
    /// It takes payments that were planned before this.
    pub made_at: Timestamp,
    /// Name, IBAN, BIC and creditor identifier. `None`: it was made by the cluster that this one was restored from.
    pub creditor: Option<[String; 4]>,
    /// It takes no more payments.
    pub is_complete: bool,
    /// Its debits state changes of their mandates. The first release's files do not, and must keep their bytes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_amendments: bool,
    /// Its remittance texts state invoice numbers. The files of earlier releases do not, and must keep their bytes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_invoice_numbers: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommerceChange {
    /// Of an endpoint that exists, id, seed and beginning stay, and so does its round where the new one is 0.
    PutEndpoint(String, EndpointRow),
    RemoveEndpoint(String),
    EndpointGone {
        id: u64,
        url: String,
    },
    /// Of a file that exists, nothing but its completion changes.
    PutFile(String, BankFileRow),
    /// Frees the name of a file that has found no payment, unless somebody has completed it meanwhile.
    DropFile(String),
    /// The book is read from `after` up to a number, unless somebody has begun it anew meanwhile.
    BookRead {
        after: u64,
        until: u64,
        problems: Vec<String>,
        /// Replaces the unread objects.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unread: Option<BTreeMap<String, String>>,
        /// Only the first one counts.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mark: Option<ProviderMark>,
    },
    /// The book has nothing behind this number.
    BookEnded(u64),
    /// A bank file from before a restore has a problem, or none any more.
    FileRead(String, Option<String>),
    /// It is refused where another import has added a statement of their days since they were laid.
    Statements(Vec<KnownSpan>),
    ReadBookAgain,
    Resume,
    /// Only the first one counts.
    StartMail(Timestamp),
    RevokeMailLinks(String, Timestamp),
    LockMonth(CycleId, Timestamp),
}

impl CommerceState {
    /// No bytes are the state of a cluster that has nothing of this.
    pub fn decode(bytes: &[u8]) -> Result<CommerceState, String> {
        let read =
            || serde_json::from_slice(bytes).map_err(|error| format!("the payment metadata cannot be read: {error}"));
        if bytes.is_empty() { Ok(CommerceState::default()) } else { read() }
    }

    pub fn encode(&self) -> Vec<u8> {
        if *self == CommerceState::default() {
            Vec::new()
        } else {
            serde_json::to_vec(self).expect("its keys are text")
        }
    }

    /// The same after a restore or a recovery. The provider's book is read anew, for the shards may be older than this.
    pub fn restored(&self, at: Timestamp) -> CommerceState {
        let restores = self.restores.iter().copied().chain([at]).collect();
        let book_awaited = self.book_awaited.max(Some(self.book_read));
        CommerceState { book_read: 0, book_awaited, book_problems: Vec::new(), restores, is_held: true, ..self.clone() }
    }

    /// Also stops billing until the operator resumes. `original` is the id that the cluster had before.
    pub(super) fn waiting(self, original: u128, resend_from: Option<Timestamp>) -> CommerceState {
        // A cluster that was still waiting may not have received the earlier usage yet.
        let resend_from = self.wait.map_or(resend_from, |wait| wait.resend_from.min(resend_from));
        let mail_origin = self.mail_origin.or(Some(original as u32));
        CommerceState { wait: Some(RestoreWait { resend_from }), mail_origin, ..self }
    }

    /// What keeps money from moving again, unless a person passes it over.
    pub fn problems(&self) -> impl Iterator<Item = &String> {
        self.provider_problems().chain(self.file_problems.values())
    }

    /// The provider's records that are missing from the ledger.
    pub fn provider_problems(&self) -> impl Iterator<Item = &String> {
        self.book_problems.iter().chain(self.book_unread.values())
    }

    pub fn name_at_provider(&self, cluster: u128) -> ClusterName {
        ClusterName { origin: self.mail_origin.unwrap_or(cluster as u32), mark: self.provider_mark }
    }

    /// The generation in the id of an event: 1, or the second of the last restore before it. Two restores of one backup
    /// so give no id twice.
    pub fn generation(&self, at: Timestamp) -> i64 {
        self.restores.iter().rfind(|restore| **restore <= at).map_or(1, |restore| restore.0 / 1_000_000_000)
    }

    pub fn has_generation(&self, generation: i64) -> bool {
        generation == 1 || self.restores.iter().any(|at| self.generation(*at) == generation)
    }

    /// Refuses statements of an account that is not ours, as far as earlier statements and bank files tell which are.
    pub fn check_accounts(&self, spans: &[StatementSpan]) -> Result<(), Refusal> {
        let of_files = self.files.values().filter_map(|own| Some(own.creditor.as_ref()?[1].as_str()));
        let ours: BTreeSet<&str> = self.statements.iter().map(|own| own.span.iban()).chain(of_files).collect();
        let (Some(other), Some(own)) = (spans.iter().find(|span| !ours.contains(span.iban())), ours.first()) else {
            return Ok(());
        };
        let next = "if both accounts are yours, import the statement with `new_account`";
        let detail =
            format!("the statement is for bank account {}, but the account on record is {own}; {next}", other.iban());
        Err(Refusal::new(Reason::InvalidValue, detail).with_next_step(NextStep::ImportNewAccount))
    }

    /// Applies a change; false where it changes nothing.
    pub fn apply(&mut self, change: CommerceChange) -> Result<bool, Refusal> {
        match change {
            CommerceChange::PutEndpoint(name, row) => return self.put_endpoint(name, row),
            CommerceChange::RemoveEndpoint(name) => return Ok(self.endpoints.remove(&name).is_some()),
            CommerceChange::EndpointGone { id, url } => {
                let gone = self.endpoints.values_mut().filter(|own| (own.id, &own.url) == (id, &url));
                gone.for_each(|own| own.status = EndpointStatus::Gone);
            }
            CommerceChange::PutFile(name, row) => return self.put_file(name, row),
            CommerceChange::DropFile(name) => self.files.retain(|own, row| *own != name || row.is_complete),
            CommerceChange::BookRead { after, .. } if after != self.book_read => return Ok(false),
            CommerceChange::BookRead { until, problems, unread, mark, .. } => {
                (self.book_read, self.provider_mark) = (until, self.provider_mark.or(mark));
                if let Some(unread) = unread {
                    self.book_unread = unread;
                }
                for problem in problems {
                    let is_new = self.book_problems.len() < PROBLEMS_MAX && !self.book_problems.contains(&problem);
                    self.book_problems.extend(is_new.then_some(problem));
                }
            }
            CommerceChange::FileRead(name, Some(problem)) => drop(self.file_problems.insert(name, problem)),
            CommerceChange::FileRead(name, None) => drop(self.file_problems.remove(&name)),
            CommerceChange::Statements(spans) => self.statements = self.statements_with(spans)?,
            CommerceChange::BookEnded(at) => return Ok(self.book_awaited.take_if(|least| *least <= at).is_some()),
            CommerceChange::ReadBookAgain => {
                (self.book_read, self.book_problems, self.has_passed_over) = Default::default()
            }
            CommerceChange::StartMail(_) if self.mail_since.is_some() => return Ok(false),
            CommerceChange::StartMail(at) => self.mail_since = Some(at),
            CommerceChange::RevokeMailLinks(customer, at) => {
                self.links_revoked.retain(|_, since| at.0.saturating_sub(since.0) <= mail_link::LIFETIME);
                self.links_revoked.insert(customer, at);
            }
            CommerceChange::LockMonth(month, at) => match self.period_locks.last().copied() {
                Some((locked, _)) if month <= locked => return Ok(false),
                last => self.period_locks.push((month, last.map_or(at, |(_, before)| at.max(before)))),
            },
            CommerceChange::Resume => {
                self.has_passed_over |= !self.book_problems.is_empty() || !self.book_unread.is_empty();
                self.book_unread.clear();
                self.book_awaited = self.book_awaited.map(|_| 0);
                (self.is_held, self.wait, self.book_problems, self.file_problems) = Default::default();
            }
        }
        Ok(true)
    }

    fn statements_with(&self, spans: Vec<KnownSpan>) -> Result<Vec<KnownSpan>, Refusal> {
        let mut all = self.statements.clone();
        for new in spans {
            let at = all.partition_point(|own| own.span.day <= new.span.day);
            let of_date = all[..at].iter_mut().rev().take_while(|own| own.span.day == new.span.day);
            let mut of_day: Vec<&mut KnownSpan> = of_date.filter(|own| own.span.is_of_day(&new.span)).collect();
            if let Some(known) = of_day.iter_mut().find(|own| own.span == new.span) {
                known.is_recorded |= new.is_recorded;
                continue;
            }
            if of_day.len() != new.rank && !new.is_recorded {
                let detail = format!(
                    "another bank statement for the date {} was imported at the same time; import this statement \
                     again",
                    new.span.day
                );
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
            all.insert(at, new);
        }
        all.drain(..all.len().saturating_sub(STATEMENTS_MAX));
        Ok(all)
    }

    fn put_endpoint(&mut self, name: String, row: EndpointRow) -> Result<bool, Refusal> {
        let Some(known) = self.endpoints.get_mut(&name) else {
            if self.endpoints.len() >= ENDPOINTS_MAX {
                let detail =
                    format!("the cluster has reached its limit of {ENDPOINTS_MAX} webhook endpoints; remove one first");
                return Err(Refusal::new(Reason::LimitReached, detail));
            }
            self.last_endpoint += 1;
            self.endpoints.insert(name, EndpointRow { id: self.last_endpoint, round: row.round.max(1), ..row });
            return Ok(true);
        };
        if (1..known.round).contains(&row.round) {
            let detail = format!(
                "the signing secret of webhook endpoint '{name}' is already at version (`round`) {}; to rotate the \
                 secret, use a higher `round`",
                known.round
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        if row.round > known.round {
            known.former = Some((std::mem::replace(&mut known.round, row.round), row.changed_at));
        }
        (known.url, known.types, known.customer) = (row.url, row.types, row.customer);
        (known.status, known.changed_at) = (row.status, row.changed_at);
        Ok(true)
    }

    fn put_file(&mut self, name: String, row: BankFileRow) -> Result<bool, Refusal> {
        if let Some(known) = self.files.get_mut(&name) {
            return Ok(row.is_complete && !std::mem::replace(&mut known.is_complete, true));
        }
        self.files.retain(|_, own| row.made_at.0.saturating_sub(own.made_at.0) < FILE_DAYS * DAY);
        if self.files.len() >= FILES_MAX {
            let detail = format!(
                "the cluster has reached its limit of {FILES_MAX} bank files in {FILE_DAYS} days; create fewer files \
                 per day"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        self.files.insert(name, row);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_wait_for_the_end_of_the_book_even_after_a_resume() {
        let mut state = CommerceState { book_read: 7, ..CommerceState::default() }.restored(Timestamp(1));
        assert_eq!(state.restored(Timestamp(2)).book_awaited, Some(7));
        assert_eq!(state.apply(CommerceChange::BookEnded(6)), Ok(false));
        state.apply(CommerceChange::Resume).unwrap();
        assert!(state.book_awaited.is_some());
        state.apply(CommerceChange::BookEnded(6)).unwrap();
        assert_eq!(state.book_awaited, None);
    }
}
