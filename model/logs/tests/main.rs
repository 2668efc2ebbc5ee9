//! The answers, compared with published ones, with an enumeration, and with the real core.

mod enumeration;

use std::collections::BTreeSet;

use raftlab_actors::{RaftModel, Setup};
use raftlab_common::random::Rng;
use raftlab_logs::{Inquiry, Log, Obstacle, Occurrence, Outlook, Picture, Refusals, Round, replay};
use raftlab_suites::walk::walk;
use raftlab_testing::Share;
use raftlab_traces::trace::Trace;

const CONFLICTS: u64 = 100_000;

const FIGURE_7: &str = "1114455666 111445566 1114 11144556666 111445566677 1114444 11122233333";

/// Parses logs with one digit for each entry.
fn picture(logs: &str) -> Picture {
    let with_commas = |log: &str| log.chars().map(String::from).collect::<Vec<_>>().join(",");
    let logs: Vec<_> = logs.split(' ').map(with_commas).collect();
    Picture::parse(&logs, &[], None).unwrap()
}

fn occurrence(picture: &Picture) -> Occurrence {
    Inquiry::new(picture, CONFLICTS).occurrence()
}

/// Returns the answer that these servers must have refused their vote in a term, or others in their place.
fn refused(term: u64, servers: &[usize], are_certain: bool) -> Occurrence {
    let refusals = Refusals {
        servers: servers.to_vec(),
        are_certain,
    };
    Occurrence::Impossible(Obstacle::NoMajority(term, refusals))
}

/// Returns the numbers of the servers that can win, from 1.
fn winners(picture: &Picture) -> Vec<usize> {
    let can_win = |number: &usize| {
        picture
            .ballot(number - 1)
            .is_some_and(|ballot| ballot.granted.len() >= picture.majority())
    };
    (1..=picture.logs.len()).filter(can_win).collect()
}

/// Returns the logs at the end of a history's trace, if one is offered. The trace is replayed from its text.
fn replayed(picture: &Picture, history: &[Round]) -> Option<Vec<Log>> {
    if raftlab_logs::why_no_replay(history).is_some() {
        return None;
    }
    let (bounds, execution) = replay(picture.logs.len(), history).unwrap();
    let text = Trace::of_logs("title", &bounds, &execution).to_string();
    Some(Trace::parse(&text).unwrap().replay().unwrap().logs())
}

/// Answers all questions, and checks that each trace shows what it claims. Returns `None` without a history.
fn checked_outlook(picture: &Picture) -> Option<Outlook> {
    let assert_shown = |logs: &[Log]| {
        for (wanted, log) in picture.logs.iter().zip(logs) {
            assert_eq!(wanted.as_ref().unwrap_or(log), log, "{picture:?}");
        }
    };

    let mut inquiry = Inquiry::new(picture, CONFLICTS);
    if let Occurrence::Possible(history) = inquiry.occurrence() {
        assert_shown(&replayed(picture, &history).unwrap_or_default());
    }

    let outlook = inquiry.outlook()?;
    for loss in &outlook.losses {
        assert_shown(&loss.past.last().unwrap().logs);
        for log in replayed(picture, &[&loss.past[..], &loss.future].concat()).unwrap_or_default() {
            assert!(
                !loss.entries.iter().any(|entry| entry.is_in(&log)),
                "{picture:?}"
            );
        }
    }
    Some(outlook)
}

#[test]
fn the_quiz_of_the_dissertation_gets_its_answers() {
    assert!(matches!(
        occurrence(&picture("11322 ? ?")),
        Occurrence::Impossible(Obstacle::FallingTerm(..))
    ));
    assert_eq!(
        occurrence(&picture("11_2 ? ?")),
        Occurrence::Impossible(Obstacle::Hole(0, 3))
    );
    assert!(checked_outlook(&picture("112223 ? ?")).is_some());
    assert!(checked_outlook(&picture("11335 ? ?")).is_some());

    let second = Picture {
        leader: Some((0, 4)),
        ..picture("1122224 1113 11222 1 112222")
    };
    assert_eq!(checked_outlook(&second).unwrap().safe, [1, 1]);
    assert_eq!(winners(&second), [1, 2, 5]);
}

#[test]
fn the_cases_of_the_paper_and_of_lectures_get_their_answers() {
    // UIUC CS425, spring 2023, homework 3.
    assert_eq!(
        occurrence(&picture("111 11222 113")),
        refused(3, &[0, 1], false)
    );
    assert!(checked_outlook(&picture("111 1222 1113")).is_some());

    // The lecture notes of MIT 6.5840, Figure 7 without its leader, and Figure 8 (c) and (e).
    let figure_7 = Picture {
        down: vec![0],
        ..picture(FIGURE_7)
    };
    for (picture, can_win, safe_entries) in [
        (picture("567 58 58"), vec![2, 3], 2),
        (figure_7, vec![2, 4, 5], 9),
        (picture("124 12 12 1 13"), vec![1, 2, 3, 5], 1),
        (picture("124 124 124 1 13"), vec![1, 2, 3], 3),
    ] {
        assert_eq!(winners(&picture), can_win);
        assert_eq!(checked_outlook(&picture).unwrap().safe.len(), safe_entries);
    }
}

