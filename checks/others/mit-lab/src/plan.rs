//! A scenario as the driver reads it. The lab's interface allows only a part of the scenario language.

use std::time::Duration;

use raftlab_common::{Failure, duration};
use raftlab_replica::chaos::{LinkFault, millis};
use raftlab_scenario::{
    Command, Expect, Expected, ExpectedOutcome, Fault, Operate, Scenario, Statement, Target,
};
use raftlab_workload::operation::Action;
use serde::Serialize;
use serde_json::{Value, json};

use crate::checkout::Edition;

/// Flag of `up`: the service takes a snapshot at each index that is a multiple of this number.
pub const SNAPSHOTS: &str = "--snapshot-count";
/// Flag of `up`: for this long, goroutines may be paused before they take a lock.
pub const PAUSES: &str = "--buggify";
/// Flag of `up`: if `true`, a slow link delays requests as much as replies.
pub const LATE_REQUESTS: &str = "--reorder";
/// Flag of `up`: if `true`, an `expect` that fails only ends the run.
pub const LENIENT: &str = "--lenient";

/// Amount of detail in a record. It has no influence on the run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// Only what the judge needs.
    Verdict,
    /// Messages and logs, too.
    Trace,
}

/// Input of the driver. Durations are in nanoseconds.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[expect(
    clippy::struct_excessive_bools,
    reason = "these are independent settings"
)]
pub struct Plan {
    pub seed: u64,
    servers: u64,
    snapshot_count: u32,
    pauses_until: u64,
    delays_requests: bool,
    /// True if a crash stops all goroutines of the server, and false if it calls `Kill`.
    kills_process: bool,
    /// True if the service calls `CondInstallSnapshot`.
    asks_to_install: bool,
    is_detailed: bool,
    steps: Vec<Value>,
}

impl Plan {
    /// Translates a scenario for the driver in Go. Fails if it has a line that this edition of the lab cannot play.
    pub fn new(scenario: &Scenario, edition: Edition, detail: Detail) -> Result<Plan, Failure> {
        let (servers, flags) = scenario.founding();
        let mut plan = Plan {
            seed: scenario.seed().unwrap_or(1),
            servers,
            snapshot_count: 0,
            pauses_until: 0,
            delays_requests: false,
            kills_process: edition == Edition::Of2026,
            asks_to_install: matches!(edition, Edition::Of2021 | Edition::Of2022),
            is_detailed: detail == Detail::Trace,
            steps: Vec::new(),
        };

        let refuse = |what: String| {
            Failure::data(format!(
                "{}: `{what}` is not possible with this lab; checks/others/mit-lab/README.md lists what is",
                scenario.name
            ))
        };
        for flag in flags.chunks(2) {
            plan.set(flag, edition)
                .ok_or_else(|| refuse(flag.join(" ")))?;
        }
        for (position, Statement { command, .. }) in scenario.statements.iter().enumerate() {
            if !matches!(
                command,
                Command::Up { .. } | Command::Seed(_) | Command::Down
            ) {
                let mut step =
                    step(command, scenario).ok_or_else(|| refuse(command.to_string()))?;
                step["Statement"] = position.into();
                plan.steps.push(step);
            }
        }
        Ok(plan)
    }

    fn set(&mut self, flag: &[String], edition: Edition) -> Option<()> {
        let [name, value] = flag else { return None };
        match name.as_str() {
            SNAPSHOTS if edition > Edition::Until2020 => {
                self.snapshot_count = value.parse().ok()?;
            }
            PAUSES => self.pauses_until = nanos(duration(value).ok()?),
            LATE_REQUESTS => self.delays_requests = value.parse().ok()?,
            LENIENT if value.parse::<bool>().is_ok() => {}
            _ => return None,
        }
        Some(())
    }
}

/// Returns whether a scenario sets a flag to something other than `0` or `false`.
pub fn has_flag(scenario: &Scenario, name: &str) -> bool {
    let (_, flags) = scenario.founding();
    let mut flags = flags.chunks_exact(2);
    flags.any(|flag| flag[0] == name && flag[1] != "0" && flag[1] != "false")
}

