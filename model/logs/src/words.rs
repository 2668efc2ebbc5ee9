//! The answers as text, for the terminal and for the course.

use raftlab_traces::execution::log_text;
use serde::Serialize;

use raftlab_common::format::{enumerated, joined};

use crate::inquiry::ELECTIONS_AHEAD;
use crate::picture::{Ballot, Entry, Obstacle, Picture, Refusals};
use crate::{Loss, Occurrence, Outlook, Round, Server};

const SAFE_AND_COMMITTED: &str = "Every committed entry is safe, but a safe entry need not be committed yet. For that, a leader must \
                                  learn that a majority has it, and also has an entry of the leader's own term (§5.4.2).";

/// One of the three questions, with its answer.
#[derive(Clone, Debug, Serialize)]
pub struct Section {
    /// The question.
    pub question: &'static str,
    /// The parts of its answer.
    pub claims: Vec<Claim>,
}

/// A statement, and the evidence for it.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Claim {
    /// The statement, in a short sentence.
    pub text: String,
    /// Its reasons, or one line for each term of a history.
    pub lines: Vec<String>,
    /// True if our core can replay the history.
    pub can_replay: bool,
    /// The history that proves the statement, from empty disks.
    #[serde(skip)]
    pub history: Vec<Round>,
    /// Number of its first terms that only lead to the picture.
    #[serde(skip)]
    pub prelude: usize,
}

impl Claim {
    fn new(text: impl Into<String>, lines: impl IntoIterator<Item = String>) -> Claim {
        Claim {
            text: text.into(),
            lines: lines.into_iter().collect(),
            ..Claim::default()
        }
    }

    /// Returns a title for the replay of the history.
    pub fn title(&self) -> &str {
        if self.prelude == 0 {
            "A history that leads to the given logs"
        } else {
            &self.text
        }
    }

    /// Adds a line for each term that is `told`. They follow those of the `prelude`.
    fn with_history(mut self, prelude: &[Round], told: &[Round]) -> Claim {
        self.history = [prelude, told].concat();
        self.prelude = prelude.len();
        let no_replay = crate::why_no_replay(&self.history);
        self.can_replay = no_replay.is_none();

        for (position, round) in self.history.iter().enumerate().skip(prelude.len()) {
            self.lines
                .push(round_text(round, self.history[..position].last()));
        }
        self.lines.extend(no_replay.map(String::from));
        self
    }
}

/// Returns the answers. Impossible logs have no next election, and the third answer needs an `outlook`.
pub fn sections(
    picture: &Picture,
    occurrence: &Occurrence,
    outlook: Option<&Outlook>,
) -> Vec<Section> {
    let mut sections = Vec::new();
    let mut answer = |question, claims| sections.push(Section { question, claims });

    answer("Can these logs occur?", vec![past(picture, occurrence)]);
    if !matches!(occurrence, Occurrence::Impossible(_)) {
        answer("Who can win the next election?", vec![election(picture)]);
    }
    if let Some(outlook) = outlook {
        answer("Which entries can still be lost?", future(picture, outlook));
    }
    sections
}

/// Returns what all answers assume.
pub fn assumptions(picture: &Picture) -> String {
    let leaders = if picture.names_latest_leader() {
        format!("No term after {} has had a leader.", picture.last_term())
    } else {
        "Later terms may have had leaders that left no entry.".into()
    };
    format!(
        "The servers follow Figure 2 of the Raft paper, start with empty disks, and never lose them. There are no \
         membership changes or snapshots, and a message may carry any number of entries. {leaders} Messages that are \
         still in flight are lost, and servers that are down may restart. An old leader sends no more entries."
    )
}

fn past(picture: &Picture, occurrence: &Occurrence) -> Claim {
    match occurrence {
        Occurrence::Possible(history) => Claim::new("Yes.", []).with_history(&[], history),
        Occurrence::Impossible(obstacle) => {
            let lines = [reason(picture, obstacle)].into_iter();
            Claim::new("No.", lines.chain(premises(picture, obstacle)))
        }
        Occurrence::NotFound(term) => {
            let searched = format!(
                "No history up to term {term} leads to them, if each term has at most one entry that these logs do not \
                 show. Other histories were not searched."
            );
            Claim::new("Undecided.", [searched])
        }
        Occurrence::Undecided => {
            Claim::new("Undecided.", ["The search has run out of time.".into()])
        }
    }
}

/// Returns what an `obstacle` depends on that the user may not have meant to say.
fn premises(picture: &Picture, obstacle: &Obstacle) -> Vec<String> {
    let mut premises = Vec::new();
    if !matches!(obstacle, Obstacle::NoMajority(..) | Obstacle::NoHistory) {
        return premises;
    }

    if !picture.has_unknown_log() {
        premises.push(
            "If the cluster has more servers than these, add '?' for each of the others.".into(),
        );
    }
    if let Some((leader, term)) = picture.leader.filter(|_| picture.names_latest_leader()) {
        premises.push(format!(
            "Naming {} as the leader of term {term} also says that no later term has had a leader. Without that, the \
             logs may be possible.",
            name(leader)
        ));
    }
    premises
}

