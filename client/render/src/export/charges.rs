//! A bill as FOCUS sees it: a charge for each line of usage or a fee, with its discounts folded in, and one for each
//! credit, tax and rounding. What is billed of all charges is the payable, to the last digit.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::reservation::document::ReservationCategory;
use reckoner_rating::body::bill::{Line, LineKind, Source};
use reckoner_rating::usage::attribute::prorata;
use reckoner_sdk::error::Error;

use crate::invoice::issued::{Invoice, kind_of};
use crate::invoice::summary::voided_bill;

/// The charge categories of FOCUS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Category {
    Usage,
    Purchase,
    Credit,
    Tax,
    Adjustment,
}

impl Category {
    pub(super) fn name(self) -> &'static str {
        match self {
            Category::Usage => "Usage",
            Category::Purchase => "Purchase",
            Category::Credit => "Credit",
            Category::Tax => "Tax",
            Category::Adjustment => "Adjustment",
        }
    }
}

/// Its amounts are in the currency of the payable.
#[derive(Debug)]
pub struct Charge<'i> {
    /// The line that it is named after, or what it is where it has none.
    pub line: Result<&'i Line, &'static str>,
    pub category: Category,
    /// At public prices, after private rates, and after all discounts.
    pub list: Money,
    pub contracted: Money,
    pub effective: Money,
    /// The same less what a prepayment paid. A prepayment that is bought is billed, and costs once it is used.
    pub billed: Money,
    /// Those that made it or changed it.
    pub clauses: BTreeSet<&'i ClauseId>,
    /// That of its line, or the part of it that a reservation covers or leaves.
    pub quantity: Option<Quantity>,
    /// The covered line, if a reservation pays for this usage.
    pub covered_by: Option<&'i Line>,
    /// Set by [`super::reservations::amortised_charges`], which also gives covered usage its effective cost.
    pub commitment: Option<Box<Commitment<'i>>>,
}

/// The reservation that a charge buys, uses or leaves unused.
#[derive(Debug)]
pub struct Commitment<'i> {
    pub id: String,
    pub plan: &'i str,
    pub category: ReservationCategory,
    pub owner: &'i AccountId,
    /// That of its fees.
    pub service: &'i str,
    /// `None` for a purchase.
    pub status: Option<CommitmentStatus>,
    pub is_upfront: bool,
    /// In the unit of the budget.
    pub quantity: Option<Quantity>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitmentStatus {
    Used,
    Unused,
}

impl<'i> Charge<'i> {
    pub(super) fn new(line: Result<&'i Line, &'static str>, category: Category, amount: Money) -> Charge<'i> {
        Charge {
            line,
            category,
            list: amount,
            contracted: amount,
            effective: amount,
            billed: amount,
            clauses: line.ok().and_then(clause_of).into_iter().collect(),
            quantity: line.ok().and_then(|line| line.quantity),
            covered_by: None,
            commitment: None,
        }
    }

    pub(super) fn negated(mut self) -> Charge<'i> {
        let of_commitment = self.commitment.iter_mut().map(|commitment| &mut commitment.quantity);
        of_commitment.chain([&mut self.quantity]).flatten().for_each(|quantity| quantity.0 = -quantity.0);
        let Charge { list, contracted, effective, billed, .. } = self;
        Charge { list: -list, contracted: -contracted, effective: -effective, billed: -billed, ..self }
    }

    /// Moves the units of a covered line, whose `amount` takes off their cost, to a charge of their own.
    fn split_off(&mut self, line: &'i Line, amount: Money) -> Charge<'i> {
        let (units, contracted) = (line.quantity.unwrap_or_default(), -amount);
        let list = match self.contracted.0 {
            0 => contracted,
            _ if self.quantity == Some(units) => self.list,
            whole => Money(
                multiply_divide(contracted.0 * whole.signum(), self.list.0, whole.abs(), Rounding::HalfUp)
                    .unwrap_or(contracted.0),
            ),
        };
        self.quantity = Some(Quantity(self.quantity.unwrap_or_default().0 - units.0));
        self.list.0 -= list.0;
        [&mut self.contracted, &mut self.effective, &mut self.billed].into_iter().for_each(|cost| cost.0 += amount.0);
        let clauses = self.clauses.iter().copied().chain(clause_of(line)).collect();
        let free = Charge::new(self.line, Category::Usage, Money::ZERO);
        Charge { list, contracted, clauses, quantity: Some(units), covered_by: Some(line), ..free }
    }

    /// Whether reservations have covered all of it.
    fn is_empty(&self) -> bool {
        self.quantity == Some(Quantity::ZERO)
            && [self.list, self.contracted, self.effective, self.billed] == [Money::ZERO; 4]
    }

    /// FOCUS has no price below zero, which a private rate could leave on a correction.
    fn keeps_its_sign(&self, change: Money) -> bool {
        !self.list.is_zero() && (self.contracted.0 + change.0).signum() != -self.list.0.signum()
    }

    fn fold_in(&mut self, line: &'i Line, part: i128) {
        self.billed.0 += part;
        self.effective.0 += if line.kind() == LineKind::Prepaid { 0 } else { part };
        self.contracted.0 += if line.stage == Stage::PrivateRates { part } else { 0 };
        self.clauses.extend(clause_of(line));
    }
}

