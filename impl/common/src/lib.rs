//! Code that all programs share. They parse and [format](mod@format) durations and numbers in the same way.
//! They also share the defences against [`untrusted`] input, suggestions for mistyped names ([`suggest`]), commands
//! for a [`shell`], and the two ways in which a program ends, each with its exit code: a [`Verdict`] or a [`Failure`].
//! What differs between operating systems is in [`os`], [`text`] reads text files, [`random`] draws repeatable numbers,
//! [`faults`] draws faults that last, [`panics`] catches those of the code under test, [`nested`] takes `Debug` text apart,
//! [`sort`] sorts short lists, and [`shrink`] shortens a failing test case.

mod failure;
pub mod faults;
pub mod format;
pub mod nested;
pub mod os;
pub mod panics;
pub mod random;
pub mod shell;
pub mod shrink;
pub mod sort;
pub mod suggest;
pub mod text;
pub mod untrusted;
mod verdict;

use std::time::Duration;

use bytesize::ByteSize;

pub use self::failure::{Failure, exit};
pub use self::verdict::Verdict;

/// Longest duration allowed in a flag, a scenario or a fault. It is longer than any run, and cannot overflow a clock.
pub const DURATION_MAX: Duration = Duration::from_hours(24);

/// Parses a duration such as `100ms`, `1.5s`, `250us`, `2m` or `1h`.
///
/// # Errors
///
/// Returns an error if the text has another form, or if the duration is longer than [`DURATION_MAX`].
pub fn duration(text: &str) -> Result<Duration, String> {
    match Duration::try_from_secs_f64(seconds(text)?) {
        Ok(time) if time <= DURATION_MAX => Ok(time),
        _ => Err(format!(
            "{text} is out of range: a duration is 0 to {} minutes",
            DURATION_MAX.as_secs() / 60
        )),
    }
}

/// Parses a [`duration`] of any length, or a plain number of seconds.
///
/// # Errors
///
/// Returns an error if the text has another form, or if the duration is negative.
pub fn duration_or_seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().or_else(|_| seconds(text))?;
    Duration::try_from_secs_f64(seconds)
        .map_err(|_| format!("{text} is out of range for a duration"))
}

/// Converts a number with a unit to seconds. `humantime` would refuse the `.5s` of a stored scenario, and take `10M` for
/// ten months.
fn seconds(text: &str) -> Result<f64, String> {
    const FORM: &str = "write a duration as 100ms, 1.5s or 2m";

    let unit_start = text.find(char::is_alphabetic).unwrap_or(text.len());
    let (number, unit) = text.split_at(unit_start);
    let unit_seconds = match unit {
        "us" | "µs" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        _ => return Err(FORM.into()),
    };

    let number: f64 = number.trim().parse().map_err(|_| FORM)?;
    Ok(number * unit_seconds)
}

/// Parses a size such as `512MiB`, `16KB` or `1500`, and returns it in bytes. `KB` is 1,000 bytes, and `KiB` is 1,024.
///
/// # Errors
///
/// Returns an error if the text has another form, if it counts fractions of a byte, or if the size does not fit 64 bits.
pub fn size(text: &str) -> Result<u64, String> {
    match text.parse() {
        Ok(ByteSize(u64::MAX)) => Err(format!("`{text}` is too large")),
        Ok(_) if counts_fractions_of_a_byte(text) => Err(format!(
            "`{text}` has a fraction of a byte: write whole bytes, or a size such as 1.5GiB"
        )),
        Ok(ByteSize(bytes)) => Ok(bytes),
        Err(_) => Err(format!("`{text}` is not a size such as 512MiB or 8GiB")),
    }
}

/// Returns whether the last decimal of a size stands for less than a byte, as in `1.5` or `0.0015KB`, but not in `1.1GiB`.
fn counts_fractions_of_a_byte(size: &str) -> bool {
    let Some((_, after_point)) = size.split_once('.') else {
        return false;
    };
    let unit = after_point.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let digits = &after_point[..after_point.len() - unit.len()];
    let Some(position) = digits.rfind(|digit| digit != '0') else {
        return false;
    };

    let last_decimal = format!("0.{}1{unit}", "0".repeat(position));
    last_decimal.parse() == Ok(ByteSize(0))
}

/// Parses the value of a switch: `on` or `true`, and `off` or `false`.
///
/// # Errors
///
/// Returns an error if the text is none of these.
pub fn switch(text: &str) -> Result<bool, String> {
    match text {
        "on" | "true" => Ok(true),
        "off" | "false" => Ok(false),
        _ => Err("it must be on, off, true or false".into()),
    }
}

/// Returns a duration in microseconds.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
