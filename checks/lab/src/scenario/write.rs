//! Formats commands as the parser reads them.

use std::fmt;
use std::time::Duration;

use raftlab_node::chaos::{DiskFault, LinkFault, millis};
use raftlab_node::wal::Damage;

use super::{
    Command, DataFault, Expect, Expected, ExpectedOutcome, Fault, Load, Member, Operate, Proposal, Scenario,
    Target,
};

impl fmt::Display for Scenario {
    /// Formats the whole file: the description, and a line for each command.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in self.about.lines() {
            writeln!(f, "{}", format!("# {line}").trim_end())?;
        }
        writeln!(f)?;
        self.steps.iter().try_for_each(|step| writeln!(f, "{}", step.command))
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Command::Up { servers, flags } => {
                write!(f, "up {servers}")?;
                flags.iter().try_for_each(|flag| write!(f, " {flag}"))
            }
            Command::Load(load) => load.fmt(f),
            Command::StopLoad => f.write_str("stop-load"),
            Command::Wait(time) => write!(f, "wait {}", Time(*time)),
            Command::Measure(measure) => measure.fmt(f),
            Command::Restart { flags } => {
                f.write_str("restart all")?;
                flags.iter().try_for_each(|flag| write!(f, " {flag}"))
            }
            Command::Fault(fault) => fault.fmt(f),
            Command::Try(fault) => write!(f, "try {fault}"),
            Command::Member(member) => member.fmt(f),
            Command::Operate(operate) => operate.fmt(f),
            Command::Expect(expect) => expect.fmt(f),
            Command::Violates(violation) => write!(f, "violates {}", violation.name()),
            Command::Down => f.write_str("down"),
        }
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Load { clients, lasts, reads, keys, rate } = self;
        write!(f, "load {clients} clients")?;
        lasts.map_or(Ok(()), |lasts| write!(f, " for {}", Time(lasts)))?;
        write!(f, " reads {}:{} keys {keys}", reads.0, reads.1)?;
        rate.map_or(Ok(()), |rate| write!(f, " rate {rate}"))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Leader => f.write_str("leader"),
            Target::Follower => f.write_str("follower"),
            Target::Server(server) => server.fmt(f),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Kill(server) => write!(f, "kill {server}"),
            Fault::Stop(server) => write!(f, "stop {server}"),
            Fault::Start(Some(server)) => write!(f, "start {server}"),
            Fault::Start(None) => f.write_str("start all"),
            Fault::CutPower(Some(server)) => write!(f, "cut-power {server}"),
            Fault::CutPower(None) => f.write_str("cut-power all"),
            Fault::Pause { server, lasts } => write!(f, "pause {server} {}", Time(*lasts)),
            Fault::Partition { from, to, is_one_way } => {
                write!(f, "partition {} | {}{}", List(from), List(to), one_way(*is_one_way))
            }
            Fault::Isolate(server) => write!(f, "isolate {server}"),
            Fault::Link { from, to, fault, is_one_way } => {
                write!(f, "link {from} {to}{}{}", LinkOptions(fault), one_way(*is_one_way))
            }
            Fault::Disk { server, fault: DiskFault { stall: true, .. } } => write!(f, "stall-disk {server}"),
            Fault::Disk { server, fault: DiskFault { sync_delay_ms, sync_jitter_ms, .. } } => {
                write!(f, "slow-disk {server} {}", Time(millis(*sync_delay_ms)))?;
                let jitter = millis(*sync_jitter_ms);
                if jitter.is_zero() { Ok(()) } else { write!(f, " jitter {}", Time(jitter)) }
            }
            Fault::FailWrite(server) => write!(f, "fail-write {server}"),
            Fault::Skew { server, percent } => write!(f, "skew {server} {percent}%"),
            Fault::Jump { server, ms } => {
                let sign = if *ms < 0 { '-' } else { '+' };
                write!(f, "jump {server} {sign}{}", Time(Duration::from_millis(ms.unsigned_abs())))
            }
            Fault::MoveLog { server, to } => {
                write!(f, "move-log {server}")?;
                to.as_ref().map_or(Ok(()), |to| write!(f, " {}", to.display()))
            }
            Fault::Data(server, fault) => match fault {
                DataFault::Rot(Damage::Bit) => write!(f, "rot-disk {server}"),
                DataFault::Rot(Damage::Zeros) => write!(f, "rot-disk {server} zeros"),
                DataFault::Rot(Damage::LastSegment) => write!(f, "rot-disk {server} last-segment"),
                DataFault::Wipe => write!(f, "wipe-disk {server}"),
                DataFault::Copy => write!(f, "copy-disk {server}"),
                DataFault::Restore => write!(f, "restore-disk {server}"),
            },
            Fault::EditCluster { server, initial_voters } => {
                let initial_voters: Vec<_> =
                    initial_voters.iter().map(|voter| Target::Server(*voter)).collect();
                write!(f, "edit-cluster {server} {}", List(&initial_voters))
            }
            Fault::Deliver { from, to, place: 1 } => write!(f, "deliver {from} {to}"),
            Fault::Deliver { from, to, place } => write!(f, "deliver {from} {to} {place}"),
            Fault::Drop { from, to, place: 1 } => write!(f, "drop {from} {to}"),
            Fault::Drop { from, to, place } => write!(f, "drop {from} {to} {place}"),
            Fault::Timeout(server) => write!(f, "timeout {server}"),
            Fault::Propose(proposal) => write!(f, "propose {proposal}"),
            Fault::Heal => f.write_str("heal"),
        }
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proposal::Add(server) => write!(f, "add {server}"),
            Proposal::Promote(server) => write!(f, "promote {server}"),
            Proposal::Remove(server) => write!(f, "remove {server}"),
            Proposal::MoveLeader(server) => write!(f, "move-leader {server}"),
        }
    }
}

