//! Keeps documents with new fields out of a cluster that still has nodes of an older release. Those could not read
//! them.

use reckoner_shard::base::formats::{SECOND_MACHINE, THIRD_MACHINE};

use crate::apply::upgrade::cluster_supports;
use crate::base::error::ApiError;
use crate::routing::context::Context;

/// The fields that came with machine version 2: as canonical JSON has them, and as people know them.
const FIELDS: &[(&str, &str)] = &[
    (r#""tax":"per_"#, "rounding.tax"),
    (r#""trial":{"#, "trial"),
    (r#""grants":{"#, "grants"),
    (r#""auto_top_up":{"#, "auto_top_up"),
    (r#""treatment":"#, "treatment"),
    (r#""ends_on":""#, "cycles.ends_on"),
    (r#","reason":"#, "reason"),
    (r#""numbering":{"#, "issuer.numbering"),
    (r#""e_invoice":true"#, "e_invoice"),
    (r#""e_invoice":false"#, "e_invoice"),
    (r#""Tax":""#, "words.Tax"),
    (r#""Reason":""#, "words.Reason"),
    (r#""shared":[{"#, "shared"),
    (r#""extends":""#, "extends"),
    (r#""waves":{""#, "waves"),
    (r#","wave":""#, "wave"),
    (r#""live_from":""#, "cycles.live_from"),
    (r#","seller":""#, "seller"),
    (r#""agreements":[{"#, "agreements"),
    (r#""credit":"pay_out""#, "credit: pay_out"),
];

/// The same for machine version 3.
const THIRD_FIELDS: &[(&str, &str)] = &[
    (r#""keep_included":true"#, "keep_included"),
    (r#""invoiced":[{"#, "grants.invoiced"),
    (r#""sign_up":{"#, "sign_up"),
    (r#""layout":"compact""#, "issuer.layout"),
    (r#""Credits applied":""#, "words.Credits applied"),
    (r#""Credit remaining":""#, "words.Credit remaining"),
    (r#""self_service":{"#, "self_service"),
    (r#""agreements":[""#, "grants.agreements"),
    (r#""after_payment":true"#, "auto_top_up.after_payment"),
    (r#","restarts":""#, "restarts"),
    (r#""features":{""#, "features"),
    (r#""caps":[{"#, "caps"),
    (r#""deny":true"#, "deny"),
    (r#""per_seat":true,"model":""#, "fees.tiers"),
    (r#""at_period_end":true"#, "at_period_end"),
    (r#"Z","parent":""#, "subscriptions.parent"),
    (r#""e_invoice_profile":""#, "e_invoice_profile"),
    (r#""electronic_address":""#, "electronic_address"),
    (r#""contact":{"#, "issuer.contact"),
    (r#""creditor_id":""#, "issuer.creditor_id"),
    (r#""Already paid":""#, "words.Already paid"),
    (r#""Left to pay":""#, "words.Left to pay"),
    (r#""Collection date":""#, "words.Collection date"),
    (r#""Bank account":""#, "words.Bank account"),
    (r#""Mandate reference":""#, "words.Mandate reference"),
    (r#""Creditor identifier":""#, "words.Creditor identifier"),
    (r#"to your card.":""#, "words"),
    (r#"SEPA direct debit.":""#, "words"),
    (r#","city":""#, "city"),
    (r#","postal_code":""#, "postal_code"),
    (r#","state":""#, "state"),
    (r#""states":[""#, "rates.states"),
    (r#""postal_codes":[""#, "rates.postal_codes"),
    (r#""cities":[""#, "rates.cities"),
    (r#""additional":true"#, "rates.additional"),
    (r#""postal_rates":{"#, "postal_rates"),
    (r#","archive":false"#, "meters.archive"),
    (r#","archive":true"#, "meters.archive"),
];

/// Checks the canonical JSON of some documents.
///
/// # Errors
/// One has a field that a node may not know.
pub async fn check(context: &Context, documents: &[&[u8]]) -> Result<(), ApiError> {
    let is_used = |json: &str| documents.iter().any(|own| str::from_utf8(own).is_ok_and(|own| own.contains(json)));
    let versions = [(THIRD_MACHINE, THIRD_FIELDS), (SECOND_MACHINE, FIELDS)];
    let used =
        versions.iter().find_map(|(version, fields)| Some((version, fields.iter().find(|(json, _)| is_used(json))?)));
    let Some((version, (_, field))) = used else { return Ok(()) };
    if cluster_supports(context, *version).await {
        return Ok(());
    }
    Err(ApiError::unavailable(format!(
        "the field `{field}` needs every node to run this release, but one is older or does not answer; finish the \
         upgrade and try again"
    )))
}
