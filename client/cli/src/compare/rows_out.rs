//! Writes every row with its cause and our line, as CSV. The column `difference` adds up to the total difference.

use std::collections::BTreeSet;
use std::path::Path;

use reckoner_core::base::money::Money;
use reckoner_render::export::table::defused;
use reckoner_sdk::error::Error;

use super::causes::Cause;
use super::report::{Comparison, GroupOutcome, LoneCharge};
use super::theirs::{CheckedRow, Pass, TheirBill};

const HEADER: [&str; 14] = [
    "file",
    "row",
    "cause",
    "difference",
    "currency",
    "kind",
    "payer",
    "account",
    "item",
    "their_quantity",
    "their_amount",
    "our_line",
    "our_quantity",
    "our_amount",
];

pub fn write(path: &Path, pass: Pass<'_>, bill: &TheirBill, comparison: &Comparison) -> Result<(), Error> {
    let failed = |error: csv::Error| Error::invalid(format!("cannot write {}: {error}", path.display()));
    let mut file = csv::Writer::from_path(path).map_err(failed)?;
    let mut result = file.write_record(HEADER);
    let mut put = |theirs: [&str; 11], ours: &GroupOutcome| {
        let (quantity, amount) = (ours.our_quantity.to_string(), ours.our_amount.to_string());
        if result.is_ok() {
            result = file.write_record(theirs.into_iter().chain([&*ours.our_line, &quantity, &amount]).map(defused));
        }
    };

    // A difference of a whole group stands on its first row.
    let mut begun = BTreeSet::new();
    pass.again(bill, &mut |CheckedRow { file, row, group, reduction_group, check, difference }| {
        let (key, ours, groups) =
            (&bill.groups[group].key, &comparison.groups[&group], reduction_group.into_iter().chain([group]));
        let cause = Cause::of_row(check, groups.clone().map(|at| comparison.groups[&at].cause));
        let shared: i128 = groups.filter(|at| begun.insert(*at)).map(|at| comparison.groups[&at].shared.0).sum();
        let amount = Money(row.amount.0 + row.reduction.map_or(0, |(_, amount)| amount.0));
        let [line, difference, amount] =
            [row.line.to_string(), Money(difference.0 + shared).to_string(), amount.to_string()];
        let quantity = row.quantity.map(|own| own.to_string()).unwrap_or_default();
        let (name, currency) = (&pass.files[file].input.name, ours.currency.as_str());
        put(
            [
                name,
                &line,
                cause.name(),
                &difference,
                currency,
                key.kind.name(),
                &key.payer,
                &key.account,
                &key.item,
                &quantity,
                &amount,
            ],
            ours,
        );
    })?;
    for LoneCharge { payer, key: (kind, account, item), outcome } in &comparison.lone_charges {
        let (cause, difference) = (outcome.cause.max(Cause::Rounding).name(), outcome.shared.to_string());
        put(
            ["", "", cause, &difference, outcome.currency.as_str(), kind.name(), payer, account, item, "", ""],
            outcome,
        );
    }
    result.and_then(|()| Ok(file.flush()?)).map_err(failed)
}
