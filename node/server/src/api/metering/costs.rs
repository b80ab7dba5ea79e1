//! Groups a cycle's usage charges by day and by dimension. `reckoner_rating::costs` allocates them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_cluster::replica::billing::{self, FoldScope, Source};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::{Money, print_scaled};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::Meter;
use reckoner_rating::costs::{Cost, CostKey, daily_costs};
use reckoner_rating::invoicing::difference::after;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::rpc::costs::Costs;
use reckoner_sdk::proto::{Attribute, CostRow, QueryCostsReply, QueryCostsRequest};
use reckoner_shard::machine::invoicing::fold_source::FoldSource;
use tonic::{Request, Response, Status};

use super::usage_query::{ATTRIBUTE, ROWS_MAX, series_dimension};
use crate::access::caller;
use crate::api::wire;

/// The dimensions beside attributes.
const DIMENSIONS: [&str; 8] = ["meter", "sku", "service", "account", "payer", "group", "operation", "region"];

pub struct CostsService(pub Arc<Context>);

impl Costs for CostsService {
    async fn query(&self, request: Request<QueryCostsRequest>) -> Result<Response<QueryCostsReply>, Status> {
        Ok(Response::new(query(&self.0, request.into_inner()).await?))
    }
}

async fn query(context: &Arc<Context>, request: QueryCostsRequest) -> Result<QueryCostsReply, ApiError> {
    let (root, named) = (wire::account_in(&request.customer)?, wire::cycle_in(&request.cycle)?);
    let (shard, read) = wire::read_of(context, &root, request.freshness).await?;
    let cycle = named.map_or_else(|| billing::current_cycle(&read.view, &root, caller::now(context)), Ok)?;
    let is_final = billing::is_final(&read.view, &root, cycle)?;
    let source = billing::source(context, &read.view, &root, cycle, FoldScope::Now).await?;
    let position = wire::position_out(shard, read.position, context.meta.state().epoch());
    drop(read);

    let pool = workers::for_size(context.workers.as_ref(), source.size());
    let reply = workers::run(pool, move || report(&source, is_final, &request)).await;
    let mut reply = reply.map_err(|lost| ApiError::unavailable(lost.to_string()))??;
    reply.position = Some(position);
    Ok(reply)
}

fn report(source: &Source, is_final: bool, request: &QueryCostsRequest) -> Result<QueryCostsReply, ApiError> {
    let (fold, columns) = (&source.fold, CostColumns::of(&source.fold, request)?);
    let costs = daily_costs(&after(fold.input(), &source.earlier), is_final.then_some(&source.earlier[..]));
    let mut costs = costs.map_err(|error| ApiError::Broken { message: error.to_string() })?;
    costs.retain(|key, _| request.meter.is_empty() || key.meter.as_str() == request.meter);

    let mut sums = BTreeMap::new();
    for (key, cost) in &costs {
        let group = Vec::from_iter(columns.names.iter().map(|name| dimension(fold, name, key)));
        let (_, sum) = sums.entry((key.day.filter(|_| columns.by_day), group)).or_insert((key, Cost::default()));
        sum.quantity = sum.quantity.saturating_add(cost.quantity);
        sum.subtotal.0 += cost.subtotal.0;
        sum.discount.0 += cost.discount.0;
    }
    if sums.len() > ROWS_MAX {
        return Err(ApiError::invalid(format!(
            "the result has more than {ROWS_MAX} rows; group by fewer dimensions, or request one meter"
        )));
    }

    let (period, currency) = (fold.hierarchy.calendar.period(fold.cycle), fold.catalogue.currency);
    let meters = BTreeSet::from_iter(costs.keys().map(|key| key.meter.as_str()));
    let lacks_days = |id: &&str| !meter_of(fold, id).is_some_and(|meter| meter.splits_by_day(Rules::of(fold.machine)));
    let attributes = costs.keys().flat_map(|key| &key.series.attributes).map(|(name, _)| name);
    let attributes = BTreeSet::from_iter(attributes).into_iter().map(|name| format!("{ATTRIBUTE}{name}"));
    let has_value = |name: &&str| costs.keys().any(|key| !dimension(fold, name, key).is_empty());

    Ok(QueryCostsReply {
        cycle: fold.cycle.to_string(),
        currency: currency.to_string(),
        first_day: period.from.date().to_string(),
        last_day: Timestamp(period.until.0 - 1).date().to_string(),
        cost: Money(costs.values().map(|cost| cost.subtotal.0 + cost.discount.0).sum()).digits(currency),
        rows: sums.values().map(|(key, sum)| columns.row(key, sum)).collect(),
        meters_without_days: meters.into_iter().filter(lacks_days).map(str::to_owned).collect(),
        dimensions: DIMENSIONS.into_iter().filter(has_value).map(str::to_owned).chain(attributes).collect(),
        position: None,
    })
}

