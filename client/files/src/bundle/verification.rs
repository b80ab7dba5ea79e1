//! Verifies the bills of a bundle by computing them again.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::{MACHINE_VERSION, Rules};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_rating::adjustments::refund::{check_line, refund_under};
use reckoner_rating::body::bill::{BillBody, Line, LineKind, RefundedBill, Source};
use reckoner_rating::body::codec;
use reckoner_rating::body::view::BillView;
use reckoner_rating::invoicing::kind::{Kind, Refund};
use reckoner_rating::invoicing::one_off::adds_up;
use reckoner_rating::invoicing::void::credit_note;
use reckoner_sdk::error::Error;
use reckoner_terms::balance::BalanceKey;

use super::{Bundle, RunTerms, Verdict, said};
use crate::compare::changes;
use crate::documents::unrated::{credited_id, find_unrated};

/// The voided documents, by the time of their void.
type Voids = BTreeMap<i64, Vec<BillBody>>;

impl Bundle {
    /// Computes the bills again and compares. Where a payer has several of the cycle, the last is the difference of
    /// what the counters make to those before it, which it names by their hashes: if it is equal, all of them together
    /// are. A refund is computed from the bill that it names and the refunds before it. Bills that should be there and
    /// are not, or the other way round, differ; before the close not every payer needs to have one.
    pub fn verify(&self) -> Result<Vec<Verdict>, Error> {
        if self.readable()? != self.counters {
            return Err(Error::invalid(
                "the file's `counters` do not match the encoded copy in its `archive` field; export the bills again",
            ));
        }

        let bodies = self.bodies()?;
        let unrated = self.unrated(&bodies);
        if !unrated.contains(&true) {
            return self.verify_rated(&Voids::new(), (self, &bodies));
        }
        let rated = self.clone().rated()?;
        let mut voids = Voids::new();
        for (index, note) in bodies.iter().enumerate().filter(|(_, body)| body.is_void()) {
            let voided = self.bills.iter().position(|bill| Some(&bill.number) == credited_id(note).as_ref());
            voids.entry(self.issued_at(index)).or_default().extend(voided.map(|at| bodies[at].clone()));
        }
        let mut of_rated =
            if rated.bills.is_empty() { Vec::new() } else { rated.verify_rated(&voids, (self, &bodies))? }.into_iter();
        let rounding = Catalogue::read(&self.catalogue).map_err(|problems| said("catalogue", &problems))?.rounding;
        let verdict = |index: usize| match unrated[index] {
            true => Some(self.verify_unrated(index, &bodies, rounding)),
            false => of_rated.next(),
        };
        let verdicts: Vec<Verdict> = (0..bodies.len()).filter_map(verdict).collect();
        Ok(verdicts.into_iter().chain(of_rated).collect())
    }

    /// The same file without voided bills, one-off invoices and their credit notes.
    pub fn rated(mut self) -> Result<Bundle, Error> {
        let mut unrated = self.unrated(&self.bodies()?).into_iter();
        self.bills.retain(|_| unrated.next() == Some(false));
        Ok(self)
    }

    fn unrated(&self, bodies: &[BillBody]) -> Vec<bool> {
        find_unrated(self.bills.iter().map(|bill| bill.number.as_str()).zip(bodies))
    }

    /// A voided bill and its credit note must cancel exactly, and a one-off invoice must add up.
    fn verify_unrated(&self, index: usize, bodies: &[BillBody], rounding: RoundingRule) -> Verdict {
        let (bill, body) = (&self.bills[index], &bodies[index]);
        let subject = |at: usize| credited_id(&bodies[at]).unwrap_or_else(|| self.bills[at].number.clone());
        let related: Vec<usize> = (0..bodies.len()).filter(|at| subject(*at) == subject(index)).collect();
        let id = if body.is_void() { subject(index) } else { bill.number.clone() };
        let voids = Vec::from_iter((0..bodies.len()).filter(|at| bodies[*at].is_void() && subject(*at) == id));
        let voided = self.bills.iter().position(|bill| bill.number == id);
        let equal = match (voids.first().map(|at| &bodies[*at]), &body.refund) {
            (Some(note), _) => note.refund.as_ref().zip(voided).is_some_and(|(void, at)| {
                voids.len() == 1 && credit_note(&bodies[at], void.number, &void.reason) == *note
            }),
            (None, Some(refunded)) => {
                let before = related.iter().filter(|at| self.is_before(**at, index)).map(|at| bodies[*at].clone());
                refunded_again((body, &bill.posted), refunded, &Vec::from_iter(before)).as_ref() == Some(body)
            }
            (None, None) => adds_up(body, rounding),
        };
        Verdict { payer: body.payer.clone(), number: bill.number.clone(), equal, changes: Vec::new() }
    }

