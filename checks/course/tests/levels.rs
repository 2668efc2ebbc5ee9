//! The levels, their hints, and the replay with the rule on.

use std::sync::atomic::AtomicBool;

use raftlab_common::random::Rng;
use raftlab_course::Cancel;
use raftlab_course::level::{Game, Hint, LEVELS, Level};
use raftlab_suites::main_checks::MAIN_CHECKS;

/// Returns the levels that can be won, each with its number.
fn winnable() -> impl Iterator<Item = (usize, &'static Level)> {
    (1..).zip(&LEVELS[..LEVELS.len() - 1])
}

fn game(number: usize, steps: &[String]) -> Game {
    Game::new(&number.to_string(), &steps.join("\n")).expect("possible steps")
}

fn hint(number: usize, steps: &[String]) -> Hint {
    game(number, steps)
        .hint(&Cancel::default())
        .expect("a hint")
}

/// Returns the shortest way to win after `steps`, if there is one.
fn way(number: usize, steps: &[String]) -> Option<Vec<String>> {
    match hint(number, steps) {
        Hint::Open { steps } => Some(steps),
        Hint::Lost { .. } => None,
    }
}

/// Returns the steps that the page offers after `steps`.
fn offered(number: usize, steps: &[String]) -> Vec<String> {
    let choices = game(number, steps).show().execution.choices.pop();
    let moves = choices.expect("a moment").moves;
    moves.into_iter().map(|other| other.step).collect()
}

/// Takes up to `count` random steps, but none after a win.
fn random_steps(number: usize, count: u64) -> Vec<String> {
    let mut random = Rng::for_walk(number as u64, count);
    let mut steps = Vec::new();
    for _ in 0..count {
        let mut possible = offered(number, &steps);
        if possible.is_empty() || game(number, &steps).is_won() {
            break;
        }
        steps.push(possible.swap_remove(random.below(possible.len())));
    }
    steps
}

/// Returns the main reason for the step at which the replay with the rule on stops.
fn reason_of_stop(number: usize, steps: &[String]) -> String {
    let replay = game(number, steps).show().with_rule.expect("a replay");
    assert!(replay.events.len() > LEVELS[number - 1].given);
    let stop = replay.events.last().expect("a step");
    stop.main_reason.clone().unwrap_or_default()
}

/// For each level, words of the step in which its rule prevents the violation.
const STOPS: [&str; 10] = [
    "starts an election",
    "it has voted for",
    "it has voted for",
    "accepts the command",
    "its log ends",
    "change one server at a time",
    "its log ends",
    "accepts the read",
    "rejects the request: its entry 1 has term",
    "does not commit index 2: a majority has that entry, but",
];

#[test]
fn the_levels_cover_the_main_rules() {
    let main_rules = MAIN_CHECKS.iter().map(|check| check.rule);
    for rule in main_rules.chain(["persist-vote", "prev-entry-matches"]) {
        assert!(
            LEVELS.iter().any(|level| level.rule == Some(rule)),
            "{rule}"
        );
    }
}

#[test]
fn the_par_is_the_shortest_win() {
    for (number, level) in winnable() {
        let steps = way(number, &[]).expect(level.title);
        assert_eq!(steps.len(), level.par, "{}", level.title);
        let is_about_data = !["election", "consistency"].contains(&level.lesson);
        assert_eq!(
            game(number, &steps).show().confirmed.is_empty(),
            !is_about_data,
            "{number}"
        );
        let reason = reason_of_stop(number, &steps);
        assert!(reason.contains(STOPS[number - 1]), "{number}: {reason}");

        assert!(game(number, &steps).is_won());
        assert!(!game(number, &steps[..level.par - 1]).is_won());
    }
}

/// A search starts from a copy of the position. If that lacked a message or had other limits, it would disagree with the
/// steps that can really be taken.
#[test]
#[ignore = "slow"]
fn a_hint_agrees_with_the_hints_after_each_possible_step() {
    for (number, level) in winnable() {
        let shortest = way(number, &[]).expect(level.title);
        let almost_won = shortest[..level.par - 1].to_vec();
        for steps in [almost_won, random_steps(number, 1), random_steps(number, 4)] {
            if game(number, &steps).is_won() {
                continue;
            }
            let through =
                |next| Some(1 + way(number, &[steps.clone(), vec![next]].concat())?.len());
            let best = offered(number, &steps)
                .into_iter()
                .filter_map(through)
                .min();
            assert_eq!(way(number, &steps).map(|way| way.len()), best, "{steps:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn after_random_steps_the_advised_undos_are_needed_and_enough() {
    for (number, level) in winnable() {
        for count in [3, 6, 10] {
            let mut steps = random_steps(number, count);
            if let Hint::Lost { undo, .. } = hint(number, &steps) {
                let kept = steps.len() - undo.expect(level.title);
                assert_eq!(way(number, &steps[..=kept]), None);
                steps.truncate(kept);
            }

            steps.extend(way(number, &steps).expect(level.title));
            let reason = reason_of_stop(number, &steps);
            assert!(reason.contains(STOPS[number - 1]), "{steps:?}: {reason}");
        }
    }
}

/// The second vote of n1 never arrives, so it is that of n3 which elects the second leader.
#[test]
fn the_replay_does_not_stop_at_a_breach_that_played_no_part() {
    let steps = [
        "timeout n1",
        "timeout n2",
        "deliver n2@1 → n1 RequestVote last=0@0",
        "deliver n1@1 → n3 RequestVote last=0@0",
        "deliver n2@1 → n3 RequestVote last=0@0",
        "deliver n3@1 → n1 VoteReply granted",
        "deliver n3@1 → n2 VoteReply granted",
    ];
    let reason = reason_of_stop(2, &steps.map(String::from));
    assert!(reason.starts_with("n3 refuses to vote for n2"), "{reason}");
}

#[test]
fn only_a_complete_search_says_that_a_level_cannot_be_won() {
    let last = LEVELS.len();
    assert!(matches!(hint(last, &[]), Hint::Lost { undo: None, .. }));

    let cancelled = Cancel::new(AtomicBool::new(true));
    assert!(game(last, &[]).hint(&cancelled).is_err());
}

/// The new leader commits its no-op too early as well, but that harms no client.
#[test]
fn the_replay_stops_at_the_write_even_after_an_election() {
    let steps = [
        "timeout n2",
        "deliver n2@2 → n3 RequestVote last=1@1",
        "deliver n3@2 → n2 VoteReply granted",
        "propose n1",
    ];
    assert!(reason_of_stop(4, &steps.map(String::from)).contains("accepts the command"));
}
