//! Authorizes usage before it happens. The leader screens a customer's calls and rates them in a round, and the state
//! machine stores the holds of the round unless another round came first.

mod apply;
pub mod call;
pub mod change;
pub mod headroom;
pub mod holds;
pub mod pending;
pub mod quote;
pub mod rater;
pub mod round;
pub mod screening;
pub mod totals;
pub mod wallet_balances;

#[cfg(test)]
mod headroom_test;
#[cfg(test)]
mod round_test;
