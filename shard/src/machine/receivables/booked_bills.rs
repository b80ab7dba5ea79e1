//! Decides which bills enter the receivables ledger.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::ledger::Reversal;
use reckoner_ledger::session::AMOUNT_LIMIT;
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_rating::invoicing::cycle::IssuedBill;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_rating::sales::Sale;

use super::bookkeeping::Bookkeeper;
use crate::machine::state::SlotData;

impl Bookkeeper<'_> {
    /// Before machine version 4, only a collection policy gave a payer a ledger.
    pub(super) fn keeps_books(&self, data: &SlotData, key: &PayerKey, catalogue: Option<&Catalogue>) -> bool {
        supports(self.machine, Feature::UniversalLedger)
            || catalogue.is_some_and(|catalogue| !catalogue.terms.is_empty())
            || data.books.payer(key).is_some()
            || (key.1 == *data.roots[key.0].name() && data.books.plain_bills_of(key.0).next().is_some())
    }

    pub(super) fn is_booked(
        &self,
        data: &SlotData,
        key: &PayerKey,
        (payable, sales): (Money, &[Sale]),
        catalogue: Option<&Catalogue>,
    ) -> bool {
        payable.0.saturating_abs() < AMOUNT_LIMIT.0 && (!sales.is_empty() || self.keeps_books(data, key, catalogue))
    }

    /// The payer of a credit note or a void that concerns only bills from before its ledger. Their payment is unknown,
    /// so the new documents stay outside too, or the credit would pass for money. An unpaid opening balance may stand
    /// for such a bill, and takes the credit.
    pub(super) fn payer_outside_ledger(
        &self,
        data: &SlotData,
        root: u32,
        bills: &[(IssuedBill, Kind, Money, Option<Reversal>)],
    ) -> Option<AccountId> {
        let (first, kind, ..) = bills.first().filter(|_| supports(self.machine, Feature::UniversalLedger))?;
        let reversed = bills.iter().filter(|(_, other, payable, _)| other == kind && !payable.is_zero());
        let reversed = Vec::from_iter(reversed.filter_map(|(.., reverses)| match reverses {
            Some(Reversal::Bill(number)) => Some(*number),
            _ => None,
        }));
        if reversed.is_empty() {
            return None;
        }
        let (key, catalogue) = ((root, first.payer.clone()), self.own_catalogue(data, root));
        let session = self.session(data, &key, &catalogue);
        let payer = session.payer();
        let is_outside = reversed.iter().all(|number| payer.predates_ledger(*number));
        (is_outside && payer.unpaid_openings().next().is_none()).then(|| first.payer.clone())
    }
}