/// The charges of a bill, in the order of its lines.
pub fn charges(invoice: &Invoice) -> Result<Vec<Charge<'_>>, Error> {
    if let Some(voided) = voided_bill(invoice) {
        return Ok(charges(voided)?.into_iter().map(Charge::negated).collect());
    }
    let mut all: Vec<Charge<'_>> = Vec::new();
    let mut of_items: BTreeMap<Option<u32>, Vec<usize>> = BTreeMap::new();
    let is_zero_tax = |line: &Line| line.stage == Stage::Tax && line.amount.is_zero();
    for line in invoice.body.lines.iter().filter(|line| line.kind() != LineKind::Rounding && !is_zero_tax(line)) {
        let (amount, category) = (invoice.converted(line.amount)?, category_of(line));
        let of_item = of_items.entry(line.item).or_default();

        // A discount belongs to the slice that it names, else to all of its series by what they have come to.
        let slice =
            line.slice.and_then(|id| of_item.iter().copied().find(|at| all[*at].line.is_ok_and(|own| own.id == id)));
        if line.kind() == LineKind::Covered {
            // A correction can cover usage that has not changed. That takes back a charge at the standard price.
            let standard = slice.unwrap_or_else(|| {
                of_item.push(all.len());
                let charge = Charge::new(Ok(line), Category::Usage, Money::ZERO);
                all.push(Charge { quantity: None, clauses: BTreeSet::new(), ..charge });
                all.len() - 1
            });
            let covered = all[standard].split_off(line, amount);
            all.push(covered);
            continue;
        }
        let fits = line.stage != Stage::PrivateRates || slice.is_some_and(|at| all[at].keeps_its_sign(amount));
        if category.is_none() && !of_item.is_empty() && fits {
            let bearers = slice.map_or(of_item.clone(), |at| vec![at]);
            let mut weights: Vec<i128> = bearers.iter().map(|at| all[*at].billed.0).collect();
            // Where charges and returns nearly cancel out, their signs would make the parts larger than the charges.
            if weights.iter().sum::<i128>().abs() < amount.0.abs() {
                weights.iter_mut().for_each(|own| *own = own.abs());
            }
            let parts = bearers.into_iter().zip(prorata(amount.0, &weights));
            parts.filter(|(_, part)| *part != 0).for_each(|(at, part)| all[at].fold_in(line, part));
            continue;
        }

        let mut charge = Charge::new(Ok(line), category.unwrap_or(Category::Adjustment), amount);
        if invoice.buys_prepayment(line) || line.kind() == LineKind::Prepaid {
            charge.effective = Money::ZERO;
        }
        of_item.extend(matches!(charge.category, Category::Usage | Category::Purchase).then_some(all.len()));
        all.push(charge);
    }

    if invoice.body.stages.contains(&Stage::Reservations) {
        all.retain(|charge| !charge.is_empty());
    }

    let rest = Money(invoice.body.charged().0 - all.iter().map(|own| own.billed.0).sum::<i128>());
    let last = [("Already refunded", invoice.body.already_refunded), ("Rounding", rest)];
    let last = last.into_iter().filter(|(_, amount)| !amount.is_zero());
    all.extend(last.map(|(name, amount)| Charge::new(Err(name), Category::Adjustment, amount)));
    Ok(all)
}

/// `None` of a line that changes others.
fn category_of(line: &Line) -> Option<Category> {
    match kind_of(line) {
        LineKind::Discount | LineKind::Surcharge | LineKind::Prepaid => None,
        LineKind::Usage | LineKind::Covered => Some(Category::Usage),
        LineKind::Fee | LineKind::TrueUp | LineKind::Shortfall => Some(Category::Purchase),
        LineKind::Credit | LineKind::Refund => Some(Category::Credit),
        LineKind::Tax => Some(Category::Tax),
        LineKind::InPrices | LineKind::Rounding => Some(Category::Adjustment),
    }
}

fn clause_of(line: &Line) -> Option<&ClauseId> {
    if let Source::Clause { clause, .. } = &line.source { Some(clause) } else { None }
}
