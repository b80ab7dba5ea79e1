//! What can be exported, and the columns of each table.

use clap::ValueEnum;

use super::table::Column;
use super::{commitments, focus, plain};

/// One file of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Dataset {
    CostAndUsage,
    InvoiceDetail,
    BillingPeriod,
    ContractCommitment,
    Usage,
    Bills,
    Lines,
    Hledger,
    Beancount,
}

impl Dataset {
    /// The datasets of FOCUS 1.4.
    pub const FOCUS: [Dataset; 4] =
        [Dataset::CostAndUsage, Dataset::InvoiceDetail, Dataset::BillingPeriod, Dataset::ContractCommitment];

    /// The dataset of a name such as `cost-and-usage`, or which names there are.
    pub fn named(name: &str) -> Result<Dataset, String> {
        let all = || Dataset::value_variants().iter().map(|own| own.name()).collect::<Vec<_>>().join(", ");
        Dataset::from_str(name, false).map_err(|_| format!("unknown dataset '{name:.40}'; the datasets are {}", all()))
    }

    pub fn name(self) -> String {
        self.to_possible_value().map(|own| own.get_name().to_owned()).unwrap_or_default()
    }

    /// `None` of a journal.
    pub fn columns(self) -> Option<&'static [Column]> {
        match self {
            Dataset::CostAndUsage => Some(focus::COST_AND_USAGE),
            Dataset::InvoiceDetail => Some(focus::INVOICE_DETAIL),
            Dataset::BillingPeriod => Some(focus::BILLING_PERIOD),
            Dataset::ContractCommitment => Some(commitments::COLUMNS),
            Dataset::Usage => Some(plain::USAGE),
            Dataset::Bills => Some(plain::BILLS),
            Dataset::Lines => Some(plain::LINES),
            Dataset::Hledger | Dataset::Beancount => None,
        }
    }

    /// The name of its file as text.
    pub fn file_name(self) -> String {
        match self {
            Dataset::Hledger => "bills.journal".to_owned(),
            Dataset::Beancount => "bills.beancount".to_owned(),
            table => table.name().replace('-', "_") + ".csv",
        }
    }
}
