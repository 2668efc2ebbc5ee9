//! Parses scenarios.

use std::path::PathBuf;
use std::time::Duration;

use raftlab_check::nearest::unknown;
use raftlab_node::chaos::DiskFault;
use raftlab_node::wal::Damage;

use super::error::{Mistake, ScenarioError};
use super::words::{Word, Words, server_name};
use super::{
    Command, DataFault, Expect, Expected, ExpectedOutcome, Fault, Group, Load, Member, Operate, Proposal,
    Scenario, Step, Target, VERBS, Verb, Violation,
};
use super::{check, measure, options};

/// Maximum number of servers.
const SERVERS_MAX: u64 = 9;
/// Maximum number of clients.
const CLIENTS_MAX: u32 = 1000;

impl Scenario {
    /// Parses a scenario. `file` is its name in error messages.
    ///
    /// # Errors
    ///
    /// All lines that cannot be parsed. If there are none, all commands in a wrong place, with servers that do not
    /// exist, or that name a program or a path.
    pub fn parse(file: &str, text: &str) -> Result<Scenario, ScenarioError> {
        let scenario = Scenario::parse_recorded(file, text)?;
        let mistakes: Vec<_> = check::harmless(&scenario.steps).collect();
        if mistakes.is_empty() {
            Ok(scenario)
        } else {
            Err(ScenarioError { file: file.to_string(), mistakes })
        }
    }

    /// Parses the scenario of a past run, to which the command line may have added programs and paths. It must not be
    /// played.
    pub(crate) fn parse_recorded(file: &str, text: &str) -> Result<Scenario, ScenarioError> {
        let (mut steps, mut mistakes) = (Vec::new(), Vec::new());
        for (line, text) in (1..).zip(text.lines()) {
            match Command::parse_line(text) {
                Ok(Some(command)) => steps.push(Step { line, command }),
                Ok(None) => {}
                Err(mistake) => mistakes.push((line, mistake)),
            }
        }
        if mistakes.is_empty() {
            mistakes = check::order(&steps).chain(check::servers(&steps)).collect();
        }
        if !mistakes.is_empty() {
            return Err(ScenarioError { file: file.to_string(), mistakes });
        }
        let name = file.rsplit('/').next().unwrap_or(file).trim_end_matches(".scenario").to_string();
        let about = text.lines().map_while(|line| line.strip_prefix('#')).map(str::trim);
        Ok(Scenario { name, about: about.collect::<Vec<_>>().join("\n"), steps })
    }
}

impl Command {
    /// Parses a line. Returns `None` if it is empty or a comment.
    ///
    /// # Errors
    ///
    /// The mistake, with its column.
    pub fn parse_line(line: &str) -> Result<Option<Command>, Mistake> {
        let mut words = Words::of(line);
        if words.is_empty() {
            return Ok(None);
        }
        let known = verb(&mut words, "command", |_| true)?;
        let command = command(known.name, &mut words)?;
        words.end()?;
        Ok(Some(command))
    }
}

/// Parses a verb that `is_meant` accepts. Error messages call it `what`.
fn verb(
    words: &mut Words<'_>,
    what: &str,
    is_meant: impl Fn(&Verb) -> bool,
) -> Result<&'static Verb, Mistake> {
    let word = words.next(&format!("a {what}"))?;
    let known = Verb::named(word.text).filter(|verb| is_meant(verb)).ok_or_else(|| {
        let names: Vec<_> = VERBS.iter().filter(|verb| is_meant(verb)).map(|verb| verb.name).collect();
        Mistake::new(word.column, unknown(what, word.text, names))
    })?;
    words.expects(known);
    Ok(known)
}

