//! Sorting for short lists of a model's values.

use std::cmp::Ordering;

/// Sorts a short list, and keeps the order of equal items. The standard library's sort is no faster on a few items,
/// and its code, which is compiled again for every model, would be a sixth of what a model takes to build.
pub(crate) fn sort_short<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    for end in 1..items.len() {
        let mut at = end;
        while at > 0 && compare(&items[at - 1], &items[at]).is_gt() {
            items.swap(at - 1, at);
            at -= 1;
        }
    }
}
