//! A scenario that repeats a run which a person has controlled.
//!
//! It is made of what has taken effect, so it has no command that was refused, and it has the kills from outside. Each
//! elected leader is pinned with `move-leader`, so that the same faults hit the same roles.

use std::time::Duration;

use raftlab_api::Consistency;
use raftlab_api::peers::server_name;
use raftlab_core::ServerId;
use raftlab_scenario::{Command, Fault, Member, Operate, Proposal, Target};

use crate::judge::Analysis;
use crate::record::{Change, ChangeKind, Fact, Record};

/// Returns the lines of the scenario.
pub fn repetition(record: &Record, analysis: &Analysis) -> Vec<String> {
    let mut timed = Vec::new();
    for (index, change) in record.changes.iter().enumerate() {
        let (earlier, later) = (&record.changes[..index], &record.changes[index + 1..]);
        timed.extend(
            of_change(record, change, earlier, later).map(|command| (change.at_us, command)),
        );
    }
    // The stops and starts of `restart all` are repeated one by one, and only new flags need the command itself.
    let new_flags = record
        .changes
        .chunk_by(|a, b| a.kind == b.kind)
        .filter_map(|starts| match starts.last()? {
            Change {
                at_us,
                kind: ChangeKind::Started(flags),
                ..
            } if !flags.is_empty() => Some((
                *at_us,
                Command::Restart {
                    flags: flags.clone(),
                },
            )),
            _ => None,
        });
    timed.extend(new_flags);
    timed.extend(record.log.iter().filter_map(|entry| match &entry.fact {
        Fact::Load(load) => Some((entry.at_us, Command::Load(load.clone()))),
        Fact::LoadEnded => Some((entry.at_us, Command::StopLoad)),
        _ => None,
    }));
    for (name, request) in record.requests() {
        let operate = Operate {
            name,
            key: request.key,
            action: request.action,
            consistency: Consistency::Linearizable,
            to: record
                .recipients
                .get(&request.client)
                .copied()
                .map(Target::Server),
        };
        timed.push((request.start_us, Command::Operate(operate)));
    }

    // A leader that has never worked could not take over, either.
    for led in &analysis.timeline.leaderships {
        let working = analysis.timeline.working_leader(led.span.from_us + 1);
        if let (Some(_), Ok(leader)) = (working, server_name(&led.server)) {
            timed.push((
                led.span.from_us,
                Command::Member(Member::MoveLeader(Target::Server(leader))),
            ));
        }
    }
    timed.retain(|(at_us, _)| *at_us < record.stopping_us());
    timed.push((record.stopping_us(), Command::Down));
    timed.sort_by_key(|(at_us, _)| *at_us);

    let setup = &record.setup;
    let up = Command::Up {
        servers: setup.initial_voters,
        flags: setup.flags.clone(),
    };
    let mut lines = vec![up.to_string(), Command::Seed(setup.seed).to_string()];
    let mut previous_us = timed[0].0;
    for (at_us, command) in timed {
        let pause = Duration::from_millis((at_us - previous_us) / 1000);
        if !pause.is_zero() {
            lines.push(Command::Wait(pause).to_string());
        }
        lines.push(command.to_string());
        previous_us = at_us;
    }
    lines
}

/// Returns the command that repeats a change, unless it is a part of another command, or only a result.
fn of_change(
    record: &Record,
    change: &Change,
    earlier: &[Change],
    later: &[Change],
) -> Option<Command> {
    let previous = earlier.iter().rfind(|other| other.server == change.server);
    let mut following = later.iter().filter(|other| other.server == change.server);
    let is_new = change
        .server
        .is_some_and(|server| server.0 > record.setup.initial_voters);
    let is_removed = |server| {
        earlier
            .iter()
            .any(|other| other.server == Some(server) && other.kind == ChangeKind::Removed)
    };
    let member = |member: fn(ServerId) -> Member| Some(Command::Member(member(change.server?)));

    match (&change.kind, previous.map(|previous| &previous.kind)) {
        (ChangeKind::Injected(fault, _), _) if fault.servers().into_iter().any(is_removed) => None,
        (ChangeKind::Injected(Fault::Stop(_), _), _)
            if following.next().is_some_and(Change::is_repair) =>
        {
            None
        }
        (ChangeKind::Injected(fault, _), _) => Some(Command::Try(fault.clone())),
        (ChangeKind::Started(_), _) => Some(Command::Try(Fault::Start(change.server))),
        // `add` would wait for a promotion, which may never have come.
        (ChangeKind::Joining, _) | (ChangeKind::Learner, None) if is_new => {
            Some(Command::Try(Fault::Propose(Proposal::Add(change.server?))))
        }
        (ChangeKind::Learner, Some(ChangeKind::Joining)) => None,
        (ChangeKind::Learner, _) => member(|server| Member::Demote(Target::Server(server))),
        (ChangeKind::Voter, _) => member(Member::Promote),
        (ChangeKind::Removed, _) => member(|server| Member::Remove(Target::Server(server))),
        _ => None,
    }
}