/// Parses what follows the verb.
fn command(verb: &str, words: &mut Words<'_>) -> Result<Command, Mistake> {
    Ok(match verb {
        "up" => {
            let servers = words.number("a number of servers", 1, SERVERS_MAX)?;
            Command::Up { servers, flags: words.rest().map(|word| word.text.to_string()).collect() }
        }
        "load" => Command::Load(load(words)?),
        "stop-load" => Command::StopLoad,
        "wait" => Command::Wait(words.time()?),
        "put" => {
            let (key, value) = (words.word("a key")?, words.word("a value")?);
            Command::Operate(operate(words, key, Some(value))?)
        }
        "get" => {
            let key = words.word("a key")?;
            Command::Operate(operate(words, key, None)?)
        }
        "measure" => Command::Measure(measure::measure(words)?),
        "restart" => Command::Restart { flags: restart(words)? },
        "expect" => Command::Expect(expect(words)?),
        "violates" => {
            let word = words.next("the property to violate")?;
            Command::Violates(match word.text {
                "linearizability" => Violation::Linearizability,
                "safety" => Violation::Safety,
                other => {
                    let known = ["linearizability", "safety"];
                    return Err(Mistake::new(word.column, unknown("property to violate", other, known)));
                }
            })
        }
        "down" => Command::Down,
        "try" => {
            let verb = self::verb(words, "fault", |verb| verb.group == Group::Fault)?;
            Command::Try(fault(verb.name, words)?)
        }
        "add" => Command::Member(Member::Add(words.name()?)),
        "remove" => Command::Member(Member::Remove(words.target()?)),
        "grow" => Command::Member(Member::Grow(words.number("a number of voters", 1, SERVERS_MAX)?)),
        "propose-add" => {
            let server = words.name()?;
            let name = if words.take("as") { words.word("a name")? } else { server.to_string() };
            Command::Member(Member::ProposeAdd { server, name })
        }
        "move-leader" => Command::Member(Member::MoveLeader(words.target()?)),
        fault => Command::Fault(self::fault(fault, words)?),
    })
}

fn fault(verb: &str, words: &mut Words<'_>) -> Result<Fault, Mistake> {
    Ok(match verb {
        "kill" => Fault::Kill(words.target()?),
        "stop" => Fault::Stop(words.target()?),
        "start" => Fault::Start(if words.take("all") { None } else { Some(words.name()?) }),
        "cut-power" => Fault::CutPower(if words.take("all") { None } else { Some(words.target()?) }),
        "pause" => Fault::Pause { server: words.target()?, lasts: words.time()? },
        "partition" => {
            // `/` can replace `|`, which has to be quoted in a shell.
            let bars = ["|", "/", "one-way"];
            let from = words.targets(&bars)?;
            let bar = words.next("`|` and the other side")?;
            if !bars[..2].contains(&bar.text) {
                return Err(words.wrong(bar, "the `|` between two sides"));
            }
            let to = words.targets(&bars)?;
            let both = to.iter().find(|target| from.contains(target));
            if let Some(Target::Server(both)) = both {
                return Err(Mistake::new(bar.column, format!("{both} is on both sides")));
            }
            Fault::Partition { from, to, is_one_way: options::one_way(words)? }
        }
        "isolate" => Fault::Isolate(words.target()?),
        "link" => {
            let (from, to) = (words.target()?, words.target()?);
            let (fault, is_one_way) = options::link(words)?;
            Fault::Link { from, to, fault, is_one_way }
        }
        "slow-disk" => {
            let (server, sync_delay_ms) = (words.target()?, options::ms(words.time()?));
            let jitter = if words.take("jitter") { words.time()? } else { Duration::ZERO };
            let fault = DiskFault { sync_delay_ms, sync_jitter_ms: options::ms(jitter), stall: false };
            Fault::Disk { server, fault }
        }
        "stall-disk" => {
            Fault::Disk { server: words.target()?, fault: DiskFault { stall: true, ..DiskFault::default() } }
        }
        "fail-write" => Fault::FailWrite(words.target()?),
        "skew" => Fault::Skew { server: words.target()?, percent: words.percent()? },
        "jump" => Fault::Jump { server: words.target()?, ms: words.signed_ms()? },
        "move-log" => {
            let server = words.target()?;
            let to = words.peek().map(|_| words.next("a directory")).transpose()?;
            Fault::MoveLog { server, to: to.map(|word| PathBuf::from(word.text)) }
        }
        "rot-disk" => Fault::Data(words.target()?, DataFault::Rot(damage(words)?)),
        "wipe-disk" => Fault::Data(words.target()?, DataFault::Wipe),
        "copy-disk" => Fault::Data(words.target()?, DataFault::Copy),
        "restore-disk" => Fault::Data(words.target()?, DataFault::Restore),
        "edit-cluster" => Fault::EditCluster { server: words.name()?, initial_voters: words.names()? },
        "deliver" => Fault::Deliver { from: words.target()?, to: words.target()?, place: place(words)? },
        "drop" => Fault::Drop { from: words.target()?, to: words.target()?, place: place(words)? },
        "timeout" => Fault::Timeout(words.target()?),
        "propose" => Fault::Propose(proposal(words)?),
        // A test makes sure that every verb has an arm.
        _ => Fault::Heal,
    })
}

