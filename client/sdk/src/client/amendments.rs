//! The calls that make small changes to one customer. All are safe to repeat.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    amendments:
    /// Grants a credit.
    grant_credit = GRANT_CREDIT(GrantCreditRequest) -> GrantReply at customer;
    /// Grants a coupon.
    grant_coupon = GRANT_COUPON(GrantCouponRequest) -> GrantReply at customer;
    /// Adds an amount to a prepayment.
    top_up = TOP_UP(TopUpRequest) -> GrantReply at customer;
    /// Makes a prepayment top itself up whenever its balance is low.
    set_auto_top_up = SET_AUTO_TOP_UP(SetAutoTopUpRequest) -> GrantReply at customer;
    /// Stops the automatic top-ups of a prepayment.
    stop_auto_top_up = STOP_AUTO_TOP_UP(StopAutoTopUpRequest) -> GrantReply at customer;
    /// Adds an account to a customer's hierarchy.
    add_account = ADD_ACCOUNT(AddAccountRequest) -> AddAccountReply at customer;
}
