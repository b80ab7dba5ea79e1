//! Amounts, tiers and sources in the form of the messages in `wire.rs`, for the writers of bodies.

use reckoner_core::base::money::Rate;
use reckoner_core::base::protobuf::Fields;

use super::bill::{PricePart, Source, Tier};
use super::field_numbers as fields;
use super::wire::{self, wide};

#[inline(always)]
pub(super) fn put_wide(out: &mut impl Fields, field: u32, value: wire::Wide) {
    out.message(field, |out| {
        out.scalar(fields::wide::LOW, value.low);
        out.scalar(fields::wide::HIGH, value.high);
    });
}

#[inline(always)]
pub(super) fn put_tier(out: &mut impl Fields, field: u32, tier: &wire::Tier) {
    out.message(field, |out| {
        out.scalar(fields::tier::INDEX, tier.index);
        put_wide(out, fields::tier::BEGIN, tier.begin);
        tier.end.into_iter().for_each(|end| put_wide(out, fields::tier::END, end));
    });
}

/// `string` answers the number of each of its strings.
pub(crate) fn source_to_wire<'a>(
    source: &'a Source,
    rate: Option<Rate>,
    mut string: impl FnMut(&'a str) -> u32,
) -> wire::Source {
    let mut wire = wire::Source { rate: rate.map(|rate| wide(rate.0)), ..Default::default() };
    match source {
        Source::FreeUnits { price } => (wire.kind, wire.id) = (1, string(price.as_str())),
        Source::FreePool { pool } => (wire.kind, wire.id) = (2, string(pool.as_str())),
        Source::Price { price, tier: own, package } => {
            (wire.kind, wire.id) = (3, string(price.as_str()));
            wire.tier = Some(tier(own));
            wire.package = package.map(|size| wide(size.0));
        }
        Source::PricePart { price, part } => {
            wire.id = string(price.as_str());
            (wire.kind, wire.limit) = match part {
                PricePart::PerRecord => (20, None),
                PricePart::YearToDate => (25, None),
                PricePart::AsPaid => (26, None),
                PricePart::Minimum { least } => (21, Some(wide(least.0))),
                PricePart::Maximum { most } => (22, Some(wide(most.0))),
            };
        }
        Source::Fee { fee, subscription, of, part } => {
            (wire.kind, wire.id) = (23, string(fee.as_str()));
            wire.text = string(subscription.as_str());
            wire.times = vec![of.from.0, of.until.0, part.from.0, part.until.0];
        }
        Source::Clause { clause, text, tier: own, drawn, .. } => {
            (wire.kind, wire.id) = (4, string(clause.as_str()));
            wire.text = string(text);
            wire.tier = own.as_ref().map(tier);
            wire.drawn = *drawn;
        }
        Source::Rounding => wire.kind = 5,
        Source::Refund { number } => (wire.kind, wire.number) = (24, *number),
    }
    wire
}

pub(super) fn tier(tier: &Tier) -> wire::Tier {
    wire::Tier { index: tier.index, begin: wide(tier.begin.0), end: tier.end.map(|end| wide(end.0)) }
}