/// Parses a kind of damage. The default is a flipped bit.
fn damage(words: &mut Words<'_>) -> Result<Damage, Mistake> {
    let Some(word) = words.peek().map(|_| words.next("a kind of damage")).transpose()? else {
        return Ok(Damage::Bit);
    };
    match word.text {
        "zeros" => Ok(Damage::Zeros),
        "last-segment" => Ok(Damage::LastSegment),
        other => Err(Mistake::new(word.column, unknown("kind of damage", other, ["zeros", "last-segment"]))),
    }
}

/// Parses the place of a message among those on its link. The default is 1, the oldest.
fn place(words: &mut Words<'_>) -> Result<usize, Mistake> {
    let place = words.peek().map(|_| words.number_u32("the place of a message", 1, 1000)).transpose()?;
    Ok(place.map_or(1, |place| place as usize))
}

fn proposal(words: &mut Words<'_>) -> Result<Proposal, Mistake> {
    let word = words.next("`add`, `promote`, `remove` or `move-leader`")?;
    let kind: fn(_) -> _ = match word.text {
        "add" => Proposal::Add,
        "promote" => Proposal::Promote,
        "remove" => Proposal::Remove,
        "move-leader" => Proposal::MoveLeader,
        other => {
            let known = ["add", "promote", "remove", "move-leader"];
            return Err(Mistake::new(word.column, unknown("change to propose", other, known)));
        }
    };
    words.name().map(kind)
}

fn load(words: &mut Words<'_>) -> Result<Load, Mistake> {
    let clients = words.number_u32("a number of clients", 1, CLIENTS_MAX)?;
    if !words.take("clients") && !words.take("client") {
        let word = words.next("`clients`")?;
        return Err(words.wrong(word, "`clients`"));
    }
    options::load(words, Load { clients, ..Load::default() })
}

/// Parses `all` and flags.
fn restart(words: &mut Words<'_>) -> Result<Vec<String>, Mistake> {
    let all = words.next("`all`")?;
    if all.text != "all" {
        return Err(words.wrong(all, "`all`"));
    }
    match words.peek().filter(|word| !word.text.starts_with("--")) {
        Some(word) => Err(words.wrong(word, "a flag of `node` such as --read-mode")),
        None => Ok(words.rest().map(|word| word.text.to_string()).collect()),
    }
}

fn operate(words: &mut Words<'_>, key: String, value: Option<String>) -> Result<Operate, Mistake> {
    let to = if words.take("to") { Some(words.target()?) } else { None };
    let name = if words.take("as") { words.word("a name")? } else { key.clone() };
    Ok(Operate { name, key, value, to })
}

