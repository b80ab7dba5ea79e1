//! The bills that a contract version asks for by itself.

use reckoner_terms::contract::Contract;

/// The kinds of bill that a contract causes outside a close. They are stored, so that no check has to read it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AutomaticBills {
    /// It has subscriptions that are billed at once, or prepayments that are bought.
    pub purchases: bool,
    /// It bills shortfalls by themselves.
    pub shortfalls: bool,
    /// It has a prepayment that tops itself up.
    pub top_ups: bool,
}

impl AutomaticBills {
    pub(in crate::machine) fn of(contract: &Contract) -> AutomaticBills {
        AutomaticBills {
            purchases: contract.has_purchases(),
            shortfalls: contract.bills_shortfalls(),
            top_ups: contract.has_auto_top_ups(),
        }
    }

    pub(in crate::machine) fn to_wire(self) -> u32 {
        u32::from(self.purchases) | u32::from(self.shortfalls) << 1 | u32::from(self.top_ups) << 2
    }

    pub(in crate::machine) fn from_wire(bits: u32) -> AutomaticBills {
        AutomaticBills { purchases: bits & 1 != 0, shortfalls: bits & 2 != 0, top_ups: bits & 4 != 0 }
    }
}
