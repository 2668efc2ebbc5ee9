//! Output for people.

use std::path::Path;

use raftlab_terminal::console::{fit, text_width, wrap_list};
use raftlab_terminal::rundir::{follow_latest, timestamp};

#[test]
fn columns_of_long_lines_are_wrapped() {
    let line = format!(
        "VERDICT \u{1b}[32mVERIFIED\u{1b}[0m  {}   exit 0\n",
        ["four"; 60].join(" ")
    );
    let fitted = fit(&line);
    assert!(
        fitted
            .lines()
            .skip(1)
            .all(|line| line.chars().count() <= text_width()),
        "{fitted}"
    );
    assert!(
        fitted.ends_with(" four\n                  exit 0\n"),
        "{fitted}"
    );
    assert_eq!(fit(&fitted), fitted, "a line that fits stays the same");
}

#[test]
fn lists_are_wrapped_between_items() {
    let items = ["four"; 40].join(" · ");
    let wrapped = wrap_list(&items, 10);
    assert!(
        wrapped.lines().count() > 1
            && wrapped
                .lines()
                .all(|line| line.chars().count() <= text_width())
    );
    assert_eq!(
        wrapped.split_whitespace().collect::<Vec<_>>().join(" "),
        items
    );
}

#[test]
fn timestamps_know_leap_years() {
    assert_eq!(timestamp(0), "19700101T000000Z");
    assert_eq!(timestamp(951_868_799), "20000229T235959Z");
    assert_eq!(timestamp(1_798_761_599), "20261231T235959Z");
    assert_eq!(timestamp(4_107_542_400), "21000301T000000Z");
}

#[test]
fn a_path_leads_through_a_file_that_names_the_latest_run() {
    let runs = Path::new(env!("CARGO_TARGET_TMPDIR")).join("without links/runs");
    std::fs::create_dir_all(&runs).unwrap();
    std::fs::write(runs.join("latest"), "The latest run is second\n").unwrap();

    assert_eq!(follow_latest(runs.join("latest/")), runs.join("second"));
    assert_eq!(follow_latest(runs.join("latest/a")), runs.join("second/a"));
    assert_eq!(follow_latest(runs.join("first")), runs.join("first"));
}

#[test]
fn a_path_with_spaces_stays_in_one_piece() {
    let path = std::env::temp_dir().join(["long name"; 30].join(" "));
    let line = format!("report  {}", path.display());
    assert_eq!(fit(&line), line);
}
