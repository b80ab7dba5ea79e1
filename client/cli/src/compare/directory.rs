//! Puts the names of both bills into the same terms: whose a row is, and which SKU it is for.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::Work;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex, SkuIndex};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::old_bill::layout::{BillFormat, Field, Layout};
use reckoner_files::old_bill::reader::BillRow;
use reckoner_rating::body::bill::Item;
use reckoner_sdk::error::Error;

/// How much the columns of their bill tell about a row. Our lines are grouped no finer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detail {
    pub has_accounts: bool,
    pub has_services: bool,
    pub has_usage_types: bool,
    /// Rows name our SKUs.
    pub has_skus: bool,
    pub has_quantities: bool,
    pub is_own_export: bool,
    attributes: BTreeSet<String>,
}

impl Detail {
    pub fn of(layout: &Layout) -> Detail {
        let is_own_export = layout.format == BillFormat::OwnFocus;
        let has_skus = is_own_export || layout.format == BillFormat::Table && layout.has(Field::Sku);
        let has_usage_types = layout.has(Field::UsageType);
        Detail {
            has_accounts: layout.has(Field::Account),
            has_services: layout.has(Field::Service),
            has_usage_types,
            has_skus,
            has_quantities: layout.has(Field::Quantity) && (has_skus || has_usage_types),
            is_own_export,
            attributes: layout.attributes.iter().map(|(name, _)| name.clone()).collect(),
        }
    }
}

/// Where an account belongs on our side.
pub struct Membership {
    pub customer: AccountId,
    pub payer: AccountId,
    pub catalogue: usize,
}

/// Our accounts and catalogues.
pub struct Directory {
    pub detail: Detail,
    pub catalogues: Vec<Arc<Catalogue>>,
    /// The ids of services by their display names.
    services: BTreeMap<String, String>,
    accounts: HashMap<Box<str>, Membership>,
    /// Rows of other accounts are left out, because only some customers are compared.
    pub is_selection: bool,
}

/// The meter and the SKU of a usage row in our catalogue.
pub struct UsageMatch {
    pub catalogue: Arc<Catalogue>,
    pub meter: MeterIndex,
    pub sku: Option<SkuIndex>,
    pub attributes: BTreeMap<String, String>,
}

impl Directory {
    pub fn new(detail: Detail) -> Directory {
        let (catalogues, services, accounts, is_selection) = Default::default();
        Directory { detail, catalogues, services, accounts, is_selection }
    }

    /// Returns its position.
    pub fn add_catalogue(&mut self, document: &CatalogueDocument) -> Result<usize, Error> {
        let unreadable =
            |_| Error::invalid(format!("catalogue '{}' cannot be read; use a newer client", document.name));
        self.catalogues.push(Arc::new(Catalogue::read(document).map_err(unreadable)?));
        self.services.extend(document.services.iter().filter_map(|own| Some((own.name.clone()?, own.id.clone()))));
        Ok(self.catalogues.len() - 1)
    }

    pub fn add_hierarchy(&mut self, document: &HierarchyDocument, cycle: CycleId, catalogue: usize) {
        let hierarchy = Hierarchy::create(document);
        for account in hierarchy.accounts() {
            let (customer, payer) = (hierarchy.root.clone(), hierarchy.payer_at(account, cycle).clone());
            self.add_account(&account.id, Membership { customer, payer, catalogue });
        }
    }

    pub fn add_account(&mut self, account: &AccountId, membership: Membership) {
        self.accounts.insert(account.as_str().into(), membership);
    }

    pub fn membership(&self, account: &str) -> Option<&Membership> {
        self.accounts.get(account)
    }

    /// The row's own payer if we have that payer too, and otherwise our payer of its account.
    pub fn payer_of<'a>(&'a self, row: &BillRow<'a>) -> Option<&'a str> {
        let (payer, account) = (row.text(Field::Payer), row.text(Field::Account));
        let stated = self.membership(payer);
        let known = stated.filter(|own| own.payer.as_str() == payer).or(self.membership(account)).or(stated);
        let unknown = Some(if payer.is_empty() { account } else { payer }).filter(|_| !self.is_selection);
        known.map(|own| own.payer.as_str()).or(unknown)
    }

    /// The id of a row's service. Our export calls a charge without a service `Billing`.
    pub fn service_of<'a>(&'a self, row: &BillRow<'a>) -> &'a str {
        match row.text(Field::Service) {
            "Billing" if self.detail.is_own_export => "",
            name => self.services.get(name).map_or(name, String::as_str),
        }
    }