#[test]
fn a_history_may_need_leaders_and_entries_that_have_left_no_trace() {
    for (logs, can_replay) in [("1 1 2", false), ("114 11122 1112 1144666 1112233", true)] {
        let picture = picture(logs);
        let Occurrence::Possible(history) = occurrence(&picture) else {
            panic!("{logs}");
        };
        assert_eq!(replayed(&picture, &history).is_some(), can_replay, "{logs}");
    }

    let without_later_terms = Picture {
        leader: Some((2, 2)),
        ..picture("1 1 2")
    };
    assert_eq!(occurrence(&without_later_terms), refused(2, &[0, 1], true));
}

#[test]
fn an_entry_that_every_possible_winner_has_can_be_lost() {
    let outlook = checked_outlook(&picture("- 2244 2335 2366 2366")).unwrap();
    assert_eq!(outlook.safe, [2]);
    assert!(outlook.not_lost.is_empty() && outlook.undecided.is_empty());
}

#[test]
fn an_unknown_log_can_be_newer_than_the_known_ones() {
    let outlook = checked_outlook(&picture("1 1 ?")).unwrap();
    assert_eq!((outlook.losses.len(), outlook.not_lost.len()), (1, 0));
}

#[test]
fn an_unknown_log_hides_no_loss_that_a_known_one_has() {
    let is_lost = |outlook: &Outlook, entry: &raftlab_logs::Entry| {
        outlook
            .losses
            .iter()
            .any(|loss| loss.entries.contains(entry))
    };
    let mut random = Rng::for_walk(2, 0);
    let mut compared = 0;
    while compared < 60 {
        let known = random_picture(&mut random);
        let Some(outlook) =
            checked_outlook(&known).filter(|_| known.leader.is_none() && known.logs.len() <= 5)
        else {
            continue;
        };
        let mut hidden = known.clone();
        hidden.logs[0] = None;
        let hidden_outlook = checked_outlook(&hidden).unwrap();

        for entry in outlook.losses.iter().flat_map(|loss| &loss.entries) {
            let is_shown = hidden.logs.iter().flatten().any(|log| entry.is_in(log));
            assert!(
                !is_shown || is_lost(&hidden_outlook, entry),
                "{known:?} {entry:?}"
            );
        }
        compared += 1;
    }
}

#[test]
fn the_refusals_are_enough_to_block_the_election() {
    let mut random = Rng::for_walk(3, 0);
    let mut blocked = 0;
    while blocked < 50 {
        let picture = random_picture(&mut random);
        if let Occurrence::Impossible(Obstacle::NoMajority(_, refusals)) = occurrence(&picture) {
            let voters = picture.logs.len() - refusals.servers.len();
            assert!(voters < picture.majority(), "{picture:?} {refusals:?}");
            blocked += 1;
        }
    }
}

#[test]
fn without_time_the_answer_is_undecided() {
    assert_eq!(
        Inquiry::new(&picture(FIGURE_7), 0).occurrence(),
        Occurrence::Undecided
    );
}

/// Returns logs that leaders could leave if they needed no votes. Many are possible, and none is plainly impossible.
fn random_picture(random: &mut Rng) -> Picture {
    let servers = random.one_of(&[1, 2, 3, 3, 4, 5, 5, 7]);
    let mut logs = vec![Log::new(); servers];
    let mut leader = None;
    for term in 1..=random.one_of(&[2, 4, 6]) {
        let server = random.below(servers);
        logs[server].extend(vec![term; random.below(3)]);
        for follower in (0..servers).filter(|follower| *follower != server) {
            let sent = logs[server][..random.below(logs[server].len() + 1)].to_vec();
            if !logs[follower].starts_with(&sent) {
                logs[follower] = sent;
            }
        }
        leader = (random.below(8) == 0).then_some((server, term));
    }

    let logs = logs
        .into_iter()
        .map(|log| (random.below(12) > 0).then_some(log))
        .collect();
    Picture {
        logs,
        leader,
        down: Vec::new(),
    }
}

#[test]
#[ignore = "slow"]
fn each_trace_of_a_thousand_random_inputs_shows_what_it_claims() {
    let mut random = Rng::for_walk(1, 0);
    let possible = (0..1000).filter_map(|_| checked_outlook(&random_picture(&mut random)));
    assert!(possible.count() > 500);
}

raftlab_testing::long_test!(
    #[ignore = "slow"]
    no_state_of_the_real_model_is_called_impossible
);
fn no_state_of_the_real_model_is_called_impossible(share: Share) {
    let bounds = "5 servers · terms <= 9 · commands <= 8 · retries <= 50 · crashes <= 3 · nonduplicating network";
    let model = RaftModel::new(Setup::new(bounds.parse().unwrap()));

    let mut seen = BTreeSet::new();
    for number in 0.. {
        let mut state = model.initial();
        for action in walk(&model, number, 400) {
            state = model.next(&state, action).unwrap();
            seen.insert(raftlab_traces::execution::logs(&state));
        }
        if seen.len() >= share.of(0..10_000).count() {
            break;
        }
    }

    for logs in seen {
        let picture = Picture {
            logs: logs.into_iter().map(Some).collect(),
            ..Picture::default()
        };
        assert!(
            matches!(occurrence(&picture), Occurrence::Possible(_)),
            "{picture:?}"
        );
    }
}
