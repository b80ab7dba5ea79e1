//! Checks a catalogue version against the versions before and after it.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::problem::{PathPart, Problem};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Feature;
use reckoner_core::base::time::{CycleOrDay, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, Meter};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::document::price::PriceDocument;
use reckoner_core::pricing::entitlements::document::CapPeriod;
use reckoner_files::documents::zones::calendar_in;
use reckoner_files::source::omitted::catalogue::shared_clauses;
use reckoner_runtime::error::ApiError;
use reckoner_terms::shared;

use super::catalogue_versions::{CatalogueVersions, NewVersion};
use super::checking::{PROBLEMS_MAX, on_worker, unknown};
use super::upgrade;
use crate::routing::context::Context;
use crate::routing::roster::{self, RosterQuery};
use crate::routing::shard_client::Freshness;
use crate::routing::shard_facts;

/// Checks a version against the one that it replaces. If it compiles, it is added to `versions`.
pub(super) async fn check(
    context: &Arc<Context>,
    document: &CatalogueDocument,
    versions: &mut CatalogueVersions<'_>,
) -> Result<(Option<NewVersion>, Vec<Problem>), ApiError> {
    let (name, effective, now) = (document.name.as_str(), document.effective, context.clock.now());
    let base = versions.at(name, effective).await?;
    let previous = versions.at(name, effective.previous()).await?;
    let has_floor_terms = document.shared.iter().flat_map(shared_clauses).any(|clause| clause.has_floor_terms());
    if has_floor_terms && !upgrade::is_supported(context, Feature::FloorTerms).await {
        let why = "a new minimum in a shared contract needs every node to run this release".to_owned();
        return Ok((None, vec![unknown("shared", why, "finish the upgrade and try again")]));
    }
    let changes_pool = |price: &PriceDocument| {
        !price.changes.is_empty() && price.pool.as_ref().is_some_and(|pool| pool.period != PoolPeriod::Cycle)
    };
    if document.prices.iter().any(changes_pool) && !upgrade::is_supported(context, Feature::DayLogs).await {
        let why = "`changes` of a price with a `pool.period` need every node to run this release".to_owned();
        return Ok((None, vec![unknown("prices", why, "finish the upgrade and try again")]));
    }
    if has_wallet_terms(document) && !upgrade::is_supported(context, Feature::Wallets).await {
        let why = "`prepaid_expires_after` and daily caps need every node to run this release".to_owned();
        return Ok((None, vec![unknown("name", why, "finish the upgrade and try again")]));
    }
    let has_reservations = document.plans.iter().any(|plan| plan.reservation.is_some())
        || document.shared.iter().any(|terms| terms.fields.contains_key("sharing"));
    if has_reservations && !upgrade::is_supported(context, Feature::Reservations).await {
        let why = "`reservation` and `sharing` need every node to run this release".to_owned();
        return Ok((None, vec![unknown("name", why, "finish the upgrade and try again")]));
    }
    let (copy, replaced) = (document.clone(), base.clone());
    let compile = move || {
        let catalogue = Catalogue::compile(&copy)?;
        let mut problems = shared::check::check_catalogue(&catalogue);
        if let Some(Err(why)) = catalogue.sign_up.zone.as_deref().map(|zone| calendar_in(zone, effective)) {
            problems.push(unknown("sign_up", why, "set `zone` to a name such as Europe/Berlin, or to +05:30"));
        }
        if problems.iter().any(Problem::is_error) {
            return Err(problems);
        }
        let Some(base) = replaced else { return Ok((catalogue, Vec::new())) };
        let mut problems = base.check_begun_plans(&catalogue, now);
        if problems.is_empty() {
            let keeps_history = base.history_conflict(&catalogue, previous.as_deref()).is_none();
            problems = base.check_successor(&copy);
            problems.retain(|problem| !(keeps_history && is_about_history(problem)));
        }
        Ok((catalogue, problems))
    };
    let (catalogue, mut problems) = match on_worker(context, compile).await? {
        Ok(checked) => checked,
        Err(problems) => return Ok((None, problems)),
    };

    if let Some(problem) = check_days(context, &catalogue, base.as_deref()).await? {
        return Ok((None, vec![problem]));
    }
    if base.is_none_or(|base| base.not_for != catalogue.not_for) {
        problems.extend(check_left_behind(context, document).await?);
    }
    Ok((Some(versions.add(Arc::new(catalogue)).await?), problems))
}

