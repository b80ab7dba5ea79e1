//! Reads a bill's body from its message. It checks everything, so that a decoded body keeps its promises.

use std::sync::Arc;

use reckoner_core::base::formats;
use reckoner_core::base::id::{
    AccountId, BadId, CatalogueName, ClauseId, Currency, GroupName, MeterId, PriceId, SkuId,
};
use reckoner_core::base::money::{Money, Quantity, Rate, SCALE};
use reckoner_core::base::packed::Unpacker;
use reckoner_core::base::rules::machine_from_wire;
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::parties::location::Location;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::residence::Residence;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::pool::SplitKey;
use reckoner_core::usage::series::{Dimensions, SeriesKey};
use reckoner_terms::clauses::currency::Exchange;
use reckoner_terms::shared::basis::TermsBasis;

use super::bill::{
    BalanceChange, BillBody, CatalogueVersion, ContractVersion, CounterValue, Difference, Item, Line, PoolSlice,
    PricePart, RefundedBill, RemovedUsage, SharedPool, Source, Tier, UnpricedReason, UnpricedUsage,
};
use super::wire::{self, ATTRIBUTE_KEY, narrow, stage_of};

/// Why bytes are not a bill's body.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    #[error("the data is not a valid bill body: {0}")]
    Malformed(String),
    #[error(
        "the bill body has format {0}, but this binary reads format {range}; use the binary that wrote it",
        range = formats::BILL_BODY
    )]
    UnknownFormat(u32),
}

/// Turns the tables of a message back into names, dimensions and sources.
pub(super) struct Reader<'a> {
    pub wire: &'a wire::Body,
}

fn malformed(what: &str) -> CodecError {
    CodecError::Malformed(what.to_owned())
}

