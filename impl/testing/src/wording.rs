//! Golden files for messages.
//!
//! A test asserts on values, such as an exit code, and passes the message that comes with them to [`wording`].
//! `UPDATE_GOLDENFILES=1` writes the files instead of comparing them.

use std::cell::RefCell;
use std::fmt::Display;
use std::fs;
use std::path::PathBuf;

thread_local! {
    /// Messages of the test in this thread so far, one per line.
    static MESSAGES: RefCell<String> = RefCell::default();
}

/// Compares a message with the next line of `tests/wording/TEST.txt`. Line breaks do not count, nor does what differs
/// between runs: directories, and ports that the system chose.
///
/// # Panics
///
/// If the message differs from that line.
#[track_caller]
pub fn wording(message: impl Display) {
    let test = std::thread::current()
        .name()
        .expect("the thread of a test")
        .replace("::", ".");
    // Cargo runs a test in the directory of its package.
    let path = PathBuf::from(format!("tests/wording/{test}.txt"));

    let message = message
        .to_string()
        .split_whitespace()
        .map(masked)
        .collect::<Vec<_>>()
        .join(" ");
    // macOS has another number for an address that is in use.
    let message = message.replace("(os error 48)", "(os error 98)");

    // Add the message to those that this test has checked so far. Their number says which line to compare it with.
    let messages = MESSAGES.with_borrow_mut(|messages| {
        messages.extend([&message, "\n"]);
        messages.clone()
    });
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::create_dir_all(path.with_file_name(""))
            .and_then(|()| fs::write(&path, &messages))
            .expect("a golden file");
    }

    let saved = fs::read_to_string(&path).unwrap_or_default();
    let expected = saved.lines().nth(messages.lines().count() - 1);
    assert_eq!(
        Some(&*message),
        expected,
        "UPDATE_GOLDENFILES=1 writes {} again",
        path.display()
    );
}

/// Replaces an absolute path in a word by `PATH`, and a port of five digits by `PORT`.
fn masked(word: &str) -> String {
    let inner = word
        .trim_start_matches(['`', '(', '"'])
        .trim_end_matches(['`', ')', '"', ':', ';', ',', '.']);
    if inner.starts_with('/') {
        return word.replace(inner, "PATH");
    }
    let ports = word
        .split("127.0.0.1:")
        .skip(1)
        .filter_map(|rest| rest.get(..5));
    ports
        .filter(|port| port.parse::<u16>().is_ok())
        .fold(word.to_string(), |word, port| word.replace(port, "PORT"))
}
