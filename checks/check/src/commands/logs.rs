//! `check logs`: answers the three questions about a picture of logs, and saves the traces that prove the answers.

use raftlab_common::os::quoted;
use raftlab_common::{Failure, exit};
use raftlab_logs::words::{self, Claim};
use raftlab_logs::{Inquiry, Occurrence, Picture, replay};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{columns, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::trace::Trace;
use serde_json::json;

use super::Context;
use crate::cli::LogsArgs;

/// Maximum number of conflicts in one call of the SAT solver, which takes several seconds.
const CONFLICTS: u64 = 50_000;

pub(super) fn logs(args: &LogsArgs, context: &Context) -> Result<u8, Failure> {
    let picture = Picture::parse(&args.logs, &args.down, args.leader.as_deref())?;
    let dir = RunDir::create(context.common.dir.as_deref(), "logs")?;
    context.print(WriteOut::Table, &grid(&picture));

    let mut inquiry = Inquiry::new(&picture, CONFLICTS);
    let occurrence = inquiry.occurrence();
    let outlook = inquiry.outlook();
    let sections = words::sections(&picture, &occurrence, outlook.as_ref());

    let print = |line: String| context.print(WriteOut::Table, &(line + "\n"));
    let mut traces = Vec::new();
    for section in &sections {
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
                let name = match traces.len() {
                    0 => "history.trace".into(),
                    number => format!("loss-{number}.trace"),
                };
                let path = dir.write(&name, &trace(&picture, claim)?.to_string())?;
                print(format!(
                    "    check replay {}",
                    quoted(&path.to_string_lossy())
                ));
                traces.push(path);
            }
        }
    }

    let assumptions = words::assumptions(&picture);
    print(format!("\nAssumptions\n  {}", wrap_words(&assumptions, 2)));
    let report = json!({"schema": "raftlab-logs/1", "sections": sections, "assumptions": assumptions, "traces": traces});
    dir.write("report.json", &format!("{report:#}\n"))?;
    context.print(WriteOut::Json, &format!("{report:#}\n"));

    let is_decided = match outlook {
        Some(outlook) => outlook.not_lost.is_empty() && outlook.undecided.is_empty(),
        None => matches!(occurrence, Occurrence::Impossible(_)),
    };
    Ok(if is_decided {
        exit::OK
    } else {
        exit::INCOMPLETE
    })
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
