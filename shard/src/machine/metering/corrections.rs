//! Works out what a correction changes. It takes its record out and counts the corrected one, at the record's time.

use reckoner_core::base::money::print_scaled;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::correction::RecordReference;
use reckoner_core::usage::ids::RecordState;
use reckoner_core::usage::record::scaled;

use crate::machine::state::MeterRow;

/// The change that a correction makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Correction {
    /// The difference in the counter, after the meter's rules for each record.
    pub difference: i128,
    /// The quantity that selects the size class.
    pub size: i128,
    /// The records that no fee is due for: the correction itself, and a record that it retracts.
    pub uncharged: u8,
    /// Of the record afterwards.
    pub state: RecordState,
    /// The peak that its bucket must have now, and its number of records if that is stated.
    pub expected_peak: Option<(i128, Option<u64>)>,
}

impl Correction {
    /// `sent` is the correction's quantity at the meter's scale. `None` if the meter accepts no corrections.
    pub fn of(
        meter: &MeterRow,
        sent: i128,
        reference: &RecordReference<'_>,
        known: RecordState,
    ) -> Result<Option<Correction>, Refusal> {
        let (name, was) =
            (String::from_utf8_lossy(reference.id), reference.was.map(|was| scaled(was, meter.scale)).transpose());
        let (original, rules) = (Original { meter, name: &name, known }, meter.aggregation.rules());
        if known == RecordState::Correction {
            return Err(invalid(format!("'{name}' is itself a correction; name the record that it corrects")));
        }
        match meter.aggregation {
            Aggregation::Maximum => Ok(was?.map(|was| Correction {
                difference: sent,
                size: 0,
                uncharged: 1 + u8::from(reference.bucket_records.is_some()),
                state: known,
                expected_peak: Some((was, reference.bucket_records)),
            })),
            _ if rules.irreversible.is_some() || meter.keeps_records => Ok(None),
            Aggregation::Count | Aggregation::Unique => original.count_or_retract(sent).map(Some),
            _ => original.change(sent, was?).map(Some),
        }
    }
}

#[derive(Clone, Copy)]
struct Original<'a> {
    meter: &'a MeterRow,
    name: &'a str,
    known: RecordState,
}

