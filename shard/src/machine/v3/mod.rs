//! Behaviour of machine versions up to 3. It is frozen, because their logs must replay to the same state.

pub(super) mod whole_contract;
