//! Checks the text of the sources and the manual. It compiles none of the product.

mod docs;
mod frozen;
mod layout;
mod optional_tools;
mod tidy;