impl Reader<'_> {
    fn string(&self, index: u32) -> Result<&str, CodecError> {
        let text = index.checked_sub(1).map_or(Some(&self.wire.root), |at| self.wire.strings.get(at as usize));
        text.map(String::as_str).ok_or_else(|| malformed("a name is missing from the string table"))
    }

    fn id<T>(&self, index: u32, read: impl Fn(&str) -> Result<T, BadId>) -> Result<T, CodecError> {
        read(self.string(index)?).map_err(|error| CodecError::Malformed(error.to_string()))
    }

    pub fn body(&self) -> Result<BillBody, CodecError> {
        let wire = self.wire;
        let dimensions = wire.dimensions.iter().map(|own| self.dimensions(own)).collect::<Result<Vec<_>, _>>()?;
        let (mut of_items, mut of_lines) = (Unpacker(&wire.item_figures), Unpacker(&wire.line_figures));
        let items = wire.items.iter().map(|item| self.item(item, &dimensions, &mut of_items));
        let items = items.collect::<Result<Vec<_>, _>>()?;
        let pools = wire.pools.iter().map(|pool| self.pool(pool)).collect::<Result<Vec<_>, _>>()?;
        let mut lines = Vec::with_capacity(wire.lines.len());
        for (index, line) in wire.lines.iter().enumerate() {
            lines.push(self.line(line, index as u32 + 1, &mut of_lines)?);
        }
        if !of_items.is_empty() || !of_lines.is_empty() {
            return Err(malformed("some amounts or quantities do not belong to any item or line"));
        }
        let unpriced = wire.unpriced.iter().map(|own| self.unpriced(own, &dimensions)).collect::<Result<_, _>>()?;
        let balances = wire.balances.iter().map(|own| self.balance(own)).collect::<Result<_, _>>()?;

        // Only some bills have the following parts.
        let contract = match &wire.contract {
            Some(version) => {
                let overrides = wire.has_overrides.then(|| wire.overrides.clone());
                let residence = Residence::from_code(wire.residence).map_err(malformed)?;
                let bill_to = BillToDocument::list_from_wire(&wire.bill_to).map_err(malformed)?;
                let basis = TermsBasis { residence, location: Location::from_code(&wire.location), overrides, bill_to };
                Some(ContractVersion { effective: cycle(version.effective)?, hash: hash(&version.hash)?, basis })
            }
            None => None,
        };
        let difference = match &wire.difference {
            Some(own) => Some(Difference {
                interim: own.interim,
                credit_rules: own.credit_rules,
                absorbs_credits: own.absorbs_credits,
                removed_usage: Vec::from_iter(
                    own.removed_usage
                        .iter()
                        .map(|removed| RemovedUsage { counter: removed.counter, quantity: narrow(&removed.quantity) }),
                ),
                earlier: own.earlier.iter().map(|bytes| hash(bytes)).collect::<Result<_, _>>()?,
            }),
            None => None,
        };
        let refund = match &wire.refund {
            Some(own) => Some(RefundedBill {
                number: own.number,
                body: hash(&own.body)?,
                asked: Money(narrow(&own.asked)),
                left: Money(narrow(&own.left)),
                reason: self.string(own.reason)?.into(),
                reference: self.string(own.reference)?.into(),
                unspent: Result::from_iter(own.unspent.iter().map(|unspent| {
                    self.id(unspent.clause, ClauseId::new).map(|clause| (clause, Money(narrow(&unspent.amount))))
                }))?,
            }),
            None => None,
        };
        let currency = self.id(wire.currency, Currency::new)?;
        let exchange = match &wire.exchange {
            Some(own) => Some(Exchange {
                clause: self.id(own.clause, ClauseId::new)?,
                from: self.id(own.from, Currency::new)?,
                to: currency,
                rate: Rate(narrow(&own.rate)),
                since: Timestamp(own.since),
                decimals: own.decimals,
            }),
            None => None,
        };
        Ok(BillBody {
            root: self.id(0, AccountId::new)?,
            payer: self.id(wire.payer, AccountId::new)?,
            pro_forma: wire.pro_forma.map(|group| self.id(group, GroupName::new)).transpose()?,
            currency,
            exchange,
            cycle: cycle(wire.cycle)?,
            until: wire.until.map(Timestamp),
            catalogue: CatalogueVersion {
                name: self.id(wire.catalogue.name, CatalogueName::new)?,
                effective: cycle(wire.catalogue.effective)?,
                hash: hash(&wire.catalogue.hash)?,
            },
            contract,
            machine: machine_from_wire(wire.machine),
            stages: wire.stages.iter().map(|number| stage(*number)).collect::<Result<_, _>>()?,
            difference,
            refund,
            items,
            pools,
            lines,
            unpriced,
            balances,
            total: Money(narrow(&wire.total)),
            already_refunded: Money(wire.already_refunded.as_ref().map_or(0, narrow)),
            payable: Money(narrow(&wire.payable)),
        })
    }

    fn dimensions(&self, wire: &wire::Dimensions) -> Result<Arc<Dimensions>, CodecError> {
        let pairs = wire.attributes.chunks(2).map(|pair| match pair {
            [name, value] => Ok((self.string(*name)?.to_owned(), self.string(*value)?.to_owned())),
            _ => Err(malformed("an attribute has no value")),
        });
        Ok(Arc::new(Dimensions {
            service: self.string(wire.service)?.to_owned(),
            usage_type: self.string(wire.usage_type)?.to_owned(),
            operation: self.string(wire.operation)?.to_owned(),
            region: self.string(wire.region)?.to_owned(),
            attributes: pairs.collect::<Result<_, _>>()?,
        }))
    }

    fn series(&self, account: u32, index: u32, all: &[Arc<Dimensions>]) -> Result<SeriesKey, CodecError> {
        let dimensions =
            all.get(index as usize).ok_or_else(|| malformed("the dimensions of a series are missing"))?.clone();
        Ok(SeriesKey { account: self.id(account, AccountId::new)?, dimensions })
    }

    fn item(
        &self,
        wire: &wire::Item,
        dimensions: &[Arc<Dimensions>],
        figures: &mut Unpacker<'_>,
    ) -> Result<Item, CodecError> {
        let (value, records) = (figure(figures)?, figures.number().map_err(malformed)?);
        Ok(Item {
            series: self.series(wire.account, wire.dimensions, dimensions)?,
            meter: wire.meter.map(|meter| self.id(meter, MeterId::new)).transpose()?,
            sku: self.id(wire.sku, SkuId::new)?,
            unit: self.string(wire.unit)?.into(),
            counted: CounterValue { value, scale: scale(wire.scale)?, records },
            quantity: Quantity(figure(figures)?),
        })
    }

    fn pool(&self, wire: &wire::Pool) -> Result<SharedPool, CodecError> {
        let keys = wire.keys.chunks(2).map(|pair| match pair {
            [key, value] => Ok((self.key(*key)?, self.string(*value)?.to_owned())),
            _ => Err(malformed("a pool key has no value")),
        });
        let slices = wire.slices.iter().map(|slice| PoolSlice {
            tier: read_tier(&slice.tier),
            quantity: Quantity(narrow(&slice.quantity)),
            rate: Rate(narrow(&slice.rate)),
            amount: Money(narrow(&slice.amount)),
        });
        Ok(SharedPool {
            id: self.id(wire.id, PriceId::new)?,
            keys: keys.collect::<Result<_, _>>()?,
            quantity: Quantity(narrow(&wire.quantity)),
            slices: slices.collect(),
        })
    }

    fn key(&self, number: u32) -> Result<SplitKey, CodecError> {
        Ok(match number {
            0 => SplitKey::Customer,
            1 => SplitKey::Payer,
            2 => SplitKey::Group,
            3 => SplitKey::Account,
            4 => SplitKey::Region,
            5 => SplitKey::Service,
            6 => SplitKey::Sku,
            number if number >= ATTRIBUTE_KEY => SplitKey::Attribute(self.string(number - ATTRIBUTE_KEY)?.into()),
            _ => return Err(malformed("a pool has an unknown key")),
        })
    }

    fn line(&self, wire: &wire::Line, id: u32, figures: &mut Unpacker<'_>) -> Result<Line, CodecError> {
        let own =
            self.wire.sources.get(wire.source as usize).ok_or_else(|| malformed("the source of a line is missing"))?;
        let source = match own.kind {
            1 => Source::FreeUnits { price: self.id(own.id, PriceId::new)? },
            2 => Source::FreePool { pool: self.id(own.id, PriceId::new)? },
            3 => Source::Price {
                price: self.id(own.id, PriceId::new)?,
                tier: read_tier(own.tier.as_ref().ok_or_else(|| malformed("a price has no tier"))?),
                package: own.package.as_ref().map(|size| Quantity(narrow(size))),
            },
            4 => Source::Clause {
                clause: self.id(own.id, ClauseId::new)?,
                text: self.string(own.text)?.into(),
                base: Money(figure(figures)?),
                tier: own.tier.as_ref().map(read_tier),
                drawn: own.drawn,
            },
            5 => Source::Rounding,
            24 => Source::Refund { number: own.number },
            23 => {
                let [from, until, part_from, part_until] = own.times[..] else {
                    return Err(malformed("a fee has no valid period"));
                };
                let period = |from, until| Period { from: Timestamp(from), until: Timestamp(until) };
                let (of, part) = (period(from, until), period(part_from, part_until));
                let subscription = self.id(own.text, ClauseId::new)?;
                Source::Fee { fee: self.id(own.id, SkuId::new)?, subscription, of, part }
            }
            20..=22 | 25 | 26 => {
                let limit = || own.limit.as_ref().map(|limit| Money(narrow(limit)));
                let limit = || limit().ok_or_else(|| malformed("a minimum or maximum has no amount"));
                let part = match own.kind {
                    20 => PricePart::PerRecord,
                    25 => PricePart::YearToDate,
                    26 => PricePart::AsPaid,
                    21 => PricePart::Minimum { least: limit()? },
                    _ => PricePart::Maximum { most: limit()? },
                };
                Source::PricePart { price: self.id(own.id, PriceId::new)?, part }
            }
            _ => return Err(malformed("a line has an unknown source")),
        };

        // References must stay inside the body, and a slice must name an earlier line.
        let inside = |index: Option<u32>, count: usize| index.is_none_or(|index| (index as usize) < count);
        let good = inside(wire.item, self.wire.items.len())
            && inside(wire.pool, self.wire.pools.len())
            && wire.slice.is_none_or(|slice| (1..id).contains(&slice))
            && (wire.item.is_some() || matches!(source, Source::Rounding | Source::Refund { .. }));
        if !good {
            return Err(malformed("a line refers to a missing item, pool or line"));
        }
        Ok(Line {
            id,
            stage: stage(wire.stage)?,
            item: wire.item,
            source,
            quantity: wire.has_quantity.then(|| figure(figures)).transpose()?.map(Quantity),
            rate: own.rate.as_ref().map(|rate| Rate(narrow(rate))),
            amount: Money(figure(figures)?),
            pool: wire.pool,
            slice: wire.slice,
        })
    }

    fn balance(&self, wire: &wire::Balance) -> Result<BalanceChange, CodecError> {
        Ok(BalanceChange {
            key: self.id(wire.name, str::parse)?,
            before: Money(narrow(&wire.before)),
            change: Money(narrow(&wire.change)),
        })
    }

    fn unpriced(
        &self,
        wire: &wire::UnpricedUsage,
        dimensions: &[Arc<Dimensions>],
    ) -> Result<UnpricedUsage, CodecError> {
        Ok(UnpricedUsage {
            series: self.series(wire.account, wire.dimensions, dimensions)?,
            meter: self.id(wire.meter, MeterId::new)?,
            counted: read_counted(&wire.counted)?,
            reason: match wire.reason {
                1 => UnpricedReason::NoSku,
                2 => UnpricedReason::BelowZero,
                20 => UnpricedReason::TooMuch,
                21 => UnpricedReason::NoAgreement,
                _ => return Err(malformed("unpriced usage has an unknown reason")),
            },
        })
    }
}

