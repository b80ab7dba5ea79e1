//! What the encoding of bills is made of.

use super::*;
use crate::billing::wire::{narrow, stage_of};

#[test]
fn integers_of_any_size_and_sign_come_back() {
    for value in [0, 1, -1, 63, -64, i128::from(u64::MAX), -i128::from(u64::MAX) - 1, i128::MAX, i128::MIN] {
        assert_eq!(narrow(&wide(value)), value);
    }
}

#[test]
fn stages_have_numbers_of_their_own() {
    for stage in crate::pricing::order::DEFAULT_ORDER {
        assert_eq!(stage_of(stage_number(stage)), Some(stage));
    }
    assert_eq!(stage_of(0), None);
}
