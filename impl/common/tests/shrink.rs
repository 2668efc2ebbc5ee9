//! Delta debugging.

use raftlab_common::shrink::shrink;

#[test]
fn only_needed_items_remain_in_order() {
    let needed = [3, 57, 58];
    let fails = |items: &[i32]| needed.iter().all(|item| items.contains(item));
    assert_eq!(shrink((0..100).collect(), fails), needed);
}

#[test]
fn items_that_become_unnecessary_are_removed_too() {
    // 2 needs 1, so 1 can only be removed after 2.
    let fails = |items: &[i32]| items.contains(&5) && (items.contains(&1) || !items.contains(&2));
    assert_eq!(shrink(vec![1, 2, 5], fails), [5]);
}

#[test]
fn a_list_that_fails_without_items_becomes_empty() {
    assert!(shrink(vec![1, 2, 3], |_| true).is_empty());
    assert!(shrink(Vec::<i32>::new(), |_| true).is_empty());
}

#[test]
fn the_effort_can_be_limited() {
    let mut calls = 0;
    let fails = |items: &[i32]| {
        calls += 1;
        calls <= 10 && items.contains(&7)
    };
    let left = shrink((0..1000).collect(), fails);
    assert!(left.contains(&7) && left.len() < 1000);
}