impl Original<'_> {
    /// Adds `sent` to the record's quantity.
    fn change(&self, sent: i128, was: Option<i128>) -> Result<Correction, Refusal> {
        let (Original { meter, name, known }, print) = (*self, |value| print_scaled(value, self.meter.scale));
        let stored = match known {
            RecordState::Counted(quantity) => Some(quantity),
            RecordState::Retracted => Some(0),
            _ => None,
        };
        if let Some((stored, was)) = stored.zip(was).filter(|(stored, was)| stored != was) {
            let (stored, was) = (print(stored), print(was));
            return Err(invalid(format!(
                "record '{name}' has a quantity of {stored}, not {was}; correct `was`, or omit it"
            )));
        }
        let Some(before) = stored.or(was) else {
            let plain = Correction { difference: sent, size: sent, uncharged: 1, state: known, expected_peak: None };
            return meter.each_record.as_ref().map_or(Ok(plain), |_| {
                Err(invalid(format!(
                    "meter {} adjusts each record, and the quantity of record '{name}' is not remembered; state it in \
                     `was`, or retract the record",
                    meter.id
                )))
            });
        };

        let after = before.saturating_add(sent);
        if after.min(before) < 0 && !meter.is_signed {
            let (takes, has) = (print(sent.saturating_neg()), print(before));
            let detail =
                format!("the correction subtracts {takes}, but record '{name}' has only {has}; subtract at most that");
            return Err(Refusal::new(Reason::CorrectionTooLarge, detail));
        }
        let rules = meter.each_record.as_deref();
        if before != 0
            && after != 0
            && rules.is_some_and(|rules| rules.bucket(before, None) != rules.bucket(after, None))
        {
            return Err(invalid(format!(
                "the correction would move record '{name}' to another size; subtract all of it, and send the right \
                 quantity as a new record"
            )));
        }

        // A record of zero counts like any other, until a correction states that quantity in `was`.
        let was_counted = known != RecordState::Retracted && (stored.is_some() || before != 0 || sent == 0);
        let is_counted = after != 0 || sent == 0 && was_counted && was.is_none();
        let counted = |quantity| rules.map_or(quantity, |rules| rules.counted(quantity));
        Ok(Correction {
            difference: counted(after).saturating_sub(counted(before)),
            size: if before == 0 { after } else { before },
            uncharged: 1 + u8::from(was_counted) - u8::from(is_counted),
            state: self.becomes(if is_counted { RecordState::Counted(after) } else { RecordState::Retracted }),
            expected_peak: None,
        })
    }

    /// A meter that counts records or distinct values has a record or does not have it.
    fn count_or_retract(&self, sent: i128) -> Result<Correction, Refusal> {
        let (Original { meter, name, known }, is_unique) = (*self, self.meter.aggregation == Aggregation::Unique);
        let size = if let RecordState::Counted(quantity) = known { quantity } else { sent };
        if is_unique && size.unsigned_abs() != sent.unsigned_abs() {
            return Err(invalid(format!("record '{name}' has another value; send its value to cancel it")));
        }
        let (one, retracts) = (power_of_ten(meter.scale), is_unique || sent < 0);
        let (difference, uncharged, state) = match known {
            RecordState::Retracted if retracts => {
                let detail = format!("record '{name}' has already been cancelled by another correction");
                return Err(Refusal::new(Reason::CorrectionTooLarge, detail));
            }
            _ if retracts => (-one, 2, self.becomes(RecordState::Retracted)),
            RecordState::Retracted | RecordState::Unknown if sent > 0 => {
                (one, 0, self.becomes(RecordState::Counted(sent)))
            }
            _ => (0, 1, known),
        };
        Ok(Correction { difference, size, uncharged, state, expected_peak: None })
    }

    /// An id from before machine version 4 may have had corrections that it does not know of.
    fn becomes(&self, state: RecordState) -> RecordState {
        if self.known == RecordState::Unknown { self.known } else { state }
    }
}

/// The new peak of a bucket that has a `peak` and some `records`.
pub(super) fn corrected_peak(
    meter: &MeterRow,
    correction: &Correction,
    (peak, records): (i128, u64),
    is_late: bool,
) -> Result<i128, Refusal> {
    let (id, (was, expected)) = (&meter.id, correction.expected_peak.unwrap_or_default());
    if is_late {
        let detail = format!("a peak of meter {id} cannot be corrected after its cycle's close; issue a credit note");
        return Err(Refusal::new(Reason::CycleClosed, detail));
    }
    if records == 0 || peak != was || expected.is_some_and(|expected| expected != records) {
        let detail = format!(
            "the bucket of meter {id} at that time has a peak of {} from {records} records, which the correction does not \
             expect; read the usage again and repeat it",
            print_scaled(peak, meter.scale)
        );
        return Err(Refusal::new(Reason::VersionConflict, detail));
    }
    Some(peak.saturating_add(correction.difference)).filter(|corrected| *corrected >= 0).ok_or_else(|| {
        let detail = format!("the correction subtracts more than the peak of meter {id}; subtract at most `was`");
        Refusal::new(Reason::CorrectionTooLarge, detail)
    })
}

/// The rejection of a correction whose record would be remembered if it had been counted.
pub(super) fn no_original(reference: &RecordReference<'_>, producer: &str) -> Refusal {
    let detail = format!(
        "the correction names record '{}', which producer '{producer}' has not sent for this customer; check the id and \
         its time, and send the correction after its record and under the same producer",
        String::from_utf8_lossy(reference.id)
    );
    Refusal::new(Reason::NotFound, detail)
}

fn invalid(detail: String) -> Refusal {
    Refusal::new(Reason::InvalidValue, detail)
}
