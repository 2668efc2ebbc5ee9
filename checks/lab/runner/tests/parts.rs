//! Small calculations: flags of restarted servers, percentiles, and the overlap of majorities.

use raftlab_runner::cluster::replace_flags;
use raftlab_runner::judge::configurations::Members;
use raftlab_runner::recording::Tally;
use raftlab_workload::operation::{Action, Operation, Outcome};

#[test]
fn a_new_flag_replaces_the_old_one_with_its_values() {
    let replaced = |old: &str, new: &str| {
        let words = |text: &str| {
            text.split_whitespace()
                .map(String::from)
                .collect::<Vec<_>>()
        };
        replace_flags(&words(old), &words(new)).join(" ")
    };
    assert_eq!(replaced("", "--read-mode lease"), "--read-mode lease");
    assert_eq!(
        replaced("--read-mode log --pre-vote=false", "--read-mode=lease"),
        "--pre-vote=false --read-mode=lease"
    );
    assert_eq!(
        replaced("--read-mode=log --snapshot-count 5", "--snapshot-count 9"),
        "--read-mode=log --snapshot-count 9"
    );
    assert_eq!(replaced("--read-mode log", ""), "--read-mode log");
}

#[test]
fn a_second_has_median_and_99th_percentile() {
    let mut tally = Tally::default();
    for latency_us in (1..=100).rev() {
        let times = (7, 7 + latency_us);
        tally.count(&Operation::new(
            1,
            "x".into(),
            Action::Get,
            times,
            Outcome::Read(None),
        ));
    }
    let second = tally.second(0);
    assert_eq!((second.done, second.p50_us, second.p99_us), (100, 51, 100));
    assert_eq!(Tally::default().second(0).p99_us, 0);
}

fn members(names: &[usize]) -> Members {
    Members::initial(names.iter().map(|name| format!("n{name}")))
}

/// Returns all majorities of these servers.
fn majorities(all: &[usize]) -> Vec<Vec<usize>> {
    let quorum = members(all).quorum();
    let mut subsets = vec![Vec::new()];
    for server in all {
        for mut subset in subsets.clone() {
            subset.push(*server);
            subsets.push(subset);
        }
    }
    subsets.retain(|subset| subset.len() >= quorum);
    subsets
}

/// Computes the overlap by trying all majorities.
fn min_overlap_by_search(first: &[usize], second: &[usize]) -> usize {
    let mut overlaps = Vec::new();
    for of_first in majorities(first) {
        for of_second in majorities(second) {
            let shared = of_first.iter().filter(|server| of_second.contains(server));
            overlaps.push(shared.count());
        }
    }
    overlaps.into_iter().min().unwrap_or(0)
}

#[test]
fn the_minimum_overlap_matches_a_brute_force_search() {
    let sets = [
        &[1][..],
        &[1, 2],
        &[1, 2, 3],
        &[2, 3, 4],
        &[1, 2, 3, 4],
        &[1, 2, 3, 4, 5],
        &[3, 4, 5],
        &[4, 5, 6],
        &[1, 2, 3, 4, 5, 6, 7],
    ];

    for first in sets {
        for second in sets {
            assert_eq!(
                members(first).min_overlap(&members(second)),
                min_overlap_by_search(first, second),
                "{first:?} {second:?}"
            );
        }
    }
}

#[test]
fn majorities_may_not_overlap_if_two_servers_change_at_once() {
    assert_eq!(members(&[1, 2, 3]).min_overlap(&members(&[1, 2, 3, 4])), 1);
    assert_eq!(
        members(&[1, 2, 3]).min_overlap(&members(&[1, 2, 3, 4, 5])),
        0,
        "two servers change at once"
    );
    assert_eq!(members(&[1, 2, 3, 4, 5]).tolerates(), 2);
}
