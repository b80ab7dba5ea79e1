//! Parses the request of `BatchMeterUsage`. Every field is read or rejected by name, so none can hide a quantity.

use axum::http::StatusCode;
use reckoner_core::base::money::Quantity;
use reckoner_core::usage::segment::PROPERTIES_BYTES_MAX;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::problem::Problem;

/// The limits of AWS.
const RECORDS_MAX: usize = 25;
const TAGS_MAX: usize = 5;
const WHOLE_DIGITS_MAX: usize = 10;
const DECIMALS_MAX: usize = 6;

const VALIDATION: &str = "ValidationException";
const ALLOCATIONS: &str = "InvalidUsageAllocationsException";
pub const LICENSE: &str = "InvalidLicenseException";

pub struct MeteringRequest {
    pub product_code: Option<String>,
    pub records: Vec<MeteringRecord>,
}

pub struct MeteringRecord {
    /// The response repeats the record as it came.
    pub sent: Value,
    /// In Unix seconds.
    pub timestamp: f64,
    pub account: String,
    pub dimension: String,
    pub quantity: Quantity,
    pub license: Option<String>,
}

impl MeteringRecord {
    /// The fields that a usage record lacks, for the usage archive. AWS allows more allocations than fit, and rejecting
    /// them would lose the usage, so their number then stands for them.
    pub fn properties(&self) -> String {
        let field = |name: &str| Some((name.to_owned(), self.sent.get(name).filter(|value| !value.is_null())?.clone()));
        let mut fields = Map::from_iter(["Timestamp", "LicenseArn", "UsageAllocations"].into_iter().filter_map(field));
        let json = |fields: &Map<String, Value>| serde_json::to_string(fields).expect("it is plain data");
        if json(&fields).len() > PROPERTIES_BYTES_MAX
            && let Some(Value::Array(allocations)) = fields.remove("UsageAllocations")
        {
            fields.insert("UsageAllocationsOmitted".to_owned(), allocations.len().into());
        }
        // No real ARN is that long.
        if json(&fields).len() > PROPERTIES_BYTES_MAX {
            fields.remove("LicenseArn");
        }
        json(&fields)
    }
}

/// An error that the AWS SDKs raise under the name `kind`.
pub fn exception(kind: &str, message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, kind, message)
}

pub fn parse(text: &str) -> Result<MeteringRequest, Problem> {
    let request = serde_json::from_str(text)
        .map_err(|error| exception(VALIDATION, format!("the request is not valid JSON: {error}")))?;
    let request = Fields::of(&request, "the request", &["ProductCode", "UsageRecords"])?;
    let product_code = request.get::<String>("ProductCode")?.filter(|code| !code.is_empty());
    let records: Vec<Value> = request.require("UsageRecords")?;
    if records.len() > RECORDS_MAX {
        let message = format!("UsageRecords has {} records, but the limit is {RECORDS_MAX}; split it", records.len());
        return Err(exception(VALIDATION, message));
    }
    Ok(MeteringRequest { product_code, records: records.iter().map(parse_record).collect::<Result<_, _>>()? })
}

fn parse_record(sent: &Value) -> Result<MeteringRecord, Problem> {
    let names = [
        "Timestamp",
        "CustomerIdentifier",
        "CustomerAWSAccountId",
        "Dimension",
        "Quantity",
        "QuantityAsDecimal",
        "UsageAllocations",
        "LicenseArn",
    ];
    let record = Fields::of(sent, "a usage record", &names)?;
    let identifier = record.get::<String>("CustomerIdentifier")?.filter(|name| !name.is_empty());
    let account = match (identifier, record.get("CustomerAWSAccountId")?) {
        (Some(one), Some(other)) if one != other => {
            return Err(record.invalid("has a CustomerIdentifier and a CustomerAWSAccountId that differ; send one"));
        }
        (one, other) => {
            one.or(other).ok_or_else(|| record.invalid("has no CustomerAWSAccountId or CustomerIdentifier; add one"))?
        }
    };
    let license = record.get::<String>("LicenseArn")?;
    if let Some(arn) = license.as_ref().filter(|arn| !arn.starts_with("arn:aws") || arn.split(':').count() < 6) {
        return Err(exception(LICENSE, format!("the LicenseArn '{arn:.128}' is not an ARN; send the buyer's licence")));
    }

    // A record without a quantity reports zero, as at AWS.
    let (quantity, is_decimal) = record.quantity("Quantity")?.unwrap_or_default();
    if let Some(allocations) = record.get::<Vec<Value>>("UsageAllocations")? {
        check_allocations(&allocations, quantity, is_decimal)?;
    }
    let (timestamp, dimension) = (record.require("Timestamp")?, record.require("Dimension")?);
    Ok(MeteringRecord { sent: sent.clone(), timestamp, account, dimension, quantity, license })
}

