//! Rating rules of machine versions 1 to 3. They are frozen: bills of those versions must verify for good.

pub(crate) mod floors;
pub(crate) mod grants;
