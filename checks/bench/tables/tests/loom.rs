//! Tests the concurrent tables with loom: under every interleaving of two threads, and with every value that the
//! memory model allows a load to return.
//!
//! The tables are compiled into this program again, with loom's atomics and locks instead of the standard library's.

#[allow(dead_code)]
#[path = "../../../../model/engine/src/store/chunks.rs"]
mod chunks;
#[allow(dead_code)]
#[path = "../../../../model/engine/src/store/hash.rs"]
mod hash;
#[allow(dead_code)]
#[path = "../../../../model/engine/src/store/interner.rs"]
mod interner;
#[allow(dead_code)]
#[path = "../../../../model/engine/src/store/visited.rs"]
mod visited;

/// Replaces the `sync` module of the crate.
mod sync {
    pub(crate) use loom::sync::Mutex;
    pub(crate) use loom::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};

    /// Loom has no `OnceLock`. In this one, a thread sees the item if and only if it sees the flag that is set
    /// afterwards.
    #[derive(Debug)]
    pub(crate) struct OnceLock<T> {
        item: std::sync::OnceLock<T>,
        is_set: loom::sync::atomic::AtomicBool,
        initializing: Mutex<()>,
    }

    impl<T> Default for OnceLock<T> {
        fn default() -> Self {
            OnceLock::new()
        }
    }

    impl<T> OnceLock<T> {
        pub(crate) fn new() -> OnceLock<T> {
            let is_set = loom::sync::atomic::AtomicBool::new(false);
            OnceLock {
                item: std::sync::OnceLock::new(),
                is_set,
                initializing: Mutex::new(()),
            }
        }

        pub(crate) fn get(&self) -> Option<&T> {
            if self.is_set.load(Ordering::Acquire) {
                self.item.get()
            } else {
                None
            }
        }

        pub(crate) fn set(&self, item: T) -> Result<(), T> {
            self.item.set(item)?;
            self.is_set.store(true, Ordering::Release);
            Ok(())
        }

        pub(crate) fn get_or_init(&self, make: impl FnOnce() -> T) -> &T {
            if self.get().is_none() {
                let _initializing = self.initializing.lock().expect("not poisoned");
                if self.get().is_none() {
                    let _ = self.set(make());
                }
            }
            self.get().expect("set")
        }

        pub(crate) fn take(&mut self) -> Option<T> {
            self.is_set.store(false, Ordering::Release);
            self.item.take()
        }
    }
}

use std::sync::Arc;

use interner::Interner;
use loom::thread;
use sync::{AtomicU32, Ordering};
use visited::Visited;

fn put(visited: &Visited, word: u64) -> bool {
    visited
        .insert(word, word, || (), |stored| stored == word)
        .is_none()
}

/// Inserts words from two threads. Returns how many of them were new, and the contents of the table.
fn filled(a: &'static [u64], b: &'static [u64], places: usize) -> (usize, Vec<u64>) {
    let visited = Arc::new(Visited::new(places));
    let other = Arc::clone(&visited);
    let thread = thread::spawn(move || b.iter().filter(|&&word| put(&other, word)).count());
    let first = a.iter().filter(|&&word| put(&visited, word)).count();
    let first = first + thread.join().expect("a thread");
    let mut words: Vec<_> = visited.words().collect();
    words.sort_unstable();
    (first, words)
}

#[test]
fn same_word_is_inserted_once() {
    loom::model(|| assert_eq!(filled(&[7], &[7], 8), (1, vec![7])));
}

#[test]
fn different_words_are_all_stored() {
    loom::model(|| assert_eq!(filled(&[7, 8], &[9, 8], 8), (3, vec![7, 8, 9])));
}

#[test]
fn words_that_overflow_a_bucket_are_all_stored() {
    // The first bucket has one free slot for three words.
    loom::model(|| {
        let visited = Arc::new(Visited::new(16));
        for word in 1..8 {
            assert!(put(&visited, word));
        }

        let other = Arc::clone(&visited);
        let thread = thread::spawn(move || {
            [20, 21]
                .into_iter()
                .filter(|&word| put(&other, word))
                .count()
        });
        let first = [21, 22]
            .into_iter()
            .filter(|&word| put(&visited, word))
            .count();

        assert_eq!(first + thread.join().expect("a thread"), 3);
        let mut words: Vec<_> = visited.words().collect();
        words.sort_unstable();
        assert_eq!(words, [1, 2, 3, 4, 5, 6, 7, 20, 21, 22]);
    });
}

#[test]
fn finding_a_word_makes_earlier_writes_visible() {
    loom::model(|| {
        let shared = Arc::new((Visited::new(8), AtomicU32::new(0)));
        let other = Arc::clone(&shared);
        let thread = thread::spawn(move || {
            other.0.insert(
                7,
                7,
                || other.1.store(5, Ordering::Relaxed),
                |stored| stored == 7,
            );
        });
        // As in exact mode: after finding a word, a thread reads the state that it refers to.
        let found = shared.0.insert(
            7,
            7,
            || (),
            |stored| {
                assert_eq!(shared.1.load(Ordering::Relaxed), 5);
                stored == 7
            },
        );
        assert!(found.is_none_or(|word| word == 7));
        thread.join().expect("a thread");
    });
}

fn key(content: u32) -> u128 {
    u128::from(content) << 64 | u128::from(content)
}

#[test]
fn same_content_is_created_once() {
    loom::model(|| {
        let interner = Arc::new(Interner::<u32>::new());
        let other = Arc::clone(&interner);
        let thread = thread::spawn(move || other.intern(key(3), || 3));
        let (number, is_new) = interner.intern(key(3), || 3);
        // A returned number can be looked up immediately.
        assert_eq!(*interner.get(number), 3);
        let (other_number, is_new_to_other) = thread.join().expect("a thread");
        assert_eq!(number, other_number);
        assert!(is_new != is_new_to_other);
        assert_eq!(interner.len(), 1);
    });
}

#[test]
fn different_contents_have_different_numbers() {
    loom::model(|| {
        let interner = Arc::new(Interner::<u32>::new());
        let other = Arc::clone(&interner);
        let thread = thread::spawn(move || {
            let (number, _) = other.intern(key(4), || 4);
            assert_eq!(*other.get(number), 4);
            number
        });
        let (number, _) = interner.intern(key(3), || 3);
        assert_eq!(*interner.get(number), 3);
        assert_ne!(number, thread.join().expect("a thread"));
        assert_eq!(interner.len(), 2);
    });
}

#[test]
fn contents_of_other_threads_are_complete() {
    loom::model(|| {
        let shared = Arc::new((Interner::<u32>::new(), AtomicU32::new(u32::MAX)));
        let other = Arc::clone(&shared);
        let thread = thread::spawn(move || {
            let (number, _) = other.0.intern(key(3), || 3);
            // Numbers are passed on like this in cells, steps and states.
            other.1.store(number, Ordering::Release);
        });
        let number = shared.1.load(Ordering::Acquire);
        if number != u32::MAX {
            assert_eq!(*shared.0.get(number), 3);
        }
        thread.join().expect("a thread");
    });
}