    /// `whole` also has the documents that are no part of the rating.
    fn verify_rated(&self, voids: &Voids, (whole, all): (&Bundle, &[BillBody])) -> Result<Vec<Verdict>, Error> {
        // Only the last bill of each payer is computed from the counters.
        let bodies = self.bodies()?;
        let is_refund = |index: usize| bodies[index].refund.is_some();
        let bills: Vec<usize> = (0..bodies.len()).filter(|index| !is_refund(*index)).collect();
        let last: BTreeMap<&AccountId, usize> = bills.iter().map(|index| (&bodies[*index].payer, *index)).collect();
        let mut made = self.made(&bodies, &last, voids)?;

        // A payer whose last bill is older than another's of the cycle had it under other balances. Then nothing more
        // may be due for it.
        let mut further: Option<BTreeSet<AccountId>> = None;
        let mut equals: BTreeMap<&AccountId, bool> = BTreeMap::new();
        let mut verdicts = Vec::with_capacity(self.bills.len());

        // The last of each payer first: it decides about those before it.
        for (index, (bill, body)) in self.bills.iter().zip(&bodies).enumerate().rev() {
            let (payer, number) = (body.payer.clone(), bill.number.clone());
            if let Some(equal) = equals.get(&body.payer).filter(|_| !is_refund(index)) {
                verdicts.push(Verdict { payer, number, equal: *equal, changes: Vec::new() });
                continue;
            }

            let again = match &body.refund {
                Some(refunded) => match voids.get(&self.issued_at(index)) {
                    Some(voided) => is_reissue(body, voided, &whole.before(&bill.number, all)).then(|| body.clone()),
                    None => refunded_again((body, &bill.posted), refunded, &whole.before(&bill.number, all)),
                },
                None => made.remove(&body.payer),
            };
            let before = serde_json::to_value(BillView::new(body)).expect("a bill is always JSON");
            let after = again.as_ref().map(|body| serde_json::to_value(BillView::new(body)).expect("as before"));
            // The bytes decide; the fields say where they differ.
            let mut equal = again.as_ref().is_some_and(|again| codec::encode(again) == codec::encode(body));
            // A void or an added price changes the cycle's documents, also for payers who get no new bill.
            let has_other_documents =
                again.as_ref().is_some_and(|own| (&own.catalogue, &own.contract) != (&body.catalogue, &body.contract));
            let is_superseded = has_other_documents
                && (self.payer.is_some() && self.hierarchy.payers().len() > 1
                    || !voids.is_empty() && bill.kind != Kind::Reissue.name());
            if !equal && !is_refund(index) && (is_superseded || bodies.iter().any(|own| own.payer != body.payer)) {
                if further.is_none() {
                    further = Some(self.further(&bodies)?);
                }
                equal = further.as_ref().is_some_and(|further| !further.contains(&body.payer));
            }

            let changes = if equal { Vec::new() } else { changes(&before, &after.unwrap_or_default()) };
            if !is_refund(index) {
                equals.insert(&body.payer, equal);
            }
            verdicts.push(Verdict { payer, number, equal, changes });
        }
        verdicts.reverse();

        // A computed bill without a counterpart in the bundle is a difference too.
        verdicts.extend(made.into_values().map(|body| Verdict {
            payer: body.payer.clone(),
            number: String::new(),
            equal: false,
            changes: changes(&serde_json::Value::Null, &serde_json::to_value(BillView::new(&body)).expect("as before")),
        }));
        Ok(verdicts)
    }

    /// Payers to whom the counters would bill something beside all bills that the cycle has.
    fn further(&self, bodies: &[BillBody]) -> Result<BTreeSet<AccountId>, Error> {
        let is_closed = self.bills.iter().any(|bill| Kind::named(&bill.kind).is_some_and(|kind| !kind.is_early()));
        let terms = match self.latest(bodies) {
            Some((index, body)) if !is_closed => self.known_by(index, body),
            Some((_, body)) => {
                (Kind::Correction, Timestamp(i64::MAX), body.machine, (body.credit_rules().machine, false))
            }
            None => (Kind::Correction, Timestamp(i64::MAX), MACHINE_VERSION, (MACHINE_VERSION, false)),
        };
        let further = self.bills(self.documents(), (bodies, &[]), terms)?;
        Ok(further.into_iter().map(|body| body.payer).collect())
    }