/// Rejects a new date that would divide usage which is counted without days, or was until the upgrade.
async fn check_days(
    context: &Arc<Context>,
    version: &Catalogue,
    base: Option<&Catalogue>,
) -> Result<Option<Problem>, ApiError> {
    let days_of = |catalogue: &Catalogue| {
        let has_other_meters = !catalogue.meters().iter().all(Meter::has_daily_sums);
        let clauses = catalogue.shared.iter().filter(|_| has_other_meters).flat_map(shared_clauses);
        let dates = clauses.flat_map(|clause| [clause.heading().effective, clause.heading().until]);
        let mut days = catalogue.days_beyond_version_3();
        days.extend(dates.flatten().filter_map(CycleOrDay::day));
        days
    };
    let days = &days_of(version) - &base.map(days_of).unwrap_or_default();
    if days.is_empty() {
        return Ok(None);
    }
    if !upgrade::is_supported(context, Feature::DayLogs).await {
        let why = "a date within a cycle needs every node to run this release, or meters with `bucket: day`".to_owned();
        return Ok(Some(unknown("meters", why, "finish the upgrade and try again")));
    }
    let usage = shard_facts::catalogue_use(context, &version.name).await?;
    let divides = |day: &&Timestamp| usage.latest_billing_day > 1 || day.cycle().start() != **day;
    Ok(days.range(..usage.undated_until).find(divides).map(|day| {
        let (day, upgrade) = (day.date(), usage.undated_until.date());
        let why = format!("usage cannot be divided on {day}, because it was counted without days until the upgrade");
        unknown("effective", why, &format!("start the change on {upgrade} or a later day, or with the next cycle"))
    }))
}

fn is_about_history(problem: &Problem) -> bool {
    matches!(problem.path.first(), Some(PathPart::Key(key)) if ["plans", "shared"].contains(&&**key))
}

/// Rejects a version that adds something which the `next` version would silently take away. It replaces `base`.
pub fn check_next(base: &Catalogue, version: &Catalogue, next: &Catalogue) -> Result<(), Refusal> {
    let is_lost = |sku: &&str| base.sku_by_id(sku).is_none() && next.sku_by_id(sku).is_none();
    let conflict = if let Some(sku) = version.skus().iter().map(|sku| sku.id.as_str()).find(is_lost) {
        format!("lacks the new SKU {sku}")
    } else if let Some(fee) = version.fee_ids().find(|fee| !version.is_same_fee(next, fee)) {
        format!("lacks the new fee {fee}")
    } else if version.waves != base.waves && version.waves != next.waves {
        "has other `waves`".to_owned()
    } else if version.history_conflict(next, None).is_some() {
        "has other plans, shared contracts or tax rates".to_owned()
    } else {
        return Ok(());
    };
    let detail = format!(
        "catalogue '{}' already has a version effective from {}, which {conflict}; make the change in that version \
         first, or apply both versions together",
        version.name, next.effective
    );
    Err(Refusal::new(Reason::EffectiveTooEarly, detail))
}

/// Customers that stay on the version before must be there: a misspelt one would get the new prices.
async fn check_left_behind(context: &Arc<Context>, document: &CatalogueDocument) -> Result<Vec<Problem>, ApiError> {
    if document.not_for.is_empty() {
        return Ok(Vec::new());
    }
    let asked = RosterQuery { roots: document.not_for.clone(), details: true, ..RosterQuery::default() };
    let parts = roster::all(context, &asked, |_| Freshness::Linearizable).await?;
    let rows = parts.into_iter().flat_map(|part| part.rows);
    let of_list = rows.filter(|row| row.catalogue.as_ref().is_some_and(|list| list.name == document.name.as_str()));
    let customers: BTreeSet<AccountId> = of_list.map(|row| row.root).collect();
    let missing = document.not_for.iter().filter(|root| !customers.contains(*root));
    let problem = |root: &AccountId| {
        let message = format!("'{root}' is not a customer of catalogue '{}'", document.name);
        unknown("not_for", message, "in `not_for`, list only customers that use this catalogue")
    };
    Ok(missing.take(PROBLEMS_MAX).map(problem).collect())
}

/// Whether it has a term that machine version 3 cannot read.
fn has_wallet_terms(document: &CatalogueDocument) -> bool {
    let mut shared_caps = document.shared.iter().filter_map(|terms| terms.fields.get("caps")?.as_array()).flatten();
    document.sign_up.prepaid_expires_after.is_some()
        || document.plans.iter().flat_map(|plan| &plan.caps).any(|cap| cap.period == CapPeriod::Day)
        || shared_caps.any(|cap| cap.get("period").is_some())
}
