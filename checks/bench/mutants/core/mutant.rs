//! Chooses at run time which mutant is active. This file exists only in the mutated copy of the core.

use std::cell::Cell;
use std::env;
use std::fs::OpenOptions;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

struct Choice {
    /// Number of the active mutant, or 0 for the original core.
    active: usize,
    /// File that lists the mutants whose code would give another result in this run. `None` if they are not recorded.
    differing: Option<String>,
}

static CHOICE: LazyLock<Choice> = LazyLock::new(|| Choice {
    active: env::var("MUTANT").map_or(0, |number| number.parse().expect("MUTANT is a number")),
    differing: env::var("MUTANTS_DIFFERING").ok(),
});

static IS_KNOWN: [AtomicBool; 4096] = [const { AtomicBool::new(false) }; 4096];

thread_local! {
    /// True while a mutant is compared with the original. Mutants in the code that this calls are not compared: the
    /// correct core may never run that code.
    static IS_COMPARING: Cell<bool> = const { Cell::new(false) };
}

/// Returns whether this mutant is active. `differs` returns whether it would make a difference here.
pub fn is(number: usize, differs: impl Fn() -> bool) -> bool {
    let choice = &*CHOICE;
    if let Some(path) = &choice.differing
        && !IS_KNOWN[number].load(Ordering::Relaxed)
        && !IS_COMPARING.replace(true)
    {
        // A mutant that panics makes a difference.
        let differs = catch_unwind(AssertUnwindSafe(differs)).unwrap_or(true);
        IS_COMPARING.set(false);
        if differs && !IS_KNOWN[number].swap(true, Ordering::Relaxed) {
            let file = OpenOptions::new().append(true).open(path);
            let written = file.and_then(|mut file| file.write_all(format!("{number}\n").as_bytes()));
            written.expect("the file of MUTANTS_DIFFERING can be written");
        }
    }
    choice.active == number
}
