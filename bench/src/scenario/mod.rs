//! One scenario a file; the claim that it measures stands on top.

pub mod authorize;
pub mod bill_run;
mod books;
pub mod closes;
pub mod collect;
pub mod events;
pub mod failover;
pub mod family;
pub mod folds;
pub mod ingest;
pub mod month_end;
pub mod overload;
mod population;
pub mod population_months;
pub mod read;
pub mod receivables;
pub mod records;
pub mod rejoin;
pub mod reshard;
pub mod roofline;
pub mod rows;
pub mod sales_tax;
pub mod self_serve;
pub mod sellers;
pub mod steady;
mod subscribers;
