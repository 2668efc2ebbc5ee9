//! Three servers with small logs, by plain enumeration. It shares no code with the formula, and sends entries one by
//! one as Figure 2 describes.

use std::collections::{BTreeSet, HashSet};

use raftlab_logs::{Inquiry, Log, Occurrence, Picture};

type Logs = [Log; 3];

fn voters(logs: &Logs, candidate: usize) -> Vec<usize> {
    let end = |server: usize| (logs[server].last(), logs[server].len());
    (0..3)
        .filter(|voter| end(*voter) <= end(candidate))
        .collect()
}

/// Returns the logs that a follower has after each number of messages.
fn followed(mut own: Log, leader: &Log) -> Vec<Log> {
    let mut logs = vec![own.clone()];
    for (position, term) in leader.iter().enumerate() {
        if own.get(position) != Some(term) {
            own.truncate(position);
            own.push(*term);
            logs.push(own.clone());
        }
    }
    logs
}

/// Adds all states that one more term can lead to. The logs of a state are sorted.
fn advance(states: &mut HashSet<Logs>, term: u64, appended_max: usize, length_max: usize) {
    for logs in states.clone() {
        for leader in (0..3).filter(|server| voters(&logs, *server).len() >= 2) {
            for appended in 0..=appended_max.min(length_max - logs[leader].len()) {
                let log = [logs[leader].clone(), vec![term; appended]].concat();
                for first in followed(logs[(leader + 1) % 3].clone(), &log) {
                    for second in followed(logs[(leader + 2) % 3].clone(), &log) {
                        let mut next = [log.clone(), first.clone(), second];
                        next.sort();
                        states.insert(next);
                    }
                }
            }
        }
    }
}

/// Returns the index and term of each entry.
fn entries(logs: &[Log]) -> BTreeSet<(usize, u64)> {
    logs.iter()
        .flat_map(|log| (1..).zip(log.iter().copied()))
        .collect()
}

fn compare(logs: &Logs, is_reachable: bool) {
    let picture = Picture {
        logs: logs.iter().cloned().map(Some).collect(),
        ..Picture::default()
    };
    let mut inquiry = Inquiry::new(&picture, u64::MAX);
    match inquiry.occurrence() {
        Occurrence::Possible(_) if is_reachable => {}
        Occurrence::Impossible(_) if !is_reachable => return,
        other => panic!("{logs:?}: {other:?}"),
    }

    for server in 0..3 {
        assert_eq!(
            picture.ballot(server).unwrap().granted,
            voters(logs, server)
        );
    }

    let mut futures = HashSet::from([logs.clone()]);
    for term in 10..13 {
        advance(&mut futures, term, 1, usize::MAX);
    }
    let safe = futures
        .iter()
        .fold(entries(logs), |kept, future| &kept & &entries(future));

    let outlook = inquiry.outlook().unwrap();
    let lost = outlook.losses.iter().flat_map(|loss| &loss.entries);
    let lost: BTreeSet<_> = lost.map(|entry| (entry.index, entry.term)).collect();
    assert_eq!(entries(&[outlook.safe]), safe, "{logs:?}");
    assert_eq!(lost, &entries(logs) - &safe, "{logs:?}");
}

#[test]
#[ignore = "slow"]
fn all_three_answers_agree_with_an_enumeration() {
    const TERMS: u64 = 4;
    const LENGTH: usize = 3;

    // Histories may use more terms and longer logs than the questions.
    let mut reachable = HashSet::from([Logs::default()]);
    for term in 1..=TERMS + 3 {
        advance(&mut reachable, term, LENGTH + 1, LENGTH + 1);
    }

    let mut logs = BTreeSet::from([Log::new()]);
    for _ in 0..LENGTH {
        for log in logs.clone() {
            logs.extend((1..=TERMS).map(|term| [&log[..], &[term]].concat()));
        }
    }

    for first in &logs {
        for second in logs.range(first.clone()..) {
            for third in logs.range(second.clone()..) {
                let state = [first, second, third].map(Log::clone);
                compare(&state, reachable.contains(&state));
            }
        }
    }
}