/// Explains why the given logs cannot occur, with the section of the Raft paper that rules them out.
fn reason(picture: &Picture, obstacle: &Obstacle) -> String {
    match *obstacle {
        Obstacle::Hole(server, index) => format!(
            "{} lacks entry {index}, but has a later one. A server accepts an entry only if it has the one before (§5.3).",
            name(server)
        ),
        Obstacle::FallingTerm(server, Entry { term, index }) => format!(
            "Entry {index} of {} is from term {term}, but follows one from a later term. A server that has seen a later \
             term cannot lead term {term} (§5.1).",
            name(server)
        ),
        Obstacle::LogMatching(pair, Entry { term, index }) => format!(
            "{} both have entry {index} of term {term}, but differ before it. That violates Log Matching (§5.3).",
            names(&pair)
        ),
        Obstacle::TwoBeginnings(pair, term) => format!(
            "The entries of term {term} begin at different indexes in {}. But a term has only one leader, and that \
             leader never overwrites its own log (§5.2, §5.3).",
            names(&pair)
        ),

        Obstacle::LeaderLacks(leader, Entry { term, index }) => format!(
            "{} leads term {term}, but lacks entry {index} of that term. Only the leader can have created it (§5.3).",
            name(leader)
        ),
        Obstacle::LeaderIsDeposed(leader, Entry { term, .. }) => format!(
            "{} has an entry of term {term}, so it no longer leads any earlier term (§5.1).",
            name(leader)
        ),

        Obstacle::NoMajority(term, ref refusals) => lost_election(picture, term, refusals),
        Obstacle::NoHistory => "Whichever leaders were elected, they could not have copied the entries to these servers \
                                without overwriting others that still exist."
            .into(),
    }
}

/// Explains why the leader of a `term` could not have been elected.
fn lost_election(picture: &Picture, term: u64, refusals: &Refusals) -> String {
    let candidate = match picture.known().find(|(_, log)| log.contains(&term)) {
        Some((server, log)) => {
            let earlier = &log[..log.partition_point(|other| *other < term)];
            format!(
                "{} has an entry of term {term}, but the leader of that term could not have been elected. Its log was {}.",
                name(server),
                content(earlier)
            )
        }
        None => format!("This leader could not have been elected in term {term}."),
    };

    let refusing = names(&refusals.servers);
    let logs = if refusals.servers.len() == 1 {
        "a more up-to-date log"
    } else {
        "more up-to-date logs"
    };
    let refusal = if refusals.are_certain {
        format!("{refusing} must have had {logs} by then, and so refused (§5.4.1).")
    } else {
        format!(
            "{refusing} had {logs} by then, and so refused (§5.4.1). In any other history, too many refuse as well."
        )
    };

    let needed = picture.majority();
    let servers = picture.logs.len();
    format!("{candidate} It needed the votes of {needed} of the {servers} servers, but {refusal}")
}

/// Answers which servers can win the next election. The answer can be uncertain if the user has left a log unknown.
fn election(picture: &Picture) -> Claim {
    let needed = picture.majority();
    let mut winners = Vec::new();
    let mut is_certain = true;
    let mut lines = Vec::new();

    // Give each server a line that says whether it could win as the next candidate.
    for server in 0..picture.logs.len() {
        let outcome = match picture.ballot(server) {
            None => "is down".into(),
            Some(Ballot { granted, .. }) if granted.len() >= needed => {
                winners.push(server);
                format!("can win, with the votes of {}", names(&granted))
            }
            Some(Ballot { granted, unknown }) if granted.len() + unknown.len() >= needed => {
                is_certain = false;
                format!(
                    "may win: how {} would vote depends on an unknown log",
                    names(&unknown)
                )
            }
            Some(Ballot { granted, unknown }) => {
                format!(
                    "cannot: only {} could vote for it",
                    names(&[granted, unknown].concat())
                )
            }
        };
        lines.push(format!("{} {outcome}.", name(server)));
    }

    lines.push(format!("A candidate needs {needed} of {} votes. A server refuses if its own log is more up-to-date (§5.4.1).", picture.logs.len()));

    // The summary names the servers that can certainly win. An unknown log may allow further winners.
    let text = match (winners.is_empty(), is_certain) {
        (true, true) => "No server can.".into(),
        (true, false) => "That depends on the unknown logs.".into(),
        (false, true) => format!("{}.", names(&winners)),
        (false, false) => format!("At least {}.", names(&winners)),
    };
    Claim::new(text, lines)
}

