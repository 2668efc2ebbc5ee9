//! Sorting for short lists of a model's values.

use std::cmp::Ordering;

/// Sorts a short list, and keeps the order of equal items. The standard library's sort is no faster on a few items,
/// and its code, which is compiled again for every model, would be a sixth of what a model takes to build.
pub(crate) fn sort_short<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    for end in 1..items.len() {
        let mut index = end;
        while index > 0 && compare(&items[index - 1], &items[index]).is_gt() {
            items.swap(index - 1, index);
            index -= 1;
        }
    }
}
