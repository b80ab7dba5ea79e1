//! Documents with their positions in a file, and the merge of their omitted keys with the stored versions.

mod any_document;
pub mod catalogue_history;
pub mod completion;
pub mod document;
pub mod finding;
pub mod node;
pub mod omitted;
pub mod stated_keys;