/// Allocations only tag parts of the quantity, so they do not affect the bill.
fn check_allocations(allocations: &[Value], quantity: Quantity, is_decimal: bool) -> Result<(), Problem> {
    let mut sum = Quantity::ZERO;
    for allocation in allocations {
        let names = ["AllocatedUsageQuantity", "AllocatedUsageQuantityAsDecimal", "Tags"];
        let allocation = Fields::of(allocation, "an allocation", &names)?;
        let Some((part, _)) = allocation.quantity(names[0])?.filter(|(_, form)| *form == is_decimal) else {
            let wanted = names[usize::from(is_decimal)];
            return Err(exception(ALLOCATIONS, format!("each of this record's UsageAllocations needs {wanted}")));
        };
        sum.0 = sum.0.saturating_add(part.0);

        let tags: Vec<Value> = allocation.get("Tags")?.unwrap_or_default();
        if tags.len() > TAGS_MAX {
            let message = format!("an allocation has {} Tags, but the limit is {TAGS_MAX}; remove some", tags.len());
            return Err(exception("InvalidTagException", message));
        }
        for tag in &tags {
            let tag = Fields::of(tag, "a tag", &["Key", "Value"])?;
            tag.require::<String>("Key")?;
            tag.get::<String>("Value")?;
        }
    }
    if sum != quantity && !allocations.is_empty() {
        let message = format!("the UsageAllocations add up to {sum}, but the quantity is {quantity}; make them equal");
        return Err(exception(ALLOCATIONS, message));
    }
    Ok(())
}

/// A JSON object that has only known fields.
struct Fields<'v> {
    object: &'v Map<String, Value>,
    subject: &'static str,
}

impl<'v> Fields<'v> {
    fn of(value: &'v Value, subject: &'static str, names: &[&str]) -> Result<Fields<'v>, Problem> {
        let object = value.as_object().ok_or_else(|| exception(VALIDATION, format!("{subject} must be an object")))?;
        let fields = Fields { object, subject };
        match object.keys().find(|name| !names.contains(&name.as_str())) {
            Some(name) => Err(fields.invalid(&format!("has the unknown field {name:.64}; use {}", names.join(", ")))),
            None => Ok(fields),
        }
    }

    fn invalid(&self, problem: &str) -> Problem {
        exception(VALIDATION, format!("{} {problem}", self.subject))
    }

    fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Problem> {
        let value = Option::<T>::deserialize(self.object.get(name).unwrap_or(&Value::Null));
        value.map_err(|error| self.invalid(&format!("has an invalid {name}: {:.200}", error.to_string())))
    }

    fn require<T: DeserializeOwned>(&self, name: &str) -> Result<T, Problem> {
        self.get(name)?.ok_or_else(|| self.invalid(&format!("has no {name}; add it")))
    }

    /// The whole number in the field `name`, or the string in its twin `...AsDecimal`, and whether it was the twin.
    fn quantity(&self, name: &str) -> Result<Option<(Quantity, bool)>, Problem> {
        let twin = format!("{name}AsDecimal");
        match (self.get::<u64>(name)?, self.get::<String>(&twin)?) {
            (Some(_), Some(_)) => Err(self.invalid(&format!("has both {name} and {twin}; send one"))),
            (whole, None) => Ok(whole.map(|whole| (Quantity(i128::from(whole) * Quantity::ONE.0), false))),
            (None, Some(text)) => decimal(&text).map(|quantity| Some((quantity, true))).ok_or_else(|| {
                self.invalid(&format!(
                    "has the invalid {twin} '{text:.40}'; write it like 17.42, with at most {WHOLE_DIGITS_MAX} digits \
                     before the point and {DECIMALS_MAX} after it"
                ))
            }),
        }
    }
}

