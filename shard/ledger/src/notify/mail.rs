//! The emails of a slot that have failed. The feed's lane [`MAIL_LANE`] records how far all others are sent.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::Timestamp;
use serde::{Deserialize, Serialize};

/// No webhook endpoint reaches this id, and lanes above the newest endpoint's are never removed.
pub const MAIL_LANE: u64 = u64::MAX;

/// Failures of one slot. Beyond it, the oldest one that is no longer retried makes room, or else the oldest of all.
const FAILURES_MAX: usize = 256;

/// An email that is not sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailFailure {
    pub customer: AccountId,
    /// The time of its event, and the event in one sentence.
    pub at: Timestamp,
    pub text: Box<str>,
    pub why: Box<str>,
    pub attempts: u32,
    /// `None`: it waits for a person.
    pub retry_at: Option<Timestamp>,
}

/// A slot's failures, by the number of their event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedMail {
    by_event: Arc<BTreeMap<u64, MailFailure>>,
    /// A leader asks every slot several times a second whether a retry is due.
    next_retry: Option<Timestamp>,
}

impl FailedMail {
    pub fn all(&self) -> &BTreeMap<u64, MailFailure> {
        &self.by_event
    }

    pub fn is_due(&self, now: Timestamp) -> bool {
        self.next_retry.is_some_and(|at| at <= now)
    }

    /// Puts or removes the failure of an event. Returns whether anything has changed.
    pub fn set(&mut self, number: u64, failure: Option<&MailFailure>) -> bool {
        if self.by_event.get(&number) == failure {
            return false;
        }
        let all = Arc::make_mut(&mut self.by_event);
        all.remove(&number);
        if let Some(failure) = failure {
            let first = all.iter().min_by_key(|(_, own)| own.retry_at.is_some()).map(|(number, _)| *number);
            first.filter(|_| all.len() >= FAILURES_MAX).map(|number| all.remove(&number));
            all.insert(number, failure.clone());
        }
        self.next_retry = all.values().filter_map(|own| own.retry_at).min();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_list_drops_a_failure_that_is_no_longer_retried() {
        let failure = |retry_at| {
            let (customer, at) = ("acme".parse().unwrap(), Timestamp(0));
            MailFailure { customer, at, text: "".into(), why: "".into(), attempts: 1, retry_at }
        };
        let mut mail = FailedMail::default();
        for number in 0..=FAILURES_MAX as u64 {
            assert!(mail.set(number, Some(&failure((number != 7).then_some(Timestamp(100 + number as i64))))));
        }
        assert_eq!((mail.all().len(), mail.all().contains_key(&7)), (FAILURES_MAX, false));
        assert!(mail.is_due(Timestamp(100)) && mail.set(0, None) && !mail.is_due(Timestamp(100)) && !mail.set(0, None));
    }
}
