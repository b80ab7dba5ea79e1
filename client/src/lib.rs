//! The whole Rust client under one name: the calling library, the file readers, invoices and exports, and the command
//! line. Each part is a crate of its own. A program that only calls the API needs only `reckoner-sdk`.

#[doc(hidden)]
pub use reckoner_files::archive;
pub use reckoner_files::{backup, db8d293, effect};
#[doc(hidden)]
pub use reckoner_render::books;
pub use reckoner_render::{export, invoice};
pub use reckoner_sdk::{
    batch, client, customers, directory, error, grpc, positions, proto, retry, routes, task, trust, wire,
};

/// The commands of the `reckoner` binary that call a cluster or work on files.
pub mod cli {
    pub use reckoner_cli::*;
}

/// Readers of documents, usage, price lists and exported bills.
pub mod files {
    pub use reckoner_files::{
        bundle, clauses, columns, compare, customer_rows, documents, finding, import, input, mapping, rows, schema,
        standard, table, tree, typed, usage, zones,
    };
    pub use reckoner_sdk::record_text as written;
}

#[doc(hidden)]
pub mod intake {
    pub use reckoner_intake::*;
    pub use reckoner_sdk::{ignored_columns, text_value};
}

/// Compiles the examples in the README as tests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
mod readme {}
