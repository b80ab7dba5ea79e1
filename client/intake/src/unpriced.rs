//! Describes pushed usage that is counted but has no price.

use std::collections::BTreeMap;
use std::fmt;

use reckoner_core::usage::series::Dimensions;
use serde::Serialize;

/// A push reports at most this many kinds of unpriced usage.
pub const UNPRICED_LISTED: usize = 20;

/// A kind of usage that no SKU matches, with the field names of a usage record.
#[derive(Clone, Debug, Serialize)]
pub struct UnpricedKind {
    service: String,
    usage_type: String,
    operation: String,
    region: String,
    attributes: BTreeMap<String, String>,
}

impl From<Dimensions> for UnpricedKind {
    fn from(Dimensions { service, usage_type, operation, region, attributes }: Dimensions) -> UnpricedKind {
        UnpricedKind { service, usage_type, operation, region, attributes: attributes.into_iter().collect() }
    }
}

impl fmt::Display for UnpricedKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "service '{}', usage type '{}'", self.service, self.usage_type)?;
        let attributes = self.attributes.iter().map(|(name, value)| (name.as_str(), value));
        let fields = [("operation", &self.operation), ("region", &self.region)].into_iter().chain(attributes);
        fields.filter(|(_, value)| !value.is_empty()).try_for_each(|(name, value)| write!(f, ", {name} '{value}'"))
    }
}
