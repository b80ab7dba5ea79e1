//! Restricts marketplace usage. Records cannot write a seller's earnings, and the usage of sellers' services cannot
//! take the room that the operator's own usage needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::pricing::catalogue::{Catalogue, Meter};
use reckoner_core::pricing::sellers::{COMMISSION, MARKETPLACE, PROCEEDS};

use crate::machine::state::{CatalogueVersion, LiveSlot, SlotData};

/// The catalogue versions in use, with their compiled forms.
pub(in crate::machine) struct Catalogues<'a> {
    pub versions: &'a BTreeMap<CatalogueName, Vec<CatalogueVersion>>,
    pub compiled: &'a BTreeMap<Hash, Arc<Catalogue>>,
    pub machine: u32,
}

impl Catalogues<'_> {
    /// Rejects a record on one of the two meters that a seller is paid by. Both are signed.
    #[inline]
    pub(in crate::machine::metering) fn check_not_earnings(&self, data: &SlotData, meter: u16) -> Result<(), Refusal> {
        if !data.meters[usize::from(meter)].is_signed {
            return Ok(());
        }
        let Some((catalogue, meter)) = self.newest(data, meter) else { return Ok(()) };
        let is_earnings = *meter.service == *MARKETPLACE
            && [PROCEEDS, COMMISSION].contains(&&*meter.usage_type)
            && catalogue.meters().iter().any(|other| other.service == meter.service && *other.usage_type == *PROCEEDS);
        if !is_earnings || !supports(self.machine, Feature::SellerLimits) {
            return Ok(());
        }
        let detail = format!(
            "a seller's proceeds and commission cannot be sent as usage; Reckoner counts them when buyers pay. To \
             adjust its {}, use a credit or a fee in the seller's contract",
            meter.usage_type
        );
        Err(Refusal::new(Reason::UnknownMeter, detail))
    }

    /// The series of a full account that count towards a meter's limit. The operator and each seller have their own.
    #[cold]
    pub(in crate::machine::metering) fn series_of_same_seller(&self, live: &LiveSlot, member: u32, meter: u16) -> u32 {
        let seller = self.seller_of(&live.data, meter);
        let counts = live.series_index.series_by_meter(member);
        counts.filter(|(other, _)| self.seller_of(&live.data, **other) == seller).map(|(_, count)| count).sum()
    }

    /// Reserves the second half of a slot's limit for the operator. `needed` includes the record's own entries.
    #[inline]
    pub(in crate::machine::metering) fn check_share(
        &self,
        data: &SlotData,
        meter: u16,
        what: &str,
        (needed, max): (usize, usize),
    ) -> Result<(), Refusal> {
        if needed <= max / 2 || self.seller_of(data, meter).is_none() {
            return Ok(());
        }
        let detail = format!(
            "the customer's slot (data partition) has {} {what}, which is the limit for the usage of sellers; remove \
             dimensions that have a unique value in every record, and close the billing cycles that have ended",
            max / 2
        );
        Err(Refusal::new(Reason::LimitReached, detail))
    }

    /// Before machine version 3, all usage shares the operator's limits.
    fn seller_of(&self, data: &SlotData, meter: u16) -> Option<&AccountId> {
        let (catalogue, meter) = self.newest(data, meter).filter(|_| supports(self.machine, Feature::SellerLimits))?;
        catalogue.seller_of(&meter.service)
    }

    fn newest(&self, data: &SlotData, meter: u16) -> Option<(&Catalogue, &Meter)> {
        let row = &data.meters[usize::from(meter)];
        let version = self.versions.get(&data.catalogues[usize::from(row.catalogue)])?.last()?;
        let catalogue = self.compiled.get(&version.hash)?;
        Some((catalogue, catalogue.version_of(&row.id)?))
    }
}
