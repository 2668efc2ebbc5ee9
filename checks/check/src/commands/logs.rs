//! `check logs`: answers the three questions about a picture of logs, and saves the traces that prove the answers.

use std::path::PathBuf;

use raftlab_common::os::quoted;
use raftlab_common::{Failure, exit};
use raftlab_logs::words::{self, Claim, Section, name};
use raftlab_logs::{
    Inquiry, Loss, Obstacle, Occurrence, Outlook, Picture, Round, Server, entries, replay,
};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{columns, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use raftlab_traces::trace::Trace;
use serde_json::{Value, json};

use super::context::Context;
use crate::cli::LogsArgs;

/// Maximum number of conflicts in one call of the SAT solver, which takes several seconds.
const CONFLICTS: u64 = 50_000;

/// Answers three questions about the logs that the user has described (the *picture*): whether they can occur, which
/// servers can win the next election, and which entries can still be lost (the *outlook*).
pub(super) fn logs(args: &LogsArgs, context: &Context) -> Result<u8, Failure> {
    let picture = Picture::parse(&args.logs, &args.down, args.leader.as_deref())?;
    let dir = RunDir::create(context.common.dir.as_deref(), "logs", &[REPORT])?;
    context.print(WriteOut::Table, &grid(&picture));

    // `CONFLICTS` limits the effort of each call of the SAT solver. `occurrence` must come first, because `outlook`
    // continues the history that it has found.
    let mut inquiry = Inquiry::new(&picture, CONFLICTS);
    let occurrence = inquiry.occurrence();
    let outlook = inquiry.outlook();
    let sections = words::sections(&picture, &occurrence, outlook.as_ref());
    let traces = print_sections(&sections, &picture, &dir, context)?;

    let assumptions = words::assumptions(&picture);
    let assumptions = format!("\nAssumptions\n  {}\n", wrap_words(&assumptions, 2));
    context.print(WriteOut::Table, &assumptions);

    let is_impossible = matches!(occurrence, Occurrence::Impossible(_));
    let report = json!({
        "schema": "raftlab-logs/2",
        "occurrence": occurrence_json(&occurrence),
        "election": (!is_impossible).then(|| election_json(&picture)),
        "entries": outlook.as_ref().map(outlook_json),
        "traces": traces,
    });
    dir.write(REPORT, &format!("{report:#}\n"))?;
    context.print(WriteOut::Json, &format!("{report:#}\n"));

    // The exit code says whether the answers are final: either the logs are impossible, or each entry is known to be
    // safe or to be at risk. An entry in `not_lost` is neither: no loss was found, but there is no proof of safety.
    let is_decided = match outlook {
        Some(outlook) => outlook.not_lost.is_empty() && outlook.undecided.is_empty(),
        None => is_impossible,
    };
    Ok(if is_decided {
        exit::OK
    } else {
        exit::INCOMPLETE
    })
}

/// Prints each question with the claims that answer it. If our core can replay the history behind a claim, saves that
/// history as a trace. Returns the paths of these traces.
fn print_sections(
    sections: &[Section],
    picture: &Picture,
    dir: &RunDir,
    context: &Context,
) -> Result<Vec<PathBuf>, Failure> {
    let print = |line: String| context.print(WriteOut::Table, &(line + "\n"));
    let mut traces = Vec::new();
    for section in sections {
        print(format!("\n{}", section.question));
        for claim in &section.claims {
            context.print(
                WriteOut::Simple,
                &format!("{} {}\n", section.question, claim.text),
            );
            print(format!("  {}", wrap_words(&claim.text, 2)));
            for line in &claim.lines {
                print(format!("    {}", wrap_words(line, 6)));
            }

            if claim.can_replay {
                // The first history leads to the given logs, and each later one goes on to lose entries.
                let file = match traces.len() {
                    0 => "history.trace".into(),
                    number => format!("loss-{number}.trace"),
                };
                let path = dir.write(&file, &trace(picture, claim)?.to_string())?;
                print(format!(
                    "    check replay {}",
                    quoted(&path.to_string_lossy())
                ));
                traces.push(path);
            }
        }
    }
    Ok(traces)
}

fn occurrence_json(occurrence: &Occurrence) -> Value {
    match occurrence {
        Occurrence::Possible(history) => json!({"answer": "yes", "history": history_json(history)}),
        Occurrence::Impossible(obstacle) => {
            json!({"answer": "no", "obstacle": obstacle_json(obstacle)})
        }
        Occurrence::NotFound(term) => json!({"answer": "undecided", "searched_to_term": term}),
        Occurrence::Undecided => json!({"answer": "undecided"}),
    }
}

fn obstacle_json(obstacle: &Obstacle) -> Value {
    let (kind, servers, term, index) = match obstacle {
        Obstacle::Hole(server, index) => ("hole", vec![*server], None, Some(*index)),
        Obstacle::FallingTerm(server, entry) => (
            "falling-term",
            vec![*server],
            Some(entry.term),
            Some(entry.index),
        ),
        Obstacle::LogMatching(pair, entry) => (
            "log-matching",
            pair.to_vec(),
            Some(entry.term),
            Some(entry.index),
        ),
        Obstacle::TwoBeginnings(pair, term) => ("two-beginnings", pair.to_vec(), Some(*term), None),
        Obstacle::LeaderLacks(leader, entry) => (
            "leader-lacks-entry",
            vec![*leader],
            Some(entry.term),
            Some(entry.index),
        ),
        Obstacle::LeaderIsDeposed(leader, entry) => (
            "leader-is-deposed",
            vec![*leader],
            Some(entry.term),
            Some(entry.index),
        ),
        Obstacle::NoMajority(term, refusals) => {
            ("votes-refused", refusals.servers.clone(), Some(*term), None)
        }
        Obstacle::NoHistory => ("no-history", Vec::new(), None, None),
    };
    json!({"kind": kind, "servers": names(&servers), "term": term, "index": index})
}

/// Returns the votes that each running server can get. `can_win` is null if that depends on an unknown log.
fn election_json(picture: &Picture) -> Value {
    let candidate = |server| {
        let ballot = picture.ballot(server)?;
        let wins = ballot.granted.len() >= picture.majority();
        let may_win = ballot.granted.len() + ballot.unknown.len() >= picture.majority();
        Some(json!({
            "server": name(server),
            "can_win": (wins == may_win).then_some(wins),
            "votes": names(&ballot.granted),
            "unknown_votes": names(&ballot.unknown),
        }))
    };
    (0..picture.logs.len()).filter_map(candidate).collect()
}

fn outlook_json(outlook: &Outlook) -> Value {
    let loss = |loss: &Loss| json!({"entries": loss.entries, "past": history_json(&loss.past), "future": history_json(&loss.future)});
    let undecided = [&outlook.not_lost[..], &outlook.undecided].concat();
    json!({
        "safe": entries(&outlook.safe).collect::<Vec<_>>(),
        "losses": outlook.losses.iter().map(loss).collect::<Value>(),
        "undecided": undecided,
    })
}

fn history_json(history: &[Round]) -> Value {
    let round = |round: &Round| json!({"term": round.term, "leader": name(round.leader), "voters": names(&round.voters), "logs": round.logs});
    history.iter().map(round).collect()
}

fn names(servers: &[Server]) -> Vec<String> {
    servers.iter().copied().map(name).collect()
}

/// Shows how the input was read: `12` is one entry of term 12.
fn grid(picture: &Picture) -> String {
    let longest = picture
        .logs
        .iter()
        .flatten()
        .map(Vec::len)
        .max()
        .unwrap_or(0);
    let mut rows = vec![vec!["index".to_string()]];
    rows[0].extend((1..=longest).map(|index| index.to_string()));

    for (number, log) in (1..).zip(&picture.logs) {
        let mut row = vec![format!("n{number}")];
        match log {
            Some(log) => row.extend(log.iter().map(|term| {
                if *term == 0 {
                    "_".into()
                } else {
                    term.to_string()
                }
            })),
            None => row.push("?".into()),
        }
        rows.push(row);
    }
    columns(rows)
}

fn trace(picture: &Picture, claim: &Claim) -> Result<Trace, Failure> {
    let (bounds, execution) = replay(picture.logs.len(), &claim.history).ok_or_else(|| {
        Failure::internal("the core does not follow this history: has it been edited?")
    })?;
    Ok(Trace::of_logs(claim.title(), &bounds, &execution))
}