fn decimal(text: &str) -> Option<Quantity> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let fits = |part: &str, most| (1..=most).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_padded = whole.len() > 1 && whole.starts_with('0');
    text.parse().ok().filter(|_| fits(whole, WHOLE_DIGITS_MAX) && fits(decimals, DECIMALS_MAX) && !is_padded)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ARN: &str = "arn:aws:license-manager::111122223333:license:l-1";

    /// The quantity of a record with these further fields, or its error.
    fn outcome(fields: &Value) -> String {
        let mut record = json!({"Timestamp": 1.5e9, "CustomerIdentifier": "acme", "Dimension": "hours"});
        record.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        match parse(&json!({"ProductCode": "db", "UsageRecords": [record]}).to_string()) {
            Ok(request) => request.records[0].quantity.to_string(),
            Err(problem) => format!("{}: {}", problem.reason, problem.detail),
        }
    }

    fn allocated(field: &str, quantity: Value, allocations: Value) -> Value {
        json!({field: quantity, "UsageAllocations": allocations})
    }

    #[test]
    fn valid_fields_are_read() {
        let tags = json!([{"Key": "team", "Value": "a"}]);
        let whole = json!([{"AllocatedUsageQuantity": 2, "Tags": tags}, {"AllocatedUsageQuantity": 3}]);
        let decimal = json!([{"AllocatedUsageQuantityAsDecimal": "0.25"}, {"AllocatedUsageQuantityAsDecimal": "1"}]);
        for (fields, expected) in [
            (json!({}), "0"),
            (json!({"Quantity": 2_147_483_647}), "2147483647"),
            (json!({"QuantityAsDecimal": "17.50"}), "17.5"),
            (json!({"QuantityAsDecimal": "9999999999.000001", "Quantity": null}), "9999999999.000001"),
            (json!({"Quantity": 1, "CustomerIdentifier": "", "CustomerAWSAccountId": "1", "LicenseArn": ARN}), "1"),
            (allocated("Quantity", json!(5), whole), "5"),
            (allocated("QuantityAsDecimal", json!("1.25"), decimal), "1.25"),
        ] {
            assert_eq!(outcome(&fields), expected, "{fields}");
        }
    }

    #[test]
    fn invalid_and_unknown_fields_are_rejected_by_name() {
        let one = |allocation: Value| allocated("Quantity", json!(1), json!([allocation]));
        let tagged = |tags: Value| one(json!({"AllocatedUsageQuantity": 1, "Tags": tags}));
        let mut cases = vec![
            (json!({"Timestamp": "2026-10-05"}), VALIDATION, "Timestamp"),
            (json!({"Timestamp": null}), VALIDATION, "Timestamp"),
            (json!({"Dimension": 7}), VALIDATION, "Dimension"),
            (json!({"CustomerIdentifier": null}), VALIDATION, "CustomerIdentifier"),
            (json!({"CustomerAWSAccountId": "1"}), VALIDATION, "CustomerAWSAccountId"),
            (json!({"LicenseArn": "l-1"}), LICENSE, "LicenseArn"),
            (json!({"Quantity": 1, "QuantityAsDecimal": "1"}), VALIDATION, "both Quantity and QuantityAsDecimal"),
            (json!({"quantity": 1}), VALIDATION, "unknown field quantity"),
            (json!({"UsageQuantity": 1}), VALIDATION, "unknown field UsageQuantity"),
            (json!({"UsageAllocations": [{"AllocatedUsageQuantity": 3}]}), ALLOCATIONS, "add up to 3"),
            (one(json!({"AllocatedUsageQuantity": 2})), ALLOCATIONS, "add up to 2"),
            (one(json!({"AllocatedUsageQuantityAsDecimal": "1"})), ALLOCATIONS, "needs AllocatedUsageQuantity"),
            (one(json!({})), ALLOCATIONS, "needs AllocatedUsageQuantity"),
            (one(json!({"AllocatedUsageQuantity": 1, "Share": 1})), VALIDATION, "unknown field Share"),
            (tagged(json!(vec![json!({"Key": "k", "Value": "v"}); 6])), "InvalidTagException", "6 Tags"),
            (tagged(json!([{"Value": "v"}])), VALIDATION, "no Key"),
            (tagged(json!([{"Key": "k", "Value": 1}])), VALIDATION, "invalid Value"),
        ];
        let wholes = [json!(-1), json!(1.5), json!("1")];
        cases.extend(wholes.map(|value| (json!({"Quantity": value}), VALIDATION, "invalid Quantity:")));
        let decimals = ["", "-1", "1e3", "1,5", ".5", "1.", "01", "0.1234567", "12345678901"].map(Value::from);
        let decimals = decimals.into_iter().chain([json!(1.5)]);
        cases.extend(decimals.map(|value| (json!({"QuantityAsDecimal": value}), VALIDATION, "QuantityAsDecimal")));
        for (fields, kind, part) in cases {
            let outcome = outcome(&fields);
            assert!(outcome.starts_with(kind) && outcome.contains(part), "{fields}: {outcome}");
        }
        for (request, part) in [(r#"{"UsageRecords":[],"DryRun":true}"#, "DryRun"), ("{}", "no UsageRecords")] {
            assert!(parse(request).is_err_and(|problem| problem.detail.contains(part)), "{request}");
        }
    }
}
