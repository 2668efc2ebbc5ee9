//! Parsing and formatting of durations and numbers.

mod shrink;

use std::time::Duration;

use raftlab_common::format::{self, grouped, size};
use raftlab_common::{DURATION_MAX, duration, duration_or_seconds};

#[test]
fn durations_are_parsed_with_their_units() {
    assert_eq!(duration("100ms"), Ok(Duration::from_millis(100)));
    assert_eq!(duration("1.5s"), Ok(Duration::from_millis(1500)));
    assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
    assert!(duration("5").is_err() && duration("-1s").is_err() && duration("s").is_err());
    assert_eq!(
        [duration("1440m"), duration("24h")],
        [Ok(DURATION_MAX), Ok(DURATION_MAX)]
    );
    let refused = "1441m is out of range: a duration is 0 to 1440 minutes";
    assert_eq!(duration("1441m"), Err(refused.to_string()));
}

#[test]
fn a_plain_number_can_mean_seconds() {
    let parsed = ["90", "0.5", "1.5s", "48h"]
        .map(|text| duration_or_seconds(text).map(|time| time.as_millis()));
    assert_eq!(parsed, [Ok(90_000), Ok(500), Ok(1_500), Ok(172_800_000)]);
}

#[test]
fn durations_have_a_fitting_unit() {
    let formatted = [850, 2_500, 119_600, 1_500_000, 185_000_000].map(format::duration);
    assert_eq!(
        formatted,
        ["850 µs", "2.5 ms", "120 ms", "1.50 s", "3 min 5 s"]
    );
}

#[test]
fn numbers_have_commas() {
    assert_eq!(
        [0, 999, 1_000, 7_129_040].map(grouped),
        ["0", "999", "1,000", "7,129,040"]
    );
}

#[test]
fn sizes_have_suitable_units() {
    assert_eq!(
        [700 << 10, 412 << 20, 9 << 30, 12 << 30].map(size),
        ["700 KiB", "412 MiB", "9216 MiB", "12 GiB"]
    );
}

#[test]
fn a_slip_in_a_short_name_is_recognized() {
    for typed in ["rnu", "rn"] {
        assert_eq!(
            raftlab_common::suggest::similar(typed, ["random", "run", "report"])[0],
            "run"
        );
    }
}

#[test]
fn sizes_are_parsed_with_their_units() {
    let parsed = [
        "1500", "7B", "16KB", "16KiB", "2MB", "512MiB", "1GB", "8GiB",
    ]
    .map(raftlab_common::size);
    assert_eq!(
        parsed,
        [
            1500,
            7,
            16_000,
            16 << 10,
            2_000_000,
            512 << 20,
            1_000_000_000,
            8 << 30
        ]
        .map(Ok)
    );
    for invalid in ["", "MiB", "-1", "1XB", "1µ", "99999999999GiB"] {
        assert!(raftlab_common::size(invalid).is_err(), "{invalid}");
    }
}

#[test]
fn a_size_has_no_fraction_of_a_byte() {
    for invalid in ["1.5", "0.5B", "1.5 B", "0.0015KB"] {
        assert!(raftlab_common::size(invalid).is_err(), "{invalid}");
    }
    let parsed = ["2.0", "0.001KB", "1.5KiB", "1.1GB"].map(raftlab_common::size);
    assert_eq!(parsed, [2, 1, 1536, 1_100_000_000].map(Ok));
}
