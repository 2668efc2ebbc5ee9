//! Runs a fuzz target on random inputs. The number of each case is the seed of its input.

use std::collections::BTreeMap;
use std::panic::{self, AssertUnwindSafe};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// Maximum length of an input in bytes.
const BYTES_MAX: usize = 600;

/// Number of times that each situation was reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reached(BTreeMap<&'static str, u64>);

/// Range of cases to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cases {
    /// Number of the first case.
    pub first: u64,
    /// Number of cases.
    pub count: u64,
}

impl Reached {
    /// Counts a situation.
    pub fn note(&mut self, what: &'static str) {
        *self.0.entry(what).or_default() += 1;
    }

    /// Returns how often a situation was reached.
    pub fn count(&self, what: &str) -> u64 {
        self.0.get(what).copied().unwrap_or(0)
    }
}

impl Cases {
    /// Returns `count` cases, starting with case 0. The variables `RAFTLAB_FUZZ_FIRST` and `RAFTLAB_FUZZ_CASES` set
    /// another first case and another count.
    ///
    /// # Panics
    ///
    /// Panics if one of these variables is not a number.
    pub fn from_environment(count: u64) -> Cases {
        let variable = |name: &str, default: u64| match std::env::var(name) {
            Ok(text) => text
                .parse()
                .unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")),
            Err(_) => default,
        };
        Cases {
            first: variable("RAFTLAB_FUZZ_FIRST", 0),
            count: variable("RAFTLAB_FUZZ_CASES", count),
        }
    }
}

/// Runs a target and prints how often each situation was reached. `expected` lists situations, with the minimum number
/// of times per 1,000 cases.
///
/// # Panics
///
/// Panics if the target panics, after printing the number of the case. Also panics if an expected situation is too
/// rare, which is only checked from 1,000 cases on.
pub fn run(
    name: &str,
    cases: Cases,
    expected: &[(&str, u64)],
    target: impl Fn(&[u8], &mut Reached),
) {
    let mut reached = Reached::default();
    let mut bytes = Vec::new();
    for number in cases.first..cases.first.saturating_add(cases.count) {
        fill(&mut bytes, number);

        // Catch a panic only to print how to repeat the case, and then let the panic continue.
        let case = AssertUnwindSafe(|| target(&bytes, &mut reached));
        if let Err(panic) = panic::catch_unwind(case) {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message
                .or_else(|| panic.downcast_ref::<&str>().copied())
                .unwrap_or("a panic");
            eprintln!("{name}: case {number} failed: {message}");
            eprintln!("to repeat it, set RAFTLAB_FUZZ_FIRST={number} RAFTLAB_FUZZ_CASES=1");
            panic::resume_unwind(panic);
        }
    }

    println!("{name}: {} cases", cases.count);
    for (what, count) in &reached.0 {
        println!("  {count:>12} {what}");
    }

    // With fewer than 1,000 cases, a situation can be too rare by chance, so the minimums are not checked.
    for (what, of_thousand) in expected.iter().filter(|_| cases.count >= 1000) {
        let count = reached.count(what);
        let is_enough = count * 1000 >= cases.count * of_thousand;
        assert!(
            is_enough,
            "{name}: only {count} of {} cases reached `{what}`",
            cases.count
        );
    }
}

/// Generates the input of a case.
fn fill(bytes: &mut Vec<u8>, number: u64) {
    let mut rng = ChaCha8Rng::seed_from_u64(number);
    let length = usize::try_from(rng.next_u32()).unwrap_or(0) % BYTES_MAX;
    bytes.resize(length, 0);
    rng.fill_bytes(bytes);
}
