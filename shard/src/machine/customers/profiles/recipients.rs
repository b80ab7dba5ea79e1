//! Chooses the version of a customer's profile that fits the tax of a bill.

use reckoner_core::parties::profile::CustomerProfile;
use reckoner_core::parties::residence::Residence;
use reckoner_rating::body::bill::BillBody;
use reckoner_terms::shared::basis::TermsBasis;

use super::table::ProfileHistory;
use crate::machine::query::View;

impl View {
    /// The number of the bill whose profile the bill with this `number` shows.
    ///
    /// A correction or a credit note keeps the tax of its cycle. If the customer has changed its country or tax
    /// location since, or lost its tax id, it shows the latest profile that this tax was due for. A credit note also
    /// keeps the tax id of its invoice.
    pub fn taxed_recipient(&self, body: &BillBody, number: u64) -> u64 {
        let basis = body.contract.as_ref().map(|contract| &contract.basis);
        let basis = basis.filter(|basis| basis.residence != Residence::default() && body.credit_rules().prints_details);
        let credited = body.refund.as_ref().filter(|_| body.rules().fixes_tax_addresses);
        let history = (basis.is_some() || credited.is_some()).then(|| self.profile_history(&body.root).ok());
        let Some(history) = history.flatten() else { return number };
        let fitting = |number| basis.and_then(|basis| last_fitting_bill(&history, basis, number)).unwrap_or(number);
        let (latest, invoiced) = (fitting(number), credited.map(|bill| fitting(bill.number)));
        let has_other_id = |invoiced: &u64| {
            let profiles = history.of_bill(*invoiced).zip(history.of_bill(latest));
            profiles.is_some_and(|(then, now)| !then.tax_id.is_empty() && then.tax_id != now.tax_id)
        };
        invoiced.filter(has_other_id).unwrap_or(latest)
    }
}

/// An erased profile stays erased. A new tax id fits too, because a proration credit can need it for the tax of a
/// reissued charge.
fn last_fitting_bill(history: &ProfileHistory, basis: &TermsBasis, number: u64) -> Option<u64> {
    let fits = |profile: CustomerProfile| {
        [!profile.tax_id.is_empty(), false]
            .map(|has_id| Residence::new(Some(&profile.country), has_id))
            .contains(&basis.residence)
            && (basis.location.is_empty() || profile.location() == basis.location)
    };
    if history.of_bill(number).is_none_or(fits) {
        return None;
    }
    let last_bills = history.earlier.iter().map(|version| version.after).chain([history.after]);
    last_bills.filter(|last| *last < number).rfind(|last| history.of_bill(*last).is_some_and(fits))
}
