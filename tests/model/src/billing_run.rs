//! Everything that the bills of a cycle are computed from, in one hand: what the shard remembers, and the bodies of
//! earlier bills. An injected bug changes it here, as if the shard remembered or looked up something wrong, so that the
//! product needs no switch for it. The bugs themselves are in `customer/injected_bugs.rs`.

use reckoner_bills::machine::Store;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::fold::fold;
use reckoner_rating::invoicing::difference::after;
use reckoner_shard::machine::invoicing::fold_source::FoldSource;
use reckoner_shard::machine::query::View;

/// The input of one billing run.
pub struct BillingRun {
    /// The shard when it began.
    pub view: View,
    pub source: FoldSource,
    /// Bills and refunds that the cycle has so far.
    pub earlier: Vec<BillBody>,
}

/// A bug put in on purpose.
pub struct InjectedBug {
    pub name: &'static str,
    pub change: fn(&mut BillingRun, &Store),
}

impl BillingRun {
    /// The one bill of each payer that the cycle would have without earlier ones, converted as those settled it.
    pub fn whole(&self) -> Vec<BillBody> {
        fold(&after(self.source.input(), &self.earlier)).expect("nothing here overflows")
    }
}
