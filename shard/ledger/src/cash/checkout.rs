//! The one hosted page on which a payer can pay. Nothing else collects its bills while the page is open, so they are
//! charged once.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{MINUTE, Timestamp};
use serde::{Deserialize, Serialize};

use crate::ledger::{Item, ItemKey, total};
use crate::payer::{OpenCheckout, Payer};
use crate::session::{Session, invalid};

/// The time that the provider's transaction log has to report a payment of a page's last second.
const REPORTING_TIME: i64 = 15 * MINUTE;

/// A new page, with the items and the amount that it charges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewCheckout {
    pub page: OpenCheckout,
    pub items: Vec<ItemKey>,
    pub amount: (Money, Currency),
}

impl OpenCheckout {
    /// From then on, automatic collection continues.
    pub(crate) fn ends_at(&self) -> Timestamp {
        Timestamp(self.expires_at.0.saturating_add(REPORTING_TIME))
    }
}

impl Payer {
    /// The unpaid items that are not disputed and have no payment in progress.
    pub fn payable_items(&self) -> Vec<&Item> {
        let under_way = self.under_way();
        let is_payable = |item: &&Item| {
            item.key.is_owed() && !item.unpaid().is_zero() && !item.is_contested && !under_way.contains(&item.key)
        };
        self.ledger.items().iter().filter(is_payable).collect()
    }
}

impl Session<'_> {
    /// Replaces the page that the caller has `closed` at the provider. The caller must not hand out the address of a
    /// page that this rejects.
    pub(crate) fn replace_checkout(&mut self, closed: Option<&str>, new: Option<&NewCheckout>) -> Result<(), Refusal> {
        if !supports(self.machine, Feature::SingleCheckout) {
            return Err(invalid("this request needs every node to run this release; finish the upgrade first"));
        }
        let (open, page) = (self.payer.extension.checkout.as_ref(), new.map(|new| &new.page));
        if open == page {
            return Ok(());
        }
        let is_payable = |new: &NewCheckout| {
            let items = self.payer.payable_items().into_iter().filter(|item| new.items.contains(&item.key));
            total(items.filter(|item| item.currency == new.amount.1).map(Item::unpaid)) == new.amount.0
        };
        if open.is_some_and(|open| Some(&*open.id) != closed) || !new.is_none_or(is_payable) {
            let detail = format!("another request is paying the bills of payer '{}'; try again", self.around.name);
            return Err(Refusal::new(Reason::InUse, detail));
        }
        self.payer.extension.checkout = page.cloned();
        Ok(())
    }

    /// Forgets a page that has expired, or whose payment the ledger has.
    pub(crate) fn end_checkout(&mut self) {
        let has_ended =
            |page: &OpenCheckout| page.ends_at() <= self.around.clock.now || self.payer.payment(page.payment).is_some();
        if self.payer.extension.checkout.as_ref().is_some_and(has_ended) {
            self.payer.extension.checkout = None;
        }
    }
}