/// The columns that a request asks for.
struct CostColumns<'a> {
    fold: &'a FoldSource,
    by_day: bool,
    names: Vec<&'a str>,
    /// Each row has only one meter.
    has_quantities: bool,
}

impl<'a> CostColumns<'a> {
    /// Errors list no meters or attributes, because a customer link must not read the catalogue.
    fn of(fold: &'a FoldSource, request: &'a QueryCostsRequest) -> Result<CostColumns<'a>, ApiError> {
        let by_day = match request.window.as_str() {
            "" | "cycle" => false,
            "day" => true,
            _ => return Err(ApiError::invalid("`window` must be `day` or `cycle`")),
        };
        if !request.meter.is_empty() && meter_of(fold, &request.meter).is_none() {
            return Err(ApiError::invalid(format!(
                "the catalogue has no meter '{:.128}' in cycle {}; group by `meter` to list the meters in use",
                request.meter, fold.cycle
            )));
        }

        let is_declared = |attribute: &str| {
            fold.catalogue.meters().iter().flat_map(|meter| &meter.attributes).any(|name| **name == *attribute)
        };
        let mut names = Vec::new();
        for name in request.group_by.iter().flat_map(|names| names.split(',')).filter(|name| !name.is_empty()) {
            if !DIMENSIONS.contains(&name) && !name.strip_prefix(ATTRIBUTE).is_some_and(is_declared) {
                return Err(ApiError::invalid(format!(
                    "cannot group by '{name:.128}'; use {}, or {ATTRIBUTE}NAME with an attribute that a meter declares",
                    DIMENSIONS.join(", ")
                )));
            }
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let has_quantities = !request.meter.is_empty() || names.contains(&"meter");
        Ok(CostColumns { fold, by_day, names, has_quantities })
    }

    /// `key` is any member of the row's group.
    fn row(&self, key: &CostKey, sum: &Cost) -> CostRow {
        let value = |name: &str| self.names.contains(&name).then(|| dimension(self.fold, name, key).to_owned());
        let attribute =
            |name: &&str| Some(Attribute { name: name.strip_prefix(ATTRIBUTE)?.into(), value: value(name)? });
        let additive = meter_of(self.fold, key.meter.as_str()).filter(|meter| meter.aggregation.rules().is_additive);
        let quantity = || additive.map(|meter| print_scaled(sum.quantity, meter.scale)).unwrap_or_default();

        let mut row = CostRow {
            day: self.by_day.then(|| key.day.map(|day| day.date().to_string()).unwrap_or_default()),
            ..Default::default()
        };
        [row.meter, row.sku, row.service, row.account, row.payer, row.group, row.operation, row.region] =
            DIMENSIONS.map(value);
        row.attributes = self.names.iter().filter_map(attribute).collect();
        row.quantity = self.has_quantities.then(quantity);
        [row.subtotal, row.discount, row.cost] = [sum.subtotal, sum.discount, Money(sum.subtotal.0 + sum.discount.0)]
            .map(|amount| amount.digits(self.fold.catalogue.currency));
        row
    }
}

fn meter_of<'f>(fold: &'f FoldSource, id: &str) -> Option<&'f Meter> {
    fold.catalogue.meter_by_id(id).map(|index| fold.catalogue.meter(index))
}

fn dimension<'a>(fold: &'a FoldSource, name: &str, key: &'a CostKey) -> &'a str {
    match name {
        "meter" => key.meter.as_str(),
        "sku" => key.sku.as_ref().map_or("", |sku| sku.as_str()),
        "service" => &key.series.service,
        _ => series_dimension(name, &key.series, &fold.hierarchy, fold.cycle),
    }
}
