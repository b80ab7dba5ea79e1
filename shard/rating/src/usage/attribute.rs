//! A shared quantity or amount divided over those who used it (docs/pricing/rules/consolidated-billing.md): pro rata by
//! largest remainder, or by sequence, where lots fill a ladder in order of time. Only integers here; what they measure,
//! and who is who, is the caller's.

use std::cmp::Reverse;

use reckoner_core::base::money::Quantity;
use reckoner_core::base::wide::{Rounding, multiply_divide, product, split};
use smallvec::SmallVec;

/// One number for each series of a pool. Most pools have few series, and then these need no allocation.
pub type Parts = SmallVec<[i128; 4]>;

/// Divides `total` by `weights`; the order of the weights breaks ties. Weights that sum to nothing count alike.
pub fn prorata(total: i128, weights: &[i128]) -> Vec<i128> {
    prorata_parts(total, weights).into_vec()
}

/// The same as [`prorata`].
#[inline]
pub fn prorata_parts(total: i128, weights: &[i128]) -> Parts {
    match *weights {
        [_] => Parts::from_buf_and_len([total, 0, 0, 0], 1),
        [one, other] if let Some(part) = first_of_two(total, one, other) => {
            Parts::from_buf_and_len([part, total - part, 0, 0], 2)
        }
        _ => divide(total, weights),
    }
}

/// Of two parts, the first has the larger remainder exactly where it would be rounded up.
fn first_of_two(total: i128, one: i128, other: i128) -> Option<i128> {
    let sum = one.checked_add(other).filter(|sum| total >= 0 && one >= 0 && other >= 0 && *sum > 0)?;
    if total == sum {
        return Some(one);
    }

    // Weights are mostly whole units. Without their decimals the product fits 64 bits, which divide much faster.
    const UNIT: u64 = Quantity::ONE.0 as u64;
    if let (Ok(total), Ok(sum)) = (u64::try_from(total), u64::try_from(sum))
        && sum.is_multiple_of(UNIT)
        && (one as u64).is_multiple_of(UNIT)
        && let Some(product) = total.checked_mul(one as u64 / UNIT)
    {
        let sum = sum / UNIT;
        return Some(i128::from(product / sum) + i128::from(product % sum * 2 >= sum));
    }
    multiply_divide(total, one, sum, Rounding::HalfUp)
}

fn divide(total: i128, weights: &[i128]) -> Parts {
    if weights.is_empty() || total == 0 {
        return Parts::from_elem(total, weights.len());
    }
    divide_narrow(total, weights).unwrap_or_else(|| {
        let parts = split(total, weights).or_else(|| split(total, &vec![1; weights.len()]));
        parts.expect("weights of one sum to something").into()
    })
}

/// [`prorata`] for one total after the other.
#[derive(Default)]
pub struct Prorata {
    /// Of the latest total.
    pub parts: Vec<i128>,
}

impl Prorata {
    pub fn divide(&mut self, total: i128, weights: &[i128]) {
        self.parts.clear();
        self.parts.extend_from_slice(&prorata_parts(total, weights));
    }
}

/// The same as [`split`] where nothing is below zero and every product fits 128 bits, as in nearly all bills. It is
/// several times faster.
fn divide_narrow(total: i128, weights: &[i128]) -> Option<Parts> {
    let sum = weights.iter().try_fold(0i128, |sum, weight| sum.checked_add(*weight).filter(|_| *weight >= 0))?;
    if total < 0 || sum == 0 {
        return None;
    }
    if total == sum {
        return Some(Parts::from_slice(weights));
    }

    // Divisions are slow, so the last part is found without one: the remainders add up to a multiple of the sum.
    let mut parts = Parts::with_capacity(weights.len());
    let mut rests = SmallVec::<[(Reverse<i128>, usize); 4]>::with_capacity(weights.len());
    let (mut left, mut steps, mut missing) = (total, 0, 0);
    for (index, weight) in weights[..weights.len() - 1].iter().enumerate() {
        let product = product(total, *weight)?;
        let part = (product as u128 / sum as u128) as i128;
        let rest = product - part * sum;
        (left, missing) = (left - part, missing - rest);
        if missing < 0 {
            (steps, missing) = (steps + 1, missing + sum);
        }
        parts.push(part);
        rests.push((Reverse(rest), index));
    }
    rests.push((Reverse(missing), parts.len()));
    parts.push(left - steps as i128);

    // Fewer steps are left than there are parts: the largest remainders get one each, ties to the earlier weight.
    match steps {
        0 => (),
        1 => rests[0] = *rests.iter().min()?,
        _ => _ = rests.select_nth_unstable(steps - 1),
    }
    rests[..steps].iter().for_each(|(_, index)| parts[*index] += 1);
    Some(parts)
}

/// Divides a total that is a whole number of `step`s in whole steps.
pub fn prorata_steps(total: i128, step: i128, weights: &[i128]) -> Vec<i128> {
    assert!(total % step == 0, "a rounded total is a whole number of steps");
    let mut parts = prorata(total / step, weights);
    parts.iter_mut().for_each(|part| *part *= step);
    parts
}

