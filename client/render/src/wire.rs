//! Bills on the wire: as fields for any language, as canonical bytes for this one.

use reckoner_rating::body::bill::{BillBody, Tier};
use reckoner_rating::body::codec;
use reckoner_rating::body::view::{LineView, UsedView};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;

/// The status of a bill that charges nobody, because its customer is being migrated.
pub const SHADOW: &str = "shadow";

/// The body of a bill that was asked for in canonical form. Bytes that do not have the stated hash are an error.
pub fn body_of(bill: &proto::Bill) -> Result<BillBody, Error> {
    let broken = |why: String| Error::invalid(format!("cannot read bill '{}': {why}; try another node", bill.number));
    if bill.body_hash[..] != codec::body_hash(&bill.body)[..] {
        return Err(broken("the body does not match its hash".to_owned()));
    }
    codec::decode(&bill.body).map_err(|error| broken(error.to_string()))
}

/// A bill in the form asked for, with its envelope still empty.
pub fn bill(body: &BillBody, form: proto::BillForm) -> proto::Bill {
    let bytes = codec::encode(body);
    let body_hash = codec::body_hash(&bytes).to_vec().into();
    match form {
        proto::BillForm::Canonical => proto::Bill { body_hash, body: bytes.into(), ..proto::Bill::default() },
        proto::BillForm::Detail => proto::Bill { body_hash, detail: Some(detail(body)), ..proto::Bill::default() },
    }
}

/// A body as fields.
pub fn detail(body: &BillBody) -> proto::BillDetail {
    proto::BillDetail {
        customer: body.root.to_string(),
        payer: body.payer.to_string(),
        currency: body.currency.to_string(),
        cycle: body.cycle.to_string(),
        catalogue: Some(proto::Version {
            name: body.catalogue.name.to_string(),
            version: 0,
            hash: body.catalogue.hash.to_vec().into(),
        }),
        contract: body.contract.as_ref().map(|contract| proto::Version {
            name: body.root.to_string(),
            version: 0,
            hash: contract.hash.to_vec().into(),
        }),
        stages: body.stages.iter().map(|stage| stage.name().to_owned()).collect(),
        lines: body.lines.iter().map(|line| wire_line(LineView::new(body, line))).collect(),
        unpriced: body
            .unpriced
            .iter()
            .map(|unpriced| proto::UnpricedUsage {
                account: unpriced.series.account.to_string(),
                meter: unpriced.meter.to_string(),
                service: unpriced.series.service.clone(),
                usage_type: unpriced.series.usage_type.clone(),
                operation: unpriced.series.operation.clone(),
                region: unpriced.series.region.clone(),
                quantity: unpriced.counted.to_string(),
                reason: unpriced.reason.name().to_owned(),
                attributes: reckoner_sdk::wire::usage::attributes(
                    unpriced.series.attributes.iter().map(|(name, value)| (name, value)),
                ),
            })
            .collect(),
        total: body.total.to_string(),
        payable: body.payable.digits(body.currency),
        earlier: body
            .difference
            .iter()
            .flat_map(|difference| &difference.earlier)
            .map(|hash| hash.to_vec().into())
            .collect(),
        exchange: body.exchange.as_ref().map(|exchange| proto::BillExchange {
            clause: exchange.clause.to_string(),
            from: exchange.from.to_string(),
            rate: exchange.rate.to_string(),
            since_ns: exchange.since.0,
        }),
        pro_forma: body.pro_forma.as_ref().map(ToString::to_string).unwrap_or_default(),
        refund: body.refund.as_ref().map(|refund| proto::BillRefund {
            number: refund.number,
            body_hash: refund.body.to_vec().into(),
            asked: refund.asked.to_string(),
            left: refund.left.to_string(),
            reason: refund.reason.to_string(),
            reference: refund.reference.to_string(),
        }),
    }
}

fn wire_line(line: LineView) -> proto::BillLine {
    let UsedView { service, usage_type, operation, region, attributes } = line.used.unwrap_or_default();
    proto::BillLine {
        id: line.id,
        kind: line.kind.to_owned(),
        stage: line.stage.name().to_owned(),
        account: line.account.map(|account| account.to_string()).unwrap_or_default(),
        sku: line.sku.map(|sku| sku.to_string()).unwrap_or_default(),
        meter: line.meter.map(|meter| meter.to_string()).unwrap_or_default(),
        service,
        usage_type,
        operation,
        region,
        attributes: reckoner_sdk::wire::usage::attributes(attributes.iter()),
        quantity: line.quantity.map(|quantity| quantity.to_string()),
        unit: line.unit.unwrap_or_default(),
        rate: line.rate.map(|rate| rate.to_string()),
        percent: line.percent,
        amount: line.amount.to_string(),
        tier: line.tier.as_ref().map(wire_tier),
        made_by: line.made_by.name(),
        pool: line.pool.map(|pool| pool.id.to_string()).unwrap_or_default(),
        slice: line.slice,
    }
}

fn wire_tier(tier: &Tier) -> proto::BillTier {
    proto::BillTier { index: tier.index, begin: tier.begin.to_string(), end: tier.end.map(|end| end.to_string()) }
}
