//! The exercises, as programs solve them that follow Figure 2 of the Raft paper, or a wrong idea.

use std::collections::BTreeSet;
use std::iter::zip;

use raftlab_course::exercise::{self, Answer, Case, DecisionInput, Terms};

const SEEDS: u64 = 100;
const EXERCISES: [&str; 3] = ["vote", "append", "commit"];

/// The one point in which a program departs from Figure 2.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Idea {
    Figure2,
    AlwaysYes,
    AlwaysNo,
    IgnoreOldTerm,
    LongerLogWins,
    OnlyLastTermCounts,
    NeedsTermAndLength,
    NeedsTermOrLength,
    NeedsBetterLog,
    IgnoreEarlierVote,
    VoteOutlastsTerm,
    NeverRepeatVote,
    AlwaysTruncate,
    NeverTruncate,
    AppendAtEnd,
    IgnorePreviousTerm,
    AllowGap,
    PreviousMustBeLast,
    MajorityIsEnough,
    HalfIsEnough,
    NeedsAllServers,
    LeaderDoesNotCount,
}

impl Idea {
    fn answer(self, case: &Case) -> Answer {
        match &case.input {
            DecisionInput::Vote {
                term,
                log,
                voted_for,
            } => Answer::Vote(self.vote(case, *term, log, *voted_for)),
            DecisionInput::Append {
                term,
                log,
                previous,
            } => {
                let accepts = self.accepts(case, *term, *previous, log[previous - 1]);
                Answer::Append(accepts.then(|| self.append(case, *previous, &log[*previous..])))
            }
            DecisionInput::Commit { commit, matched } => {
                let highest = (commit + 1..=case.log.len())
                    .rfind(|index| self.commits(case, *index, matched));
                Answer::Commit(highest.unwrap_or(*commit) as u64)
            }
        }
    }

    fn vote(self, case: &Case, term: u64, log: &[u64], voted_for: Option<u64>) -> bool {
        let vote = voted_for.filter(|_| term == case.term || self == Idea::VoteOutlastsTerm);
        let is_free = match self {
            Idea::IgnoreEarlierVote => true,
            Idea::NeverRepeatVote => vote.is_none(),
            _ => matches!(vote, None | Some(2)),
        };

        let by_term = log.last().cmp(&case.log.last());
        let by_length = log.len().cmp(&case.log.len());
        let is_up_to_date = match self {
            Idea::LongerLogWins => by_length.is_ge(),
            Idea::OnlyLastTermCounts => by_term.is_ge(),
            Idea::NeedsTermAndLength => by_term.is_ge() && by_length.is_ge(),
            Idea::NeedsTermOrLength => by_term.is_gt() || by_length.is_ge(),
            Idea::NeedsBetterLog => by_term.then(by_length).is_gt(),
            _ => by_term.then(by_length).is_ge(),
        };
        self.agrees(case, term, is_free && is_up_to_date)
    }

    fn accepts(self, case: &Case, term: u64, previous: usize, previous_term: u64) -> bool {
        let own = case.log.get(previous - 1).copied();
        let matches = match self {
            Idea::IgnorePreviousTerm => own.is_some(),
            Idea::AllowGap => own.is_none_or(|term| term == previous_term),
            Idea::PreviousMustBeLast => own == Some(previous_term) && previous == case.log.len(),
            _ => own == Some(previous_term),
        };
        self.agrees(case, term, matches)
    }

    /// Returns the reply to a request of `term`, given whether all else about it is in order.
    fn agrees(self, case: &Case, term: u64, is_in_order: bool) -> bool {
        match self {
            Idea::AlwaysYes => true,
            Idea::AlwaysNo => false,
            Idea::IgnoreOldTerm => is_in_order,
            _ => is_in_order && term >= case.term,
        }
    }

    fn append(self, case: &Case, previous: usize, entries: &[u64]) -> Terms {
        let mut log = case.log.clone();
        if self == Idea::AlwaysTruncate {
            log.truncate(previous);
        }
        for (position, &term) in zip(previous.., entries) {
            if position >= log.len() || self == Idea::AppendAtEnd {
                log.push(term);
            } else if log[position] != term {
                log[position] = term;
                if self != Idea::NeverTruncate {
                    log.truncate(position + 1);
                }
            }
        }
        log
    }

    fn commits(self, case: &Case, index: usize, matched: &[usize]) -> bool {
        let size = matched.len() + 1;
        let copies = 1 + matched.iter().filter(|last| **last >= index).count();
        let is_own = case.log[index - 1] == case.term;
        match self {
            Idea::AlwaysYes => true,
            Idea::AlwaysNo => false,
            Idea::MajorityIsEnough => 2 * copies > size,
            Idea::HalfIsEnough => is_own && 2 * copies >= size,
            Idea::NeedsAllServers => is_own && copies == size,
            Idea::LeaderDoesNotCount => is_own && 2 * (copies - 1) > size,
            _ => is_own && 2 * copies > size,
        }
    }

    /// Returns whether this program agrees with the core in all cases of the first round.
    fn solves(self, id: &str, seed: u64) -> bool {
        let round = exercise::round(id, 0, seed).expect(id);
        let answers = round.cases.iter().map(|case| self.answer(case));
        answers.eq(round.answers)
    }
}

#[test]
fn the_core_agrees_with_figure_2() {
    for id in EXERCISES {
        for seed in 0..10 * SEEDS {
            assert!(Idea::Figure2.solves(id, seed), "{id}, seed {seed}");
        }
    }
}

/// Checks that no learner with a misconception can pass an exercise by luck. An `Idea` answers like Figure 2 except for
/// one mistake, so the cases that each seed generates must include one that exposes the mistake.
#[test]
fn each_wrong_idea_fails_on_every_seed() {
    let check = |id, ideas: &[Idea]| {
        for idea in [ideas, &[Idea::AlwaysYes, Idea::AlwaysNo]].concat() {
            let passed = (0..SEEDS).find(|seed| idea.solves(id, *seed));
            assert_eq!(passed, None, "{id}: {idea:?}");
        }
    };

    check(
        "vote",
        &[
            Idea::IgnoreOldTerm,
            Idea::LongerLogWins,
            Idea::OnlyLastTermCounts,
            Idea::NeedsTermAndLength,
            Idea::NeedsTermOrLength,
            Idea::NeedsBetterLog,
            Idea::IgnoreEarlierVote,
            Idea::VoteOutlastsTerm,
            Idea::NeverRepeatVote,
        ],
    );
    check(
        "append",
        &[
            Idea::IgnoreOldTerm,
            Idea::AlwaysTruncate,
            Idea::NeverTruncate,
            Idea::AppendAtEnd,
            Idea::IgnorePreviousTerm,
            Idea::AllowGap,
            Idea::PreviousMustBeLast,
        ],
    );
    check(
        "commit",
        &[
            Idea::MajorityIsEnough,
            Idea::HalfIsEnough,
            Idea::NeedsAllServers,
            Idea::LeaderDoesNotCount,
        ],
    );
}

#[test]
fn each_round_of_each_learner_is_new_and_has_a_case_of_figure_7() {
    let mut seen = BTreeSet::new();
    for id in EXERCISES {
        for seed in 0..SEEDS {
            for round in 0..3 {
                let cases = exercise::round(id, round, seed).expect(id).cases;
                assert!(
                    cases
                        .iter()
                        .any(|case| case.is_figure_7 && case.log.starts_with(&[1, 1, 1]))
                );
                assert!(seen.insert(format!("{cases:?}")), "{id}, seed {seed}");
            }
        }
    }
}
