//! Loads the state of customers who come from another cluster or from release `db8d293`.

mod dispatch;
pub mod request;
