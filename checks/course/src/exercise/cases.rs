//! The cases of a round.
//!
//! Random logs would seldom tell a wrong idea from the right one. So every round has one case for each wrong idea, made
//! from a small pattern by [stretching](stretch) it, and one from Figure 7. In a pattern, a log has a digit for the term
//! of each entry, and a server is a pair of its term and its log.

use std::iter::zip;

use raftlab_common::random::Rng;

use super::{Case, DecisionInput, Terms};

/// The logs (a) to (f) of Figure 7 of the Raft paper.
const FIGURE_7: [&str; 6] = [
    "111445566",
    "1114",
    "11144556666",
    "111445566677",
    "1114444",
    "11122233333",
];

/// The log of that figure's leader, once it has appended an entry in its term, 8.
const FIGURE_7_LEADER: &str = "11144556668";

/// Returns the cases of one round in random order, or `None` if there is no exercise `id`.
pub fn generate(id: &str, random: &mut Rng) -> Option<Vec<Case>> {
    let (patterns, mut figure_7) = match id {
        "vote" => (votes(), figure_7_vote(random)),
        "append" => (appends(random), figure_7_append(random)),
        "commit" => (commits(), figure_7_commit(random)),
        _ => return None,
    };
    figure_7.is_figure_7 = true;

    let mut cases = vec![figure_7];
    for mut case in patterns {
        stretch(&mut case, random);
        cases.insert(random.below(cases.len() + 1), case);
    }
    Some(cases)
}

fn votes() -> Vec<Case> {
    vec![
        // The last term counts, whichever log is longer. The length only breaks a tie.
        vote((3, "113"), (4, "11222"), None),
        vote((3, "11222"), (4, "113"), None),
        vote((2, "1222"), (3, "122"), None),
        // An equal log is enough, and the vote of an earlier term does not matter.
        vote((2, "112"), (3, "112"), Some(3)),
        // A term has one vote, but the same candidate may ask again.
        vote((3, "12"), (3, "122"), Some(3)),
        vote((3, "112"), (3, "1122"), Some(2)),
        // The candidate's term is over.
        vote((4, "112"), (3, "1122"), None),
    ]
}

fn appends(random: &mut Rng) -> Vec<Case> {
    vec![
        // The previous entry is missing, or has another term.
        append((2, "11"), (2, "1122"), 3),
        append((3, "1122"), (3, "1133"), 3),
        // A conflict also deletes the entries beyond those that are sent.
        append((2, "11222"), (3, "113"), random.one_of(&[1, 2])),
        // A late message deletes nothing, and a repeated entry is not added again.
        append((2, "11222"), (2, "112"), random.one_of(&[1, 2])),
        append((2, "112"), (2, "1122"), 2),
        // The sender's term is over.
        append((3, "112"), (2, "1122"), 3),
    ]
}

fn commits() -> Vec<Case> {
    vec![
        // A majority is not enough for an entry of an earlier term, as in Figure 8.
        commit((4, "1224"), 1, &[3, 3, 4, 1]),
        // The leader counts itself, and commits earlier entries together with its own.
        commit((3, "12333"), 1, &[5, 2, 4, 1]),
        commit((2, "1122"), 1, &[4, 2]),
        // Neither two of five nor two of four are a majority.
        commit((2, "1222"), 2, &[4, 2, 2, 1]),
        commit((2, "1222"), 1, &[4, 3, 1]),
    ]
}

fn figure_7_vote(random: &mut Rng) -> Case {
    let mut logs = FIGURE_7.to_vec();
    let own = logs.remove(random.below(logs.len()));
    vote((8, own), (8, random.one_of(&logs)), None)
}

fn figure_7_append(random: &mut Rng) -> Case {
    let previous = random.one_of(&[3, 4, 5, 9]);
    let sent = &FIGURE_7_LEADER[..previous + 2];
    append((8, random.one_of(&FIGURE_7)), (8, sent), previous)
}

/// Returns a case in which the leader has repaired the logs of some followers, and knows how far the others match.
fn figure_7_commit(random: &mut Rng) -> Case {
    let matched =
        [9, 4, 10, 10, 5, 3].map(|common| random.one_of(&[common, FIGURE_7_LEADER.len()]));
    commit((8, FIGURE_7_LEADER), 3, &matched)
}

fn vote(own: (u64, &str), candidate: (u64, &str), voted_for: Option<u64>) -> Case {
    let (term, log) = candidate;
    case(
        own,
        DecisionInput::Vote {
            term,
            log: terms(log),
            voted_for,
        },
    )
}

fn append(own: (u64, &str), sender: (u64, &str), previous: usize) -> Case {
    let (term, log) = sender;
    case(
        own,
        DecisionInput::Append {
            term,
            log: terms(log),
            previous,
        },
    )
}

fn commit(own: (u64, &str), commit: usize, matched: &[usize]) -> Case {
    let matched = matched.to_vec();
    case(own, DecisionInput::Commit { commit, matched })
}

fn case(own: (u64, &str), input: DecisionInput) -> Case {
    let (term, log) = own;
    Case {
        term,
        log: terms(log),
        input,
        is_figure_7: false,
    }
}

fn terms(digits: &str) -> Terms {
    digits
        .bytes()
        .map(|digit| u64::from(digit - b'0'))
        .collect()
}

/// Doubles some entries and skips some terms, in the same way in all logs of a case. Every comparison of two indexes or
/// two terms keeps its result, so the case keeps its point.
fn stretch(case: &mut Case, random: &mut Rng) {
    // A pattern has at most five entries and four terms.
    let copies = [(); 5].map(|()| random.one_of(&[1, 2]));
    let term_steps = [(); 4].map(|()| random.one_of(&[1, 2]));

    let new_index = |index: usize| copies[..index].iter().sum::<usize>();
    let new_term = |term: u64| zip(0..term, term_steps).map(|(_, step)| step).sum::<u64>();
    let stretch_server = |term: &mut u64, log: &mut Terms| {
        *term = new_term(*term);
        *log = zip(&*log, copies)
            .flat_map(|(term, count)| vec![new_term(*term); count])
            .collect();
    };

    stretch_server(&mut case.term, &mut case.log);
    match &mut case.input {
        DecisionInput::Vote { term, log, .. } => stretch_server(term, log),
        DecisionInput::Append {
            term,
            log,
            previous,
        } => {
            stretch_server(term, log);
            *previous = new_index(*previous);
        }
        DecisionInput::Commit { commit, matched } => {
            *commit = new_index(*commit);
            *matched = matched.iter().copied().map(new_index).collect();
        }
    }
}
