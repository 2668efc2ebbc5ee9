//! Golden files for messages.
//!
//! A test asserts on values, such as an exit code, and passes the message that comes with them to [`wording`].
//! `UPDATE_GOLDENFILES=1` writes the files instead of comparing them.

use std::cell::RefCell;
use std::fmt::Display;
use std::panic::Location;
use std::path::{MAIN_SEPARATOR, Path};
use std::{fs, io};

use crate::generated::compare_with_file;

thread_local! {
    /// Messages of the test in this thread so far, one per line.
    static MESSAGES: RefCell<String> = RefCell::default();
}

/// Compares a message with the next line of `tests/wording/TEST.txt`, beside the caller. Line breaks do not count, nor does what differs
/// between runs and systems: directories, and ports that the system chose.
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
    let mut folders = Path::new(Location::caller().file()).ancestors();
    let tests = folders.find(|folder| folder.ends_with("tests"));
    let path = repository().join(tests.expect("a caller in a folder `tests`"));
    let path = path.join(format!("wording/{test}.txt"));

    let message = portable(message.to_string());
    let words: Vec<_> = message.split_whitespace().map(masked).collect();
    let line = words.join(" ") + "\n";

    // The file must begin with all messages that this test has checked so far.
    MESSAGES.with_borrow_mut(|messages| {
        messages.push_str(&line);
        compare_with_file(&path, messages, Box::new(assert_starts_with));
    });
}

/// Asserts that the golden file begins with the lines of the `actual` file. The kind of slashes does not count.
fn assert_starts_with(golden: &Path, actual: &Path) {
    let read = |path| {
        let text = fs::read_to_string(path).unwrap_or_default();
        text.replace(MAIN_SEPARATOR, "/")
    };
    let golden = read(golden);

    let mut expected = golden.lines();
    for line in read(actual).lines() {
        assert_eq!(Some(line), expected.next());
    }
}

fn repository() -> &'static Path {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2);
    root.expect("the repository")
}

/// Returns the message as it would be on Linux, in directories without spaces.
fn portable(mut message: String) -> String {
    let temporary = std::env::temp_dir();
    for dir in [repository(), temporary.components().as_path()] {
        message = message.replace(&*dir.to_string_lossy(), "/dir");
    }

    // These are the numbers of macOS and Windows for an address that is in use.
    for number in [48, 10_048] {
        let error = io::Error::from_raw_os_error(number).to_string();
        message = message.replace(&error, "Address already in use (os error 98)");
    }
    message.replace(".exe", "")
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
