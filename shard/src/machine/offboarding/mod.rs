//! Ends, deletes and erases customers.

mod deletion;
mod dispatch;
mod end;
mod erasure;
pub mod request;

#[cfg(test)]
mod end_test;
#[cfg(test)]
mod removal_test;