/// Amounts in whole `step`s that come to `total`, which is their sum in whole steps, rounded either way: each is
/// rounded down, then the largest remainders get a step more, ties to the earlier. So each is within a step of its own
/// amount, whatever their signs.
pub fn in_steps(total: i128, step: i128, amounts: &[i128]) -> Vec<i128> {
    let mut parts: Vec<i128> = amounts.iter().map(|amount| amount.div_euclid(step) * step).collect();
    let missing = (total - parts.iter().sum::<i128>()) / step;
    let count = usize::try_from(missing).ok().filter(|count| *count <= parts.len());
    let mut order: Vec<usize> = (0..amounts.len()).collect();
    order.sort_by_key(|index| Reverse(amounts[*index].rem_euclid(step)));
    for index in &order[..count.expect("a total is within a step of its parts' sum")] {
        parts[*index] += step;
    }
    parts
}

/// Lots of one series in order of time, those below zero (corrections) taken off what came before them, latest first,
/// and what is then still owed off what comes after. The sum stays; it must not be below zero.
pub fn netted(lots: &[i128]) -> Vec<i128> {
    let mut left = lots.to_vec();
    let mut owed = 0;
    for at in 0..left.len() {
        let mut lot = left[at] - std::mem::take(&mut owed);
        left[at] = lot.max(0);
        for earlier in left[..at].iter_mut().rev() {
            if lot >= 0 {
                break;
            }
            let taken = (*earlier).min(-lot);
            *earlier -= taken;
            lot += taken;
        }
        owed = (-lot).max(0);
    }
    assert!(owed == 0, "a series below zero is not attributed");
    left
}

/// Takes `amount` from `lots` in their order and says how much of each; the lots are left with the rest.
pub fn take_in_sequence(lots: &mut [i128], mut amount: i128) -> Vec<i128> {
    let taken = lots
        .iter_mut()
        .map(|lot| {
            let part = (*lot).min(amount);
            *lot -= part;
            amount -= part;
            part
        })
        .collect();
    assert!(amount == 0, "a slice is no larger than its lots");
    taken
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn corrections_come_off_earlier_lots_first() {
        fn check(lots: &[i128], expected: &[i128]) {
            assert_eq!(netted(lots), expected, "{lots:?}");
        }
        check(&[10, -4, 6], &[6, 0, 6]);
        check(&[-4, 10], &[0, 6]);
        check(&[2, 5, -6, 3], &[1, 0, 0, 3]);
        check(&[2, -6, 3, 4], &[0, 0, 0, 3]);
        check(&[], &[]);
    }

    #[test]
    fn nothing_is_divided_into_nothing() {
        assert_eq!(prorata(0, &[0, 0]), [0, 0]);
        assert_eq!(prorata(0, &[]), [0; 0]);
        assert_eq!(prorata(5, &[0, 0]), [3, 2]);
        assert_eq!(prorata(5, &[1, -1]), [3, 2]);
    }

    #[test]
    fn steps_stay_whole() {
        assert_eq!(prorata_steps(100, 10, &[1, 1, 1]), [40, 30, 30]);
        assert_eq!(prorata_steps(-100, 10, &[1, 1, 1]), [-40, -30, -30]);
    }

    #[test]
    fn parts_stay_within_a_step_of_their_amounts() {
        fn check(total: i128, amounts: &[i128], expected: &[i128]) {
            assert_eq!(in_steps(total, 10, amounts), expected, "{amounts:?} to {total}");
        }
        check(30, &[14, 12, 4], &[20, 10, 0]);
        check(10, &[4, 4], &[10, 0]);
        // A maximum that takes nearly all off: 771 + 40 - 751 = 60.
        check(60, &[771, 40, -751], &[770, 40, -750]);
        check(0, &[25, -25], &[30, -30]);
        check(-10, &[-4, -7], &[0, -10]);
        // Rounded up from nothing whole, and down to nothing.
        check(10, &[1, 0, 0], &[10, 0, 0]);
        check(0, &[3, 3, 3], &[0, 0, 0]);
    }

    proptest! {
        #[test]
        fn the_quick_way_divides_like_the_wide_one(total in 0i128..1_000_000, weights in prop::collection::vec(0i128..50, 2..30)) {
            if weights.iter().any(|weight| *weight > 0) {
                for total in [total, total % 100, weights.iter().sum()] {
                    prop_assert_eq!(divide_narrow(total, &weights).map(Parts::into_vec), split(total, &weights));
                }
            }
        }

        #[test]
        fn two_parts_are_those_of_the_wide_way(total in -50i128..50, one in -3i128..20, other in 4i128..20, scale in 0u32..36) {
            for (total, weights) in [(total, [one, other]), (total * 10i128.pow(scale), [one * 10i128.pow(scale), other])] {
                let counted = if weights[0] + weights[1] == 0 { [1, 1] } else { weights };
                prop_assert_eq!(Some(prorata(total, &weights)), split(total, &counted));
            }
        }

        #[test]
        fn netting_keeps_the_sum(lots in prop::collection::vec(-50i128..100, 1..20)) {
            let sum: i128 = lots.iter().sum();
            if sum >= 0 {
                let left = netted(&lots);
                prop_assert_eq!(left.iter().sum::<i128>(), sum);
                prop_assert!(left.iter().all(|lot| *lot >= 0));
            }
        }
    }
}