    /// When a bill was issued; an estimate comes after all others, and that of a shortfall last.
    pub(super) fn issued_at(&self, index: usize) -> i64 {
        let bill = &self.bills[index];
        bill.issued_at_ns.unwrap_or(if bill.kind == Kind::Shortfall.name() { i64::MAX } else { i64::MAX - 1 })
    }

    /// The terms of the run that issued a bill.
    fn known_by(&self, index: usize, body: &BillBody) -> RunTerms {
        let kind = Kind::named(&self.bills[index].kind).unwrap_or(Kind::Anniversary);
        let absorbs_credits = body.difference.as_ref().is_some_and(|difference| difference.absorbs_credits);
        (kind, body.until.unwrap_or(Timestamp(i64::MAX)), body.machine, (body.credit_rules().machine, absorbs_credits))
    }

    /// The documents that counted for a payer when it got the one of this number. Some may have been voided since.
    fn before(&self, number: &str, bodies: &[BillBody]) -> Vec<BillBody> {
        let Some(index) = self.bills.iter().position(|bill| bill.number == number) else { return Vec::new() };
        let earlier =
            (0..bodies.len()).filter(|at| bodies[*at].payer == bodies[index].payer && self.is_before(*at, index));
        let unrated = find_unrated(earlier.clone().map(|at| (self.bills[at].number.as_str(), &bodies[at])));
        earlier.zip(unrated).filter(|(_, is_unrated)| !is_unrated).map(|(at, _)| bodies[at].clone()).collect()
    }

    /// Whether one of a payer's bills was issued before another; an estimate comes after all of them.
    fn is_before(&self, one: usize, other: usize) -> bool {
        let number = |index: usize| self.bills[index].number.rsplit_once('-')?.1.parse::<u64>().ok();
        let (one, other) = (number(one).unwrap_or(u64::MAX), number(other).unwrap_or(u64::MAX));
        one < other
    }

    /// What the counters make in place of the last bill of each payer, beside all bills that were issued before it, and
    /// of payers without one that should have it.
    fn made(
        &self,
        bodies: &[BillBody],
        last: &BTreeMap<&AccountId, usize>,
        voids: &Voids,
    ) -> Result<BTreeMap<AccountId, BillBody>, Error> {
        let run_of = |index: usize| (self.issued_at(index), self.known_by(index, &bodies[index]));
        let mut wanted: BTreeSet<(i64, RunTerms)> = last.values().map(|index| run_of(*index)).collect();
        if last.is_empty() {
            wanted.insert((
                i64::MAX,
                (Kind::Anniversary, Timestamp(i64::MAX), MACHINE_VERSION, (MACHINE_VERSION, false)),
            ));
        }
        let is_of_all = !wanted.iter().all(|(_, (kind, ..))| kind.is_early());
        let mut made: BTreeMap<AccountId, BillBody> = BTreeMap::new();
        for run in wanted {
            let (at, terms @ (kind, ..)) = run;
            let earlier = (0..bodies.len()).filter(|index| self.issued_at(*index) < at);
            let earlier: Vec<BillBody> = earlier.map(|index| bodies[index].clone()).collect();
            let mut computed = self.top_up_invoices(&earlier, terms, voids)?;
            if !computed.iter().any(|invoice| bodies.contains(invoice)) {
                computed =
                    self.bills(self.documents(), (&earlier, voids.get(&at).map_or(&[], Vec::as_slice)), terms)?;
            }
            for body in computed {
                let is_wanted = match last.get(&body.payer) {
                    Some(index) => run_of(*index) == run,
                    None => is_of_all && !kind.is_early(),
                };
                if is_wanted && self.payer.as_ref().is_none_or(|payer| *payer == body.payer) {
                    made.insert(body.payer.clone(), body);
                }
            }
        }
        Ok(made)
    }