    pub fn match_usage(&self, row: &BillRow<'_>, payer: &str) -> Option<UsageMatch> {
        let catalogue = self.catalogues.get(self.membership(payer).map_or(0, |own| own.catalogue))?.clone();
        let [usage_type, sku, operation, region] =
            [Field::UsageType, Field::Sku, Field::Operation, Field::Region].map(|own| row.text(own));
        let mut attributes: BTreeMap<String, String> =
            row.attributes().map(|(name, value)| (name.into(), value.into())).collect();
        let named = catalogue.sku_by_id(sku);
        if self.detail.is_own_export {
            attributes = serde_json::from_str(row.text(Field::Tags)).unwrap_or_default();
            let meter = catalogue.meter_by_id(row.text(Field::Meter))?;
            return Some(UsageMatch { catalogue, meter, sku: named, attributes });
        }

        let usage_type = if usage_type.is_empty() { sku } else { usage_type };
        let of_service =
            |service: &str| catalogue.meter_of::<&str, &str>(service, usage_type, operation, region, &[]).ok();
        let meters = || catalogue.meters().iter();
        let of_sku = || {
            meters().find_map(|own| {
                catalogue
                    .meter_by_id(own.id.as_str())
                    .filter(|at| named.is_some_and(|sku| catalogue.skus_of(*at).contains(&sku)))
            })
        };
        let by_names = || match self.detail.has_services {
            true => of_service(row.text(Field::Service)).or_else(|| of_service(self.service_of(row))),
            false => meters().filter(|own| *own.usage_type == *usage_type).find_map(|own| of_service(&own.service)),
        };
        let meter = if self.detail.has_skus { of_sku().or_else(by_names) } else { by_names().or_else(of_sku) }?;
        attributes.retain(|name, _| catalogue.meter(meter).attributes.iter().any(|own| **own == *name));
        let matched = catalogue.sku_of(meter, operation, region, &Vec::from_iter(&attributes));
        let sku = if self.detail.has_skus { named.or(matched) } else { matched };
        Some(UsageMatch { catalogue, meter, sku, attributes })
    }

    /// The name under which a usage row is grouped.
    pub fn item_of_row(&self, row: &BillRow<'_>, found: Option<&UsageMatch>) -> String {
        let (service, [usage_type, sku]) =
            (self.service_of(row), [Field::UsageType, Field::Sku].map(|own| row.text(own)));
        match found {
            _ if !self.detail.has_skus && !self.detail.has_usage_types => service.to_owned(),
            Some(UsageMatch { catalogue, meter, .. }) if self.is_by_meter(catalogue, *meter) => {
                catalogue.meter(*meter).id.to_string()
            }
            Some(UsageMatch { catalogue, sku: Some(sku), .. }) if !self.detail.is_own_export => {
                catalogue.sku(*sku).id.to_string()
            }
            _ if self.detail.has_skus || usage_type.is_empty() => sku.to_owned(),
            _ => format!("{service}/{usage_type}"),
        }
    }

    /// The same for the usage of one of our bills.
    pub fn item_of_bill(&self, item: &Item) -> String {
        if !self.detail.has_skus && !self.detail.has_usage_types {
            return if self.detail.has_services { item.series.service.clone() } else { String::new() };
        }
        let catalogue =
            self.membership(item.series.account.as_str()).and_then(|own| self.catalogues.get(own.catalogue));
        let by_meter = item.meter.as_ref().filter(|id| {
            catalogue.is_some_and(|own| own.meter_by_id(id.as_str()).is_some_and(|meter| self.is_by_meter(own, meter)))
        });
        by_meter.map_or_else(|| item.sku.to_string(), ToString::to_string)
    }

    /// The names under which the usage that a plan's reservation can cover is grouped.
    pub fn items_covered_by(&self, plan: &str) -> BTreeSet<String> {
        let (work, mut items) = (Work::trusting(u64::MAX), BTreeSet::new());
        for catalogue in &self.catalogues {
            let reservations = catalogue.plan(plan).iter().filter_map(|version| version.reservation.as_ref());
            for (scope, _) in reservations.flat_map(|terms| &terms.covers) {
                items.extend(
                    scope.reach(catalogue, &work).flat_map(|(meter, sku)| [meter.id.to_string(), sku.id.to_string()]),
                );
            }
        }
        items
    }

    /// Whether their rows lack what chooses among a meter's SKUs, such as an attribute or the hour of the day.
    fn is_by_meter(&self, catalogue: &Catalogue, meter: MeterIndex) -> bool {
        let is_unknown = |sku: &SkuIndex| {
            let pattern = &catalogue.sku(*sku).matches;
            pattern.hours.is_some() || pattern.attributes.keys().any(|name| !self.detail.attributes.contains(&**name))
        };
        !self.detail.has_skus && catalogue.skus_of(meter).iter().any(is_unknown)
    }
}