/// Returns the scenario with another seed.
pub fn with_seed(scenario: &Scenario, seed: u64) -> Scenario {
    let mut scenario = scenario.clone();
    let statements = &mut scenario.statements;
    statements.retain(|statement| !matches!(statement.command, Command::Seed(_)));
    let command = Command::Seed(seed);
    statements.insert(1, Statement { line: 2, command });
    scenario
}

fn step(command: &Command, scenario: &Scenario) -> Option<Value> {
    match command {
        Command::Wait(time) => Some(json!({ "Action": "wait", "Time": nanos(*time) })),
        Command::Operate(operate) => {
            let receiver = operate.to.unwrap_or(Target::Leader).to_string();
            Some(json!({ "Action": "put", "Servers": [receiver], "Write": write(operate)? }))
        }
        Command::Member(raftlab_scenario::Member::MoveLeader(server)) => {
            Some(json!({ "Action": "move-leader", "Servers": [server.to_string()] }))
        }
        Command::Fault(fault) | Command::Try(fault) => fault_step(fault),
        Command::Expect(expect) => expect_step(expect, scenario),
        _ => None,
    }
}

fn write(operate: &Operate) -> Option<Value> {
    let Action::Put(value) = &operate.action else {
        return None;
    };
    Some(json!({ "Name": operate.name, "Key": operate.key, "Value": value }))
}

fn fault_step(fault: &Fault) -> Option<Value> {
    let names = |targets: &[Target]| targets.iter().map(Target::to_string).collect::<Vec<_>>();
    let all = || vec!["all".to_string()];
    let at_servers = |action, servers| json!({ "Action": action, "Servers": servers });
    let link = |side, other_side, fault: LinkFault, is_one_way| {
        let fault = json!({
            "IsCut": fault.cut,
            "Drop": fault.drop,
            "Delay": nanos(millis(fault.delay_ms)),
            "Jitter": nanos(millis(fault.jitter_ms)),
        });
        json!({ "Action": "link", "Servers": side, "Others": other_side, "Fault": fault, "IsOneWay": is_one_way })
    };
    let cut = LinkFault {
        cut: true,
        ..LinkFault::default()
    };

    Some(match fault {
        Fault::Kill(server) | Fault::CutPower(Some(server)) => {
            at_servers("kill", names(&[*server]))
        }
        Fault::CutPower(None) => at_servers("kill", all()),
        Fault::Start(Some(server)) => at_servers("start", vec![server.to_string()]),
        Fault::Start(None) => at_servers("start", all()),
        Fault::Isolate(server) => link(names(&[*server]), all(), cut, false),
        Fault::Partition {
            from,
            to,
            is_one_way,
        } => link(names(from), names(to), cut, *is_one_way),
        Fault::Link {
            from,
            to,
            fault,
            is_one_way,
        } if fault.duplicate == 0.0 => link(names(&[*from]), names(&[*to]), *fault, *is_one_way),
        Fault::Heal => link(all(), all(), LinkFault::default(), false),
        _ => return None,
    })
}

fn expect_step(expect: &Expect, scenario: &Scenario) -> Option<Value> {
    let write_named = |name: &str| {
        let mut statements = scenario.statements.iter();
        statements.find_map(|statement| match &statement.command {
            Command::Operate(operate) if operate.name == name => write(operate),
            _ => None,
        })
    };

    let (action, server, write) = match &expect.what {
        Expected::Leader(server) => ("expect-leader", *server, Value::Null),
        Expected::RequestSucceeds => ("expect-success", None, Value::Null),
        Expected::AllCaughtUp => ("expect-caught-up", None, Value::Null),
        Expected::Value { key, value, at } => {
            ("expect-value", *at, json!({ "Key": key, "Value": value }))
        }
        Expected::Outcome {
            name,
            outcome: ExpectedOutcome::Done,
        } => ("expect-done", None, write_named(name)?),
        Expected::Outcome {
            name,
            outcome: ExpectedOutcome::Unknown,
        } => ("expect-unknown", None, write_named(name)?),
        _ => return None,
    };
    let servers = server.map_or("all".to_string(), |server| server.to_string());
    Some(
        json!({ "Action": action, "Servers": [servers], "Write": write, "Time": nanos(expect.within) }),
    )
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
