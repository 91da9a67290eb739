//! Orders the lists that a monitor shows.
//!
//! Each call of the standard library's `sort_by_key` compiles its own copy of the sorting algorithm. All callers of this module
//! share one.

/// Sorts `items` by ascending rank. Items of equal rank keep their order.
pub fn sort_by_rank<T>(items: &mut [T], rank: impl Fn(&T) -> i128) {
    let ranks = items.iter().map(rank).zip(0..).collect();
    sort(ranks, &mut |one, other| items.swap(one, other));
}

/// Sorts the pairs of rank and position, and moves the items accordingly.
fn sort(mut ranks: Vec<(i128, usize)>, swap: &mut dyn FnMut(usize, usize)) {
    ranks.sort_unstable();
    for start in 0..ranks.len() {
        // Follows one cycle of the permutation. A finished position points to itself.
        let mut position = start;
        loop {
            let source = std::mem::replace(&mut ranks[position].1, position);
            if source == start {
                break;
            }
            swap(position, source);
            position = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn order_is_that_of_a_stable_sort(mut items: Vec<(i8, u8)>) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0 / 16);
            sort_by_rank(&mut items, |item| (item.0 / 16).into());
            prop_assert_eq!(items, expected);
        }
    }
}