/// Answers which entries can still be lost, with a claim for the safe entries, one for each way to lose entries, and
/// claims for the entries that remain undecided.
fn future(picture: &Picture, outlook: &Outlook) -> Vec<Claim> {
    let mut claims = Vec::new();
    if !outlook.safe.is_empty() {
        let safe: Vec<_> = crate::picture::entries(&outlook.safe).collect();
        let reason = format!(
            "Every future leader needs a vote from {}. These servers vote only for candidates that have these entries \
             (§5.4.1), and no such leader can overwrite their logs in a way that changes this.",
            joined(outlook.guards.iter().copied().map(name), " or ")
        );
        claims.push(Claim::new(
            format!("Safe: {}.", entries_text(&safe)),
            [reason, SAFE_AND_COMMITTED.into()],
        ));
    }
    claims.extend(outlook.losses.iter().map(|found| loss(picture, found)));

    // The remaining entries are undecided: either the search ended without finding a loss, or it ran out of time.
    let searched = format!(
        "No loss was found within {ELECTIONS_AHEAD} more elections, but no proof of safety either."
    );
    for (entries, why) in [
        (&outlook.not_lost, searched),
        (&outlook.undecided, "The search has run out of time.".into()),
    ] {
        if !entries.is_empty() {
            claims.push(Claim::new(
                format!("Undecided: {}.", entries_text(entries)),
                [why],
            ));
        }
    }

    if claims.is_empty() {
        claims.push(Claim::new("The known logs have no entries.", []));
    }
    claims
}

/// Describes how some entries can be lost: what must be supposed, and then the terms that lose them. The `past` of the
/// loss leads to the given logs, and its `future` goes on from there.
fn loss(picture: &Picture, found: &Loss) -> Claim {
    let Loss {
        entries,
        past,
        future,
    } = found;

    // The solver has chosen contents for the logs that the user has left unknown. State these as suppositions.
    let present_logs = past
        .last()
        .into_iter()
        .flat_map(|round| round.logs.iter().enumerate());
    let suppositions = present_logs
        .filter(|(server, _)| picture.logs[*server].is_none())
        .map(|(server, log)| {
            format!(
                "Suppose that the unknown log of {} is {}.",
                name(server),
                content(log)
            )
        });

    // The loss may also need servers that are down, as voters or as receivers of entries.
    let takes_part = |server: &&Server| {
        future
            .iter()
            .any(|round| round.voters.contains(server) || round.receivers.contains(server))
    };
    let restarts = picture
        .down
        .iter()
        .filter(takes_part)
        .map(|server| format!("Suppose that {} restarts.", name(*server)));
    let mut claim = Claim::new(
        format!("Can be lost: {}.", entries_text(entries)),
        suppositions.chain(restarts),
    )
    .with_history(past, future);

    // With an unknown log, the conclusion holds only for the supposed contents.
    let conclusion = if picture.has_unknown_log() {
        "In that case,"
    } else {
        "So"
    };
    claim.lines.push(format!(
        "{conclusion} no leader has committed this: a committed entry is never lost (§5.4.3)."
    ));
    claim
}

/// Describes a term in one line, such as `Term 2: n1 wins (votes n1 n2), appends entries 3–4; n2 gets the log up to 3.`
fn round_text(round: &Round, previous: Option<&Round>) -> String {
    let length = round.logs[round.leader].len();
    let appended = match round.appended() {
        0 => "nothing".into(),
        count => range_text(length + 1 - count, length),
    };
    let voters: Vec<_> = round.voters.iter().copied().map(name).collect();
    let mut parts = vec![format!(
        "Term {}: {} wins (votes {}), appends {appended}",
        round.term,
        name(round.leader),
        voters.join(" ")
    )];

    // Group the followers by how much of the leader's log they get.
    for end in 1..=length {
        let receivers: Vec<_> = round
            .receivers
            .iter()
            .copied()
            .filter(|server| round.logs[*server].len() == end)
            .collect();
        if !receivers.is_empty() {
            let verb = if receivers.len() == 1 { "gets" } else { "get" };
            parts.push(format!("{} {verb} the log up to {end}", names(&receivers)));
        }
    }

    // A follower has lost entries if its previous log is not a prefix of its new log.
    let is_overwritten = |server: &Server| {
        previous.is_some_and(|previous| !round.logs[*server].starts_with(&previous.logs[*server]))
    };
    let overwritten: Vec<_> = round
        .receivers
        .iter()
        .copied()
        .filter(is_overwritten)
        .collect();
    if !overwritten.is_empty() {
        parts.push(format!(
            "this overwrites entries of {}",
            names(&overwritten)
        ));
    }
    parts.join("; ") + "."
}

/// Lists sorted entries, such as `entries 1–3 of term 1 and entry 4 of term 2`.
fn entries_text(entries: &[Entry]) -> String {
    let runs =
        entries.chunk_by(|first, next| first.term == next.term && first.index + 1 == next.index);
    let run_text = |run: &[Entry]| {
        format!(
            "{} of term {}",
            range_text(run[0].index, run[run.len() - 1].index),
            run[0].term
        )
    };
    enumerated(runs.map(run_text))
}

fn range_text(first: usize, last: usize) -> String {
    if first == last {
        format!("entry {first}")
    } else {
        format!("entries {first}–{last}")
    }
}

fn content(log: &[u64]) -> String {
    if log.is_empty() {
        "empty".into()
    } else {
        format!("[{}]", log_text(log))
    }
}

/// Returns the name of a server, such as `n1`.
pub fn name(server: Server) -> String {
    format!("n{}", server + 1)
}

fn names(servers: &[Server]) -> String {
    enumerated(servers.iter().copied().map(name))
}
