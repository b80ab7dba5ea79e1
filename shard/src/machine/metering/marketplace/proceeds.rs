//! Counts a seller's collected sales on its two meters: the proceeds that it earns, and the base of its commission.

use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::ids::RecordState;
use reckoner_core::usage::segment::Definition;
use reckoner_rating::sales::{COMMISSION, ListingKey, MARKETPLACE, OFFER, PROCEEDS};

use super::seller_limits::Catalogues;
use crate::machine::metering::counting::count;
use crate::machine::metering::record::{Record, RecordName};
use crate::machine::metering::target::Target;
use crate::machine::metering::window::Window;
use crate::machine::state::LiveSlot;

/// Counts the amount on both meters or on neither. `catalogue` is the version that prices the cycle of `at`.
pub(in crate::machine) fn count_proceeds(
    live: &mut LiveSlot,
    (catalogues, catalogue): (&Catalogues<'_>, &Catalogue),
    (listing, amount): (&ListingKey, Money),
    (at, now, machine): (Timestamp, Timestamp, u32),
) -> Result<(), Refusal> {
    let (proceeds, commission) = (series_of(catalogue, listing, PROCEEDS)?, series_of(catalogue, listing, COMMISSION)?);
    let window = Window::new(now, machine);
    live.thaw();
    let mut add = |definition: &Definition<'_>, amount: Money| {
        let record = Record {
            name: RecordName::Id(&[]),
            target: Target::of_definition(live, catalogues, definition)?,
            definition: Some(definition),
            quantity: amount.0 / power_of_ten(SCALE - u32::from(definition.scale)),
            start: at,
            cycle: at.cycle().ordinal(),
            end: None,
            amount: None,
            corrected: &[],
            original: RecordState::Unknown,
            is_difference: false,
        };
        count(live, &record, &window, catalogues, None).map(drop)
    };
    add(&proceeds, amount)?;
    add(&commission, amount).inspect_err(|_| add(&proceeds, -amount).expect("the counter had this value just now"))
}

/// One of the two series, if the catalogue can price it.
fn series_of<'l>(
    catalogue: &Catalogue,
    listing: &'l ListingKey,
    usage_type: &'l str,
) -> Result<Definition<'l>, Refusal> {
    let (operation, attributes) = (&*listing.service, vec![(OFFER, &*listing.offer)]);
    let reject = |what: String| Refusal::new(Reason::UnknownMeter, format!("its catalogue {} {what}", catalogue.name));
    let index = catalogue.meter_of(MARKETPLACE, usage_type, operation, "", &attributes).ok().filter(|index| {
        let meter = catalogue.meter(*index);
        let is_sum = meter.aggregation == Aggregation::Sum && !meter.of_amount && meter.each_record.is_none();
        is_sum && meter.is_signed && !meter.keeps_records && meter.scale >= listing.currency.minor_unit()
    });
    let index = index.ok_or_else(|| {
        reject(format!(
            "needs the meter {{ id: {usage_type}, service: {MARKETPLACE}, usage_type: {usage_type}, signed: true, \
             attributes: [{OFFER}] }}"
        ))
    })?;
    let Some(sku) = catalogue.sku_of(index, operation, "", &attributes) else {
        return Err(reject(format!("has no SKU for the {usage_type} of offer '{}'; add one", listing.offer)));
    };
    if usage_type == PROCEEDS && !catalogue.price(catalogue.sku(sku).price).pays_out {
        return Err(reject("would charge the seller for its proceeds; set `payout: true` on their price".to_owned()));
    }
    let (scale, account) = (catalogue.meter(index).scale as u8, listing.seller.as_str());
    Ok(Definition { scale, account, service: MARKETPLACE, usage_type, operation, region: "", attributes })
}
