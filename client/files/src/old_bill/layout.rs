//! Recognises the format of a bill by its header, and finds the column of each field.

use clap::Args;
use csv::StringRecord;
use serde::{Deserialize, Serialize};

use crate::columns::{ATTRIBUTE, ColumnName};
use crate::table::headings::listed;
use crate::table::options::TableOptions;

/// What a row of a bill charges or gives back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChargeKind {
    Usage,
    /// The part of usage that a reservation or a savings plan has paid.
    Covered,
    Fee,
    Discount,
    Credit,
    Tax,
    /// From a bill's exact total to its amount payable.
    Rounding,
}

impl ChargeKind {
    pub fn name(self) -> &'static str {
        ["usage", "covered", "fee", "discount", "credit", "tax", "rounding"][self as usize]
    }

    /// Understands our own names, the line item types of a CUR and the charge categories of FOCUS.
    pub fn named(text: &str) -> Option<ChargeKind> {
        Some(match plain(text).as_str() {
            "usage" | "discountedusage" | "savingsplancoveredusage" => ChargeKind::Usage,
            "covered" | "savingsplannegation" => ChargeKind::Covered,
            "purchase" | "subscription" | "flatratesubscription" => ChargeKind::Fee,
            "credit" | "refund" => ChargeKind::Credit,
            "tax" | "vat" => ChargeKind::Tax,
            "adjustment" => ChargeKind::Discount,
            "rounding" => ChargeKind::Rounding,
            other if other.ends_with("fee") => ChargeKind::Fee,
            other if other.ends_with("discount") => ChargeKind::Discount,
            _ => return None,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BillFormat {
    Cur,
    Focus,
    /// The FOCUS that `export` writes. Its rows name our SKUs.
    OwnFocus,
    Table,
}

/// In the order of `FIELDS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    Kind,
    Payer,
    Account,
    Service,
    UsageType,
    Operation,
    Region,
    Sku,
    Quantity,
    Unit,
    Rate,
    Amount,
    ListRate,
    ListAmount,
    Start,
    Period,
    Currency,
    // The rest exist only in FOCUS.
    PricingCategory,
    CommitmentStatus,
    Description,
    Meter,
    Tags,
    Consumed,
}

/// How many fields `--column` and `--set` can name.
const MAPPED_FIELDS: usize = Field::Currency as usize + 1;

/// Each field's name, and its headings in a CUR and in FOCUS. CUR 1 and 2.0 differ only in case and punctuation.
const FIELDS: [(&str, &[&str], &[&str]); Field::Consumed as usize + 1] = [
    ("kind", &["lineitemlineitemtype"], &["chargecategory"]),
    ("payer", &["billpayeraccountid"], &["billingaccountid"]),
    ("account", &["lineitemusageaccountid"], &["subaccountid"]),
    ("service", &["lineitemproductcode"], &["servicename"]),
    ("usage_type", &["lineitemusagetype"], &["skupriceid", "skuid"]),
    ("operation", &["lineitemoperation"], &["xoperation"]),
    ("region", &["productregion", "productregioncode"], &["regionid"]),
    ("sku", &[], &["skuid"]),
    ("quantity", &["lineitemusageamount"], &["pricingquantity"]),
    ("unit", &["pricingunit"], &["pricingunit"]),
    ("rate", &["lineitemunblendedrate"], &[]),
    ("amount", &["lineitemunblendedcost"], &["billedcost"]),
    ("list_rate", &["pricingpublicondemandrate"], &["listunitprice"]),
    ("list_amount", &["pricingpublicondemandcost"], &["listcost"]),
    ("start", &["lineitemusagestartdate"], &["chargeperiodstart"]),
    ("period", &["billbillingperiodstartdate"], &["billingperiodstart"]),
    ("currency", &["lineitemcurrencycode"], &["billingcurrency"]),
    ("", &[], &["pricingcategory"]),
    ("", &[], &["commitmentdiscountstatus"]),
    ("", &[], &["chargedescription"]),
    ("", &[], &["skumeter"]),
    ("", &[], &["tags"]),
    ("", &[], &["consumedquantity"]),
];

/// How the bill of another system is read.
#[derive(Args, Clone, Debug, Default)]
pub struct BillOptions {
    /// Read a field from a column, such as `amount=Net total`. CUR and FOCUS files need no mapping. The fields are
    /// kind, payer, account, service, usage_type, operation, region, sku, quantity, unit, rate, amount, list_rate,
    /// list_amount, start, period, currency and attributes.NAME. Can be repeated
    #[arg(long = "column", value_name = "FIELD=NAME", value_parser = field_and_value)]
    pub columns: Vec<ColumnName>,
    /// Set a field to the same value in all rows, such as `service=api`. Can be repeated
    #[arg(long = "set", value_name = "FIELD=VALUE", value_parser = field_and_value)]
    pub fixed: Vec<ColumnName>,
    /// Read only the rows that have this value in a column, such as `ProviderName=AWS`. Can be repeated
    #[arg(long = "where", value_name = "COLUMN=VALUE", value_parser = name_and_value)]
    pub filters: Vec<ColumnName>,
    /// Read numbers with a decimal comma, such as 1.234,5
    #[arg(long)]
    pub decimal_comma: bool,
    #[command(flatten)]
    pub table: TableOptions,
}

impl BillOptions {
    /// Whether any option changes which values are read.
    pub fn selects_or_maps(&self) -> bool {
        !(self.columns.is_empty() && self.fixed.is_empty() && self.filters.is_empty()) || self.decimal_comma
    }
}

fn name_and_value(text: &str) -> Result<ColumnName, String> {
    let (name, value) = text.split_once('=').ok_or("expected a name, '=' and a value")?;
    Ok(ColumnName { field: name.trim().to_owned(), column: value.trim().to_owned() })
}

fn field_and_value(text: &str) -> Result<ColumnName, String> {
    let (own, names) = (name_and_value(text)?, FIELDS[..MAPPED_FIELDS].iter().map(|(name, ..)| *name));
    if own.field.starts_with(ATTRIBUTE) || names.clone().any(|name| name == own.field) {
        return Ok(own);
    }
    Err(format!("a bill has no field '{}'; the fields are {}", own.field, Vec::from_iter(names).join(", ")))
}

/// Where the value of a field comes from.
#[derive(Clone, Debug, Default)]
pub enum Origin {
    #[default]
    Absent,
    Column(usize),
    Constant(String),
}

/// The columns of one file.
#[derive(Clone, Debug)]
pub struct Layout {
    pub format: BillFormat,
    fields: [Origin; FIELDS.len()],
    /// Sorted by name.
    pub attributes: Vec<(String, Origin)>,
    pub filters: Vec<(usize, String)>,
}

impl Layout {
    pub fn of(header: &StringRecord, options: &BillOptions) -> Result<Layout, String> {
        let headings: Vec<String> = header.iter().map(plain).collect();
        let has = |name: &str| headings.iter().any(|own| own == name);
        let format = match () {
            () if has("lineitemunblendedcost") => BillFormat::Cur,
            () if has("billedcost") && has("xcustomer") && has("xline") => BillFormat::OwnFocus,
            () if has("billedcost") => BillFormat::Focus,
            () => BillFormat::Table,
        };
        let find = |name: &str| {
            let mut found = (0..headings.len()).filter(|at| headings[*at] == name);
            match (found.next(), found.next()) {
                (Some(at), Some(_)) => Err(format!("column '{}' appears twice; remove one of them", &header[at])),
                (at, _) => Ok(at),
            }
        };
        let named = |name: &str| match header.iter().position(|own| own == name) {
            Some(at) => Ok(at),
            None => find(&plain(name))?.ok_or_else(|| {
                format!("there is no column '{name}'; the file's columns are {}", listed(header.iter()))
            }),
        };

        let mut layout = Layout { format, fields: Default::default(), attributes: Vec::new(), filters: Vec::new() };
        for (origin, (name, cur, focus)) in layout.fields.iter_mut().zip(FIELDS) {
            let own = [plain(name)];
            let names: Vec<&str> = match format {
                BillFormat::Cur => cur.to_vec(),
                BillFormat::Focus | BillFormat::OwnFocus => focus.to_vec(),
                BillFormat::Table => own.iter().map(String::as_str).filter(|name| !name.is_empty()).collect(),
            };
            let found = names.into_iter().find_map(|name| find(name).transpose()).transpose()?;
            *origin = found.map_or(Origin::Absent, Origin::Column);
        }
        for (at, heading) in header.iter().enumerate().filter(|(_, heading)| heading.starts_with(ATTRIBUTE)) {
            layout.set(heading, Origin::Column(at));
        }
        for own in &options.columns {
            layout.set(&own.field, Origin::Column(named(&own.column)?));
        }
        options.fixed.iter().for_each(|own| layout.set(&own.field, Origin::Constant(own.column.clone())));
        for own in &options.filters {
            layout.filters.push((named(&own.field)?, own.column.clone()));
        }

        let missing = match () {
            () if !layout.has(Field::Amount) => "amount",
            () if !layout.has(Field::Account) && !layout.has(Field::Payer) => "account",
            () => return Ok(layout),
        };
        Err(format!(
            "the file has no column `{missing}`; name it with --column {missing}=NAME. The file's columns are {}",
            listed(header.iter())
        ))
    }

    fn set(&mut self, field: &str, origin: Origin) {
        if let Some(name) = field.strip_prefix(ATTRIBUTE) {
            self.attributes.retain(|(own, _)| own != name);
            self.attributes.push((name.to_owned(), origin));
            self.attributes.sort_by(|one, other| one.0.cmp(&other.0));
        } else if let Some(at) = FIELDS.iter().position(|(name, ..)| *name == field) {
            self.fields[at] = origin;
        }
    }

    pub fn origin(&self, field: Field) -> &Origin {
        &self.fields[field as usize]
    }

    pub fn has(&self, field: Field) -> bool {
        !matches!(self.origin(field), Origin::Absent)
    }
}

impl Field {
    pub fn name(self) -> &'static str {
        FIELDS[self as usize].0
    }
}

/// Whether a heading belongs to a bill's header, and not to a title above it.
pub fn is_heading(heading: &str, options: &BillOptions) -> bool {
    let heading = plain(heading);
    let is_of = |(name, cur, focus): &(&str, &[&str], &[&str])| {
        plain(name) == heading || cur.contains(&heading.as_str()) || focus.contains(&heading.as_str())
    };
    !heading.is_empty() && (FIELDS.iter().any(is_of) || options.columns.iter().any(|own| plain(&own.column) == heading))
}

/// Without case and punctuation.
fn plain(text: &str) -> String {
    text.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}
