//! Numbers, sizes and durations, formatted for people.

use std::time::Duration;

/// Formats a number as `7,129,040`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        let remaining = digits.len() - index;
        if index > 0 && remaining.is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with its noun: `1 file`, or `2 files`.
pub fn counted(count: impl std::fmt::Display, noun: &str) -> String {
    let ending = if count.to_string() == "1" { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// Formats a size in bytes as `412 MiB`.
pub fn size(bytes: u64) -> String {
    if bytes >= 10 << 30 {
        format!("{} GiB", bytes >> 30)
    } else if bytes >= 1 << 20 {
        format!("{} MiB", bytes >> 20)
    } else {
        format!("{} KiB", bytes >> 10)
    }
}

/// Formats a duration given in microseconds: `850 µs`, `2.5 ms`, `120 ms`, `1.50 s`, `3 min 5 s`.
pub fn duration(us: u64) -> String {
    match us {
        0..1_000 => format!("{us} µs"),
        1_000..10_000 => format!("{:.1} ms", float(us) / 1e3),
        10_000..1_000_000 => format!("{:.0} ms", float(us) / 1e3),
        1_000_000..120_000_000 => seconds(us),
        _ => format!("{} min {} s", us / 60_000_000, us / 1_000_000 % 60),
    }
}

/// Formats a latency given in microseconds as `0.85 ms`. Latencies have one unit, so that they are easy to compare.
pub fn latency(us: f64) -> String {
    format!("{:.2} ms", us / 1e3)
}

/// Formats a time in microseconds as seconds with two decimals: `3.20 s`. Use it for points in time.
pub fn seconds(us: u64) -> String {
    format!("{:.2} s", Duration::from_micros(us).as_secs_f64())
}

/// Converts a count to a floating-point number, for ratios and plots.
#[expect(clippy::cast_precision_loss, reason = "counts stay far below 2^53")]
pub fn float(count: u64) -> f64 {
    count as f64
}

/// Joins items as in a sentence: `a, b and c`.
pub fn enumerated(items: impl IntoIterator<Item = impl ToString>) -> String {
    joined(items, " and ")
}

/// Joins items with commas, but puts other words `before_last`, such as `" or "`.
pub fn joined(items: impl IntoIterator<Item = impl ToString>, before_last: &str) -> String {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    match items.split_last() {
        Some((last, others @ [_, ..])) => [&others.join(", "), before_last, last].concat(),
        _ => items.concat(),
    }
}