    /// The invoices of a run, if that was for a top-up. They name only the latest bills, so each of the others must be
    /// named by one in between.
    fn top_up_invoices(&self, earlier: &[BillBody], terms: RunTerms, voids: &Voids) -> Result<Vec<BillBody>, Error> {
        if !matches!(terms, (Kind::Purchase, _, machine, _) if Rules::of(machine).invoices_top_ups_singly) {
            return Ok(Vec::new());
        }
        let invoices = self.source(self.documents(), terms)?.top_up_invoices(earlier).unwrap_or_default();
        let all = earlier.iter().chain(&invoices).chain(voids.values().flatten());
        let named =
            BTreeSet::from_iter(all.flat_map(|bill| &bill.difference).flat_map(|difference| &difference.earlier));
        let is_its_bill =
            |bill: &&BillBody| bill.refund.is_none() && invoices.iter().any(|invoice| invoice.payer == bill.payer);
        let is_whole =
            earlier.iter().filter(is_its_bill).all(|bill| named.contains(&codec::body_hash(&codec::encode(bill))));
        Ok(if is_whole { invoices } else { Vec::new() })
    }
}

/// A refund, made again of the bill that it names and what came before it.
fn refunded_again(
    (body, posted): (&BillBody, &BTreeMap<BalanceKey, Money>),
    refunded: &RefundedBill,
    before: &[BillBody],
) -> Option<BillBody> {
    let billed = before.iter().find(|own| codec::body_hash(&codec::encode(own)) == refunded.body)?;
    let asked = Refund {
        payer: body.payer.clone(),
        number: refunded.number,
        amount: refunded.asked,
        reason: refunded.reason.to_string(),
        reference: refunded.reference.to_string(),
        line: None,
        service: None,
        unspent: refunded.unspent.clone(),
    };
    let others: Vec<BillBody> =
        before.iter().filter(|own| codec::body_hash(&codec::encode(own)) != refunded.body).cloned().collect();
    let of_bill = refund_under(body.machine, billed, &others, posted, &asked).ok()?;
    if of_bill.as_ref() == Some(body) {
        return of_bill;
    }

    // A credit note for one line or service does not record the request, but its charges.
    let charge = body.lines.iter().find_map(|line| body.charge_of(line));
    let is_its = |line: &&Line| {
        let item = billed.item(line).map(|item| (item.series.clone(), item.sku.clone()));
        [item, billed.charge_of(line)].contains(&charge)
    };
    let line = billed.lines.iter().filter(is_its).find(|line| check_line(billed, line.id).is_ok());
    // The line of a discount stands for all fees of its item.
    let of_item = line.and_then(|line| {
        billed.lines_of_item(line).into_iter().find(|other| matches!(other.source, Source::Clause { .. }))
    });
    let [line, of_item] = [line, of_item].map(|line| line.map(|line| line.id));
    let service = charge.map(|(series, _)| series.service.clone());
    let requests =
        [Refund { line, ..asked.clone() }, Refund { line: of_item, ..asked.clone() }, Refund { service, ..asked }];
    let mut notes =
        requests.iter().filter_map(|asked| refund_under(body.machine, billed, &others, posted, asked).ok()?);
    notes.find(|again| again == body).or(of_bill)
}

/// Whether a credit note issued by a void adds up, names a bill, and replaces a voided note of at least its net or
/// its gross amount. The usage that it was limited by may have been corrected since, so it is not computed again.
fn is_reissue(note: &BillBody, voided: &[BillBody], before: &[BillBody]) -> bool {
    let Some(refund) = &note.refund else { return false };
    let Some(bill) = before.iter().find(|bill| codec::body_hash(&codec::encode(bill)) == refund.body) else {
        return false;
    };
    let is_tax = |line: &&Line| matches!(line.kind(), LineKind::Tax | LineKind::InPrices);
    let tax = |body: &BillBody| body.lines.iter().filter(is_tax).map(|line| line.amount.0).sum::<i128>();
    let rounding = 2 * note.lines.len() as i128 * Money::ONE.0 / 10_i128.pow(note.currency.minor_unit());
    let is_replaced = |old: &BillBody| {
        let increase = old.payable.0 - note.payable.0;
        let is_within = increase.min(increase + tax(note) - tax(old)) <= rounding;
        old.refund.as_ref().is_some_and(|old| old.reference == refund.reference)
            && (is_within || voided[0].exchange != bill.exchange)
    };
    note.lines.iter().map(|line| line.amount.0).sum::<i128>() == note.payable.0 && voided.iter().any(is_replaced)
}
