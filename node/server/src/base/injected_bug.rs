//! Safeguards that the simulation switches off, to show that it notices their absence. No setting reaches them.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum InjectedBug {
    /// A job ignores the versions that its documents were made from.
    VersionsIgnored,
    /// A job is not rehearsed, and keeps its holds if it is rejected.
    HoldsKept,
    /// A new shard starts at machine version 1.
    ShardStartsOld,
    /// A customer's authorization rounds do not wait for each other. The authorization number makes that harmless.
    RoundsOverlap,
    /// Rounds overlap, and the authorization number is not checked.
    NumberIgnored,
    /// A file counts as published although the usage archive reported an error.
    ArchiveErrorsIgnored,
}