/// The faults of a link, each after a space.
struct LinkOptions<'a>(&'a LinkFault);

impl fmt::Display for LinkOptions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LinkFault { drop, duplicate, delay_ms, jitter_ms, .. } = *self.0;
        for (name, share) in [("drop", drop), ("duplicate", duplicate)] {
            if share > 0.0 {
                write!(f, " {name} {share}")?;
            }
        }
        for (name, time) in [("delay", millis(delay_ms)), ("jitter", millis(jitter_ms))] {
            if !time.is_zero() {
                write!(f, " {name} {}", Time(time))?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Member::Add(server) => write!(f, "add {server}"),
            Member::Remove(server) => write!(f, "remove {server}"),
            Member::Grow(voters) => write!(f, "grow {voters}"),
            Member::MoveLeader(server) => write!(f, "move-leader {server}"),
            Member::ProposeAdd { server, name } if *name == server.to_string() => {
                write!(f, "propose-add {server}")
            }
            Member::ProposeAdd { server, name } => write!(f, "propose-add {server} as {name}"),
        }
    }
}

impl fmt::Display for Operate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Operate { name, key, value, to } = self;
        match value {
            Some(value) => write!(f, "put {key} {value}")?,
            None => write!(f, "get {key}")?,
        }
        to.map_or(Ok(()), |to| write!(f, " to {to}"))?;
        if name == key { Ok(()) } else { write!(f, " as {name}") }
    }
}

impl fmt::Display for Expect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let within = if self.what == Expected::SameLeader { "for" } else { "within" };
        write!(f, "expect {} {within} {}", self.what, Time(self.within))
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Expected::Leader(None) => f.write_str("leader"),
            Expected::Leader(Some(server)) => write!(f, "leader {server}"),
            Expected::NoLeader => f.write_str("no leader"),
            Expected::AllCaughtUp => f.write_str("all caught up"),
            Expected::Voters(voters) => write!(f, "{voters} voters"),
            Expected::RequestSucceeds => f.write_str("a request succeeds"),
            Expected::Down(server) => write!(f, "{server} down"),
            Expected::Outcome { name, outcome } => match outcome {
                ExpectedOutcome::Done => write!(f, "{name} done"),
                ExpectedOutcome::Failed => write!(f, "{name} failed"),
                ExpectedOutcome::Unknown => write!(f, "{name} unknown"),
                ExpectedOutcome::Read(value) => {
                    write!(f, "{name} reads {}", value.as_deref().unwrap_or("nothing"))
                }
            },
            Expected::Value { key, value, at } => {
                write!(f, "{key} = {}", value.as_deref().unwrap_or("nothing"))?;
                match at {
                    Some(at) => write!(f, " on {at}"),
                    None => f.write_str(" on all"),
                }
            }
            Expected::Truncated(server) => write!(f, "{server} truncated"),
            Expected::Installed(server) => write!(f, "{server} installed a snapshot"),
            Expected::SameLeader => f.write_str("same leader"),
            Expected::LeaderChanges(1) => f.write_str("1 leader change"),
            Expected::LeaderChanges(changes) => write!(f, "{changes} leader changes"),
            Expected::TwoLeaders => f.write_str("two leaders at once"),
        }
    }
}

fn one_way(is_one_way: bool) -> &'static str {
    if is_one_way { " one-way" } else { "" }
}

/// Servers, separated by commas.
struct List<'a>(&'a [Target]);

impl fmt::Display for List<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, target) in self.0.iter().enumerate() {
            write!(f, "{}{target}", if at > 0 { "," } else { "" })?;
        }
        Ok(())
    }
}

/// A duration as the parser reads it, in the largest unit that gives a whole number.
pub struct Time(pub Duration);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.as_micros();
        if micros.is_multiple_of(1_000_000) {
            write!(f, "{}s", micros / 1_000_000)
        } else if micros.is_multiple_of(1000) {
            write!(f, "{}ms", micros / 1000)
        } else {
            write!(f, "{micros}us")
        }
    }
}