/// Parses an expectation that starts with the name of a request, a key or a server.
fn expect_of(words: &mut Words<'_>, subject: Word<'_>) -> Result<Option<Expected>, Mistake> {
    let name = subject.text.to_string();
    let outcome = |outcome| Expected::Outcome { name: name.clone(), outcome };
    let server = || server_name(subject.text).map_err(|error| Mistake::new(subject.column, error));
    let value = |text: String| (text != "nothing").then_some(text);
    let verb = words.peek().map_or("", |word| word.text);
    let known = ["done", "failed", "unknown", "reads", "=", "truncated", "installed", "down"];
    if !known.contains(&verb) || !words.take(verb) {
        return Ok(None);
    }
    Ok(Some(match verb {
        "done" => outcome(ExpectedOutcome::Done),
        "failed" => outcome(ExpectedOutcome::Failed),
        "unknown" => outcome(ExpectedOutcome::Unknown),
        "reads" => outcome(ExpectedOutcome::Read(value(words.word("a value, or `nothing`,")?))),
        "=" => {
            let value = value(words.word("a value, or `nothing`,")?);
            let at = if words.take("on") && !words.take("all") { Some(words.name()?) } else { None };
            Expected::Value { key: name, value, at }
        }
        "truncated" => Expected::Truncated(server()?),
        "installed" => {
            let server = server()?;
            // Older scenarios leave out these two words.
            _ = words.take("a") && words.take("snapshot");
            Expected::Installed(server)
        }
        _ => Expected::Down(server()?),
    }))
}

fn expect(words: &mut Words<'_>) -> Result<Expect, Mistake> {
    let what = words.next("what is expected")?;
    let what = match what.text {
        "leader" => {
            let is_named = words.peek().is_some_and(|word| word.text != "within");
            Expected::Leader(if is_named { Some(words.name()?) } else { None })
        }
        "no" if words.take("leader") => Expected::NoLeader,
        // `all agree`, `progress`, `2 leaders`, `steady` and `two at once` are older names of the conditions beside them.
        "all" if words.take("agree") || (words.take("caught") && words.take("up")) => Expected::AllCaughtUp,
        "a" if words.take("request") && words.take("succeeds") => Expected::RequestSucceeds,
        "progress" => Expected::RequestSucceeds,
        number if number.starts_with(|c: char| c.is_ascii_digit()) && words.take("voters") => {
            let voters = number.parse().ok().filter(|voters| (1..=SERVERS_MAX).contains(voters));
            Expected::Voters(voters.ok_or_else(|| words.wrong(what, "a number of voters from 1 to 9"))?)
        }
        number if number.starts_with(|c: char| c.is_ascii_digit()) && words.take("leaders") => {
            let leaders = number.parse().ok().filter(|leaders| (2..=1000).contains(leaders));
            let leaders: u64 =
                leaders.ok_or_else(|| words.wrong(what, "a number of leaders from 2 to 1000"))?;
            Expected::LeaderChanges(leaders - 1)
        }
        number if number.starts_with(|c: char| c.is_ascii_digit()) && words.take("leader") => {
            if !words.take("change") && !words.take("changes") {
                let word = words.next("`changes`")?;
                return Err(words.wrong(word, "`changes`, after a number and `leader`"));
            }
            let changes = number.parse().ok().filter(|changes| (1..1000).contains(changes));
            Expected::LeaderChanges(
                changes.ok_or_else(|| words.wrong(what, "a number of changes from 1 to 999"))?,
            )
        }
        "same" if words.take("leader") => Expected::SameLeader,
        "steady" => Expected::SameLeader,
        "two" if words.take("at") || words.take("leaders") => {
            words.take("at");
            let once = words.next("`once`")?;
            if once.text != "once" {
                return Err(words.wrong(once, "`once`, after `two leaders at`"));
            }
            Expected::TwoLeaders
        }
        other => {
            if let Some(expected) = expect_of(words, what)? {
                expected
            } else {
                let known = [
                    "leader",
                    "no leader",
                    "all caught up",
                    "5 voters",
                    "a request succeeds",
                    "1 leader change",
                    "two leaders at once",
                    "same leader",
                ];
                return Err(Mistake::new(what.column, unknown("condition", other, known)));
            }
        }
    };
    let within = words.next("`within` and a time")?;
    if within.text != "within" && !(within.text == "for" && what == Expected::SameLeader) {
        return Err(words.wrong(within, "`within`, before a time"));
    }
    Ok(Expect { what, within: words.time()? })
}