fn read_tier(tier: &wire::Tier) -> Tier {
    let end = tier.end.as_ref().map(|end| Quantity(narrow(end)));
    Tier { index: tier.index, begin: Quantity(narrow(&tier.begin)), end }
}

fn read_counted(counted: &wire::CounterValue) -> Result<CounterValue, CodecError> {
    Ok(CounterValue { value: narrow(&counted.value), scale: scale(counted.scale)?, records: counted.records })
}

fn scale(decimals: u32) -> Result<u32, CodecError> {
    Some(decimals).filter(|own| *own <= SCALE).ok_or_else(|| malformed("a counter has more than 12 decimal places"))
}

fn figure(figures: &mut Unpacker<'_>) -> Result<i128, CodecError> {
    figures.signed().map_err(malformed)
}

fn cycle(ordinal: u32) -> Result<CycleId, CodecError> {
    CycleId::from_ordinal(ordinal).ok_or_else(|| malformed("a cycle is out of range"))
}

fn hash(bytes: &[u8]) -> Result<[u8; 32], CodecError> {
    bytes.try_into().map_err(|_| malformed("a hash is not 32 bytes long"))
}

fn stage(number: u32) -> Result<Stage, CodecError> {
    stage_of(number).ok_or_else(|| malformed("a pricing stage is unknown"))
}
