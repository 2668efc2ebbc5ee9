//! Delta debugging: finds out which items of a failing list are needed for the failure.

use std::ops::Range;

/// Removes all items that are not needed for `still_fails` to be true, and keeps the order of the others.
///
/// It first tries to remove large parts, then smaller ones, until no single item can be removed. The whole list must
/// fail. To limit the effort, let `still_fails` return false after a number of calls.
pub fn shrink<T: Clone>(items: Vec<T>, mut still_fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    shrink_with(items, |items, part| {
        let fewer = [&items[..part.start], &items[part.end..]].concat();
        still_fails(&fewer).then_some(fewer)
    })
}

/// Shrinks a list as [`shrink`] does, if some items can only be removed together with others, or not at all.
///
/// `remove` removes the given part of the list, or some items of it. It returns the shorter list if that still fails,
/// and `None` otherwise.
pub fn shrink_with<T>(
    mut items: Vec<T>,
    mut remove: impl FnMut(&[T], Range<usize>) -> Option<Vec<T>>,
) -> Vec<T> {
    let mut size = items.len().div_ceil(2);
    while size > 0 {
        let length_before = items.len();
        let mut start = 0;
        while start < items.len() {
            let end = items.len().min(start + size);
            match remove(&items, start..end) {
                Some(fewer) => items = fewer,
                None => start = end,
            }
        }

        // Removing one item can make another one unnecessary, so single items are tried until nothing changes.
        let is_minimal = size == 1 && items.len() == length_before;
        size = if is_minimal { 0 } else { (size / 2).max(1) };
    }
    items
}
