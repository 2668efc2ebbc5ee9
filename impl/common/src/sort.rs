//! Sorting for short lists. The standard library's sort is no faster on a few items, and the compiler optimizes all its
//! code again for each use.

use std::cmp::Ordering;

/// Sorts a short list, and keeps the order of equal items.
pub fn sort_short<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    for end in 1..items.len() {
        let mut index = end;
        while index > 0 && compare(&items[index - 1], &items[index]).is_gt() {
            items.swap(index - 1, index);
            index -= 1;
        }
    }
}

/// Sorts a short list by a key, and keeps the order of items with equal keys.
pub fn sort_short_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_short(items, |a, b| key(a).cmp(&key(b)));
}
