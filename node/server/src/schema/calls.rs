//! The calls of the contract: who may make each, and under which paths it stands.

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, FileDescriptor, MethodDescriptor, Value};
use reckoner_sdk::proto::{self, Rule};

/// The contract's descriptors.
pub static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(proto::DESCRIPTORS).expect("they were compiled with this program"));

/// All public calls, in the order of the contract.
pub static CALLS: LazyLock<Vec<Call>> =
    LazyLock::new(|| POOL.services().flat_map(|service| service.methods().map(Call::of).collect::<Vec<_>>()).collect());

/// A public call.
#[derive(Debug)]
pub struct Call {
    /// Such as `Bills.Refund`.
    pub name: String,
    /// Its path in gRPC.
    pub path: String,
    pub method: MethodDescriptor,
    /// Without one, nobody may make the call.
    pub rule: Option<Rule>,
    pub routes: Vec<Route>,
}

/// Where a call stands under `/v1`.
#[derive(Debug)]
pub struct Route {
    /// Such as `GET`.
    pub verb: String,
    /// Such as `/v1/customers/{customer}`.
    pub template: String,
}

impl Call {
    /// The call of a name that this program knows.
    pub fn named(name: &str) -> &'static Call {
        CALLS.iter().find(|call| call.name == name).expect("the contract has this call")
    }

    /// Whether its answers are the parts of a file.
    pub fn answers_file(&self) -> bool {
        self.method.output().name() == "FilePart"
    }

    /// Whether it accepts an `if-match` header.
    pub(crate) fn is_conditional(&self) -> bool {
        option(&self.method.options(), "conditional").is_some()
    }

    /// Whether the HTTP API can store its reply under an idempotency key.
    pub(crate) fn stores_replies(&self) -> bool {
        let is_change = self.rule.as_ref().is_some_and(|rule| rule.audited) || self.name == "Usage.OpenProducer";
        is_change && self.routes.iter().any(|route| route.verb == "POST")
    }

    /// Whether some path of this call names the field: then it is no parameter of the others.
    pub fn has_in_path(&self, field: &FieldDescriptor) -> bool {
        self.routes.iter().any(|route| route.names().any(|name| name == field.name()))
    }

    fn of(method: MethodDescriptor) -> Call {
        let (service, options) = (method.parent_service(), method.options());
        let rule = option(&options, "access").and_then(|rule| rule.as_message()?.transcode_to().ok());
        let routes = option(&options, "http").and_then(|routes| Some(routes.as_list()?.to_vec())).unwrap_or_default();
        let route = |text: &Value| {
            let (verb, template) = text.as_str()?.split_once(' ')?;
            Some(Route { verb: verb.to_owned(), template: template.to_owned() })
        };
        Call {
            name: format!("{}.{}", service.name(), method.name()),
            path: format!("/{}/{}", service.full_name(), method.name()),
            rule,
            routes: routes.iter().filter_map(route).collect(),
            method,
        }
    }
}

impl Route {
    /// The fields that the path names.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.template.split('/').filter_map(name_in)
    }

    /// Their values in a path, still percent-encoded; `None` where the path is another one.
    pub fn values<'p>(&self, path: &'p str) -> Option<Vec<(&str, &'p str)>> {
        let (mut values, mut parts) = (Vec::new(), path.split('/'));
        for wanted in self.template.split('/') {
            match (name_in(wanted), parts.next()?) {
                (Some(name), part) if !part.is_empty() => values.push((name, part)),
                (None, part) if part == wanted => (),
                _ => return None,
            }
        }
        parts.next().is_none().then_some(values)
    }
}

fn name_in(part: &str) -> Option<&str> {
    part.strip_prefix('{')?.strip_suffix('}')
}

/// One of our options, where it is set.
pub fn option(options: &DynamicMessage, name: &str) -> Option<Value> {
    let extension = POOL.get_extension_by_name(&format!("reckoner.v1.{name}")).expect("options.proto declares it");
    options.has_extension(&extension).then(|| options.get_extension(&extension).into_owned())
}

/// The comment above what stands at `path` of a file, as one line.
pub fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut locations = file.file_descriptor_proto().source_code_info.iter().flat_map(|info| &info.location);
    let text = locations.find(|location| location.path == path).map_or("", |location| location.leading_comments());
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use reckoner_sdk::proto::Reach;

    use super::*;

    #[test]
    fn every_call_says_who_may_make_it_and_where_it_stands() {
        // Packed usage, backups, routing, founding and migration are for our own client; usage has paths of its own.
        let grpc_only = "Push PushBatch PushRows Resolve Apply Blob Init Routes Backup Image Contents \
                         SummaryPart EffectPart BillsPart Calendars Settings AgeingPart OpenInvoicesPart RevenuePart \
                         LoadCounters ContinueBillIds LoadProducers ShowProducer Describe Submit Check CheckUsage \
                         Authorize PauseJobs BooksPart ShowSettlement FindIds TotalsPart FilesPart Part";
        assert!(CALLS.len() > 40);
        for call in CALLS.iter() {
            let (name, input) = (&call.name, call.method.input());
            let rule = call.rule.as_ref().unwrap_or_else(|| panic!("{name} needs the option (access)"));
            let is_grpc_only =
                name.starts_with("UsageArchive.") || grpc_only.split(' ').any(|own| own == call.method.name());
            assert_eq!(call.routes.is_empty(), is_grpc_only, "{name} needs the option (http)");
            assert!(rule.reach() != Reach::NamedCustomer || input.get_field_by_name("customer").is_some(), "{name}");
            for route in &call.routes {
                assert!(route.names().all(|field| input.get_field_by_name(field).is_some()), "{route:?}");
                let is_usage = ["Usage", "Authorizations"].contains(&call.method.parent_service().name());
                // Previews only read. A short-lived link is not stored, and the audit records of its changes name its
                // creator.
                let stores_nothing = ["Effect", "CheckText", "PreviewPlan", "CreateSession", "ExportErpJournal"];
                let reads = route.verb == "GET" || stores_nothing.iter().any(|ending| name.ends_with(ending));
                assert!(reads || rule.audited || is_usage, "{name} changes something unaudited");
            }
        }
    }
}
