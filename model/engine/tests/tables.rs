//! Tests the tables of a search directly. They are private, so they are compiled into this program again.

#![allow(
    dead_code,
    unused_imports,
    reason = "only a part of each table is tested here"
)]

#[path = "../src/store/chunks.rs"]
mod chunks;
#[path = "../src/store/hash.rs"]
mod hash;
#[path = "../src/store/sync.rs"]
mod sync;
#[path = "../src/store/visited.rs"]
mod visited;

use chunks::{CHUNKS, locate};
use raftlab_common::random::mix;
use visited::Visited;

#[test]
fn slots_are_unique_and_fill_chunks_in_order() {
    let mut expected = (0, 0);
    for index in 0..5_000_000 {
        let (chunk, place, size) = locate(index);
        assert_eq!((chunk, place), expected);
        expected = if place + 1 == size {
            (chunk + 1, 0)
        } else {
            (chunk, place + 1)
        };
    }
    assert!(locate(u32::MAX).0 < CHUNKS);
}

/// Tests all fill levels, including words that were pushed past the end of the table.
#[test]
fn words_are_returned_in_order() {
    let mut full = 0;
    let mut over_the_end = 0;
    for seed in 0..2_000u64 {
        let visited = Visited::new(32);
        let mut words: Vec<u64> = (0..seed % 33)
            .map(|index| mix(seed << 8 | index).max(1))
            .collect();
        for &word in &words {
            visited.put(mix(word), word);
        }

        words.sort_unstable_by_key(|&word| mix(word));
        let in_order: Vec<u64> = visited.words_in_order(mix).collect();
        assert_eq!(in_order, words, "seed {seed}");

        full += usize::from(words.len() == 32);
        // These are in the first of four buckets, but belong to the last.
        over_the_end += visited
            .words()
            .take(8)
            .filter(|&word| mix(word) >= 3 << 62)
            .count();
    }

    assert!(
        full > 0 && over_the_end > 0,
        "{full} full, {over_the_end} over the end"
    );
}
