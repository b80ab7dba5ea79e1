//! A subscription's fee in one cycle, with its subscriber and the parts that are due.

use reckoner_core::account::tree::Account;
use reckoner_core::base::id::{AccountId, GroupName, SkuId};
use reckoner_core::base::money::Quantity;
use reckoner_core::pricing::catalogue::Fee;
use reckoner_core::pricing::fee::FeePart;
use reckoner_terms::subscriptions::subscription::{SubscribedItem, Subscription};

/// Who takes something in a cycle.
#[derive(Clone, Copy)]
pub(crate) struct Taker<'a> {
    pub entry: &'a Account,
    pub payer: &'a AccountId,
    pub group: Option<&'a GroupName>,
}

/// A fee and who subscribes to it.
pub(crate) struct SubscribedFee<'a> {
    pub subscription: &'a Subscription,
    pub id: SkuId,
    pub fee: Fee,
    pub quantity: Quantity,
    pub taker: Taker<'a>,
    /// What is due of it in the cycle.
    pub parts: Vec<FeePart>,
}

impl<'a> SubscribedFee<'a> {
    /// The subscription to a plan that it is a fee of. The fees of one follow each other in a contract.
    pub fn plan(&self) -> Option<&'a str> {
        let (plan, _) = self.subscription.id.as_str().rsplit_once('/')?;
        matches!(self.subscription.what, SubscribedItem::PlanFee(_)).then_some(plan)
    }
}
