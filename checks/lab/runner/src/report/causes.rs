//! The cause of an outage.
//!
//! That is a set of faults that leaves no working cluster, by `conditions.rs`, or none around the present
//! leader, and from which no fault can be left out. Faults that make their part only unreliable are blamed only where
//! the others do not explain the outage. If nothing explains most of it, its cause is not known.

use std::collections::BTreeSet;

use raftlab_api::role::Role;
use raftlab_common::format::{duration, enumerated};
use raftlab_scenario::{Command, DataFault, Fault};
use serde::Serialize;

use super::conditions::{Condition, Conditions, Damage, Loss};
use super::failovers::Failover;
use super::outages::union_within;
use crate::monitoring::Span;
use crate::record::fault_windows::{FaultKind, FaultWindow};
use crate::record::{Change, Record};

/// Number of election timeouts that a cluster may need to recover, after a fault has ended or has deposed its leader.
const RECOVERY_TIMEOUTS: u64 = 4;

/// The reason for an outage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// Effect of the faults.
    pub effect: Effect,
    /// Indexes of the faults in [`Record::changes`], in order. A planned change of leader has none.
    pub faults: Vec<usize>,
}

/// The effect of faults on a cluster. Of several effects in one outage, the last variant is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// The leader has handed over, or has removed itself.
    Planned,
    /// A follower has started an election, although the leader was working.
    Election,
    /// The leader was too slow, or its messages were.
    StalledLeader,
    /// The leader has ended, or was cut off.
    LostLeader,
    /// Each majority had a server or a link that was too slow, or lost too much.
    SlowMajority,
    /// No majority was left.
    LostMajority,
}

/// A majority that could have worked during an outage, for longer than a recovery takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UnusedMajority {
    /// Its servers, which no fault impairs.
    pub servers: Vec<String>,
    /// Period in which it was not used.
    pub span: Span,
    /// The server that holds it back, if that is known.
    pub hindrance: Option<Hindrance>,
}

/// A server outside a healthy majority that keeps it from working.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Hindrance {
    /// Name of the server.
    pub server: String,
    /// True if it stays leader, false if it starts one election after the other.
    pub is_leader: bool,
    /// Indexes in [`Record::changes`] of the faults that impair it.
    pub faults: Vec<usize>,
}

/// A period that some faults explain.
struct Explained {
    span: Span,
    cause: Cause,
}

impl Cause {
    /// Describes the cause, as in "`kill n1` and `kill n2` took away the majority".
    pub fn describe(&self, record: &Record) -> String {
        let effect = match self.effect {
            Effect::Planned => return "a planned change of leader".into(),
            Effect::Election => "made a follower depose the leader",
            Effect::StalledLeader => "stalled the leader",
            Effect::LostLeader => "took away the leader",
            Effect::SlowMajority => "left no majority that answers in time",
            Effect::LostMajority => "took away the majority",
        };

        format!("{} {effect}", names(record, &self.faults))
    }
}

impl UnusedMajority {
    /// Describes the majority and what holds it back, without a full stop. Leaves out the faults if all were `named`.
    pub fn describe(&self, record: &Record, named: &[usize]) -> String {
        let servers = enumerated(self.servers.clone());
        let verb = if self.servers.len() == 1 { "is" } else { "are" };
        let healthy = format!(
            "For {}, {servers} {verb} a healthy majority",
            duration(self.span.us())
        );
        let Some(Hindrance {
            server,
            is_leader,
            faults,
        }) = &self.hindrance
        else {
            return healthy;
        };

        let deed = if *is_leader {
            "stays leader"
        } else {
            "keeps starting elections"
        };
        if faults.iter().all(|index| named.contains(index)) {
            format!("{healthy}, but {server} {deed}")
        } else {
            format!(
                "{healthy}, but {server} {deed}, impaired by {}",
                names(record, faults)
            )
        }
    }
}

/// Lists changes by their indexes, as the scenario has written them. One line of a scenario can be several changes.
pub(super) fn names(record: &Record, changes: &[usize]) -> String {
    let mut names = Vec::new();
    for index in changes {
        let name = quoted(record, &record.changes[*index]);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    enumerated(names)
}

/// Returns a change as the scenario has written it, in backticks. A server's stop can be a part of a command such as
/// `restart all`.
fn quoted(record: &Record, change: &Change) -> String {
    match record.command_of(change) {
        Some(command @ (Command::Restart { .. } | Command::Fault(Fault::MoveLog { .. }))) => {
            format!("`{command}`")
        }
        _ => format!("`{change}`"),
    }
}

impl Conditions<'_> {
    /// Returns the cause of an `outage` and the time at which it took effect, or `None` if it is not known.
    pub fn cause_of(&self, outage: Span, failovers: &[Failover]) -> Option<(Cause, u64)> {
        let mut explained = self.blockages(outage, Damage::Broken, &[]);

        // Unreliable parts are to blame if the rest explains too little, or if they leave no majority for long.
        let is_explained = self.explains_most(&explained, outage);
        let mut unreliable = self.blockages(outage, Damage::Unreliable, &explained);
        unreliable.retain(|Explained { span, cause }| {
            let has_majority = || {
                self.at(span.from_us)
                    .with(Damage::Broken)
                    .majority()
                    .is_some()
            };
            let is_long = span.us() > self.recovery_us(span.from_us);
            !is_explained || (cause.effect == Effect::SlowMajority && is_long && has_majority())
        });
        explained.extend(unreliable);
        if !self.explains_most(&explained, outage) {
            explained.extend(self.failovers(outage, failovers));
        }
        if !self.explains_most(&explained, outage) {
            return None;
        }

        let causes = || explained.iter().map(|part| &part.cause);
        let mut faults: Vec<_> = causes().flat_map(|cause| cause.faults.clone()).collect();
        faults.sort_unstable();
        faults.dedup();
        let effect = causes().map(|cause| cause.effect).max()?;
        let began_us = explained.iter().map(|part| part.span.from_us).min()?;
        Some((Cause { effect, faults }, began_us))
    }

    /// Returns the healthy majority that an `outage` has left unused for the longest time, unless a recovery takes as long.
    pub fn unused_majority(&self, outage: Span) -> Option<UnusedMajority> {
        let (servers, span) = self
            .healthy_majorities(outage)
            .into_iter()
            .max_by_key(|(servers, span)| (span.us(), servers.len()))?;
        if span.us() <= self.recovery_us(span.until_us) {
            return None;
        }

        let typical = self
            .periods(span)
            .into_iter()
            .max_by_key(|period| period.us())?;
        let condition = self.at(typical.from_us);
        Some(UnusedMajority {
            hindrance: self.hindrance(&condition, &servers, span),
            servers: servers.into_iter().map(String::from).collect(),
            span,
        })
    }

    /// Returns the majorities of an `outage`, each with a period throughout which those same servers could have worked.
    fn healthy_majorities(&self, outage: Span) -> Vec<(Vec<&str>, Span)> {
        let with_majority = |period: Span| Some((self.at(period.from_us).majority()?, period));
        let periods = self.periods(outage).into_iter();
        let healthy: Vec<_> = periods.filter_map(with_majority).collect();
        let majorities: BTreeSet<_> = healthy.iter().map(|(servers, _)| servers).collect();

        let mut found = Vec::new();
        for majority in majorities {
            let periods = healthy
                .iter()
                .filter(|(servers, _)| majority.iter().all(|server| servers.contains(server)))
                .map(|(_, period)| *period);
            for span in union_within(periods.collect(), outage, &[]) {
                found.push((majority.clone(), span));
            }
        }
        found
    }

    /// Returns the server that keeps the `healthy` ones from working during a `span`, if there is one.
    fn hindrance(
        &self,
        condition: &Condition<'_>,
        healthy: &[&str],
        span: Span,
    ) -> Option<Hindrance> {
        let of = |server: &str, is_leader, windows: Vec<&FaultWindow>| Hindrance {
            server: server.into(),
            is_leader,
            faults: windows.iter().map(|window| window.index).collect(),
        };
        let faults = condition.faults_behind(&[], Condition::is_leader_blocked);
        let is_running = faults.iter().all(|window| window.kind != FaultKind::Down);
        if let Some(leader) = condition
            .leader
            .filter(|_| is_running && !faults.is_empty())
        {
            return Some(of(leader, true, faults));
        }

        let elections = self.record.monitoring.events.iter().filter(|line| {
            span.covers(line.at_us)
                && line.role() == Some(Role::Candidate)
                && !healthy.contains(&line.event.server.as_str())
        });
        // A single election is part of any recovery.
        let mut seen = BTreeSet::new();
        let candidate = elections
            .map(|line| line.event.server.as_str())
            .find(|server| !seen.insert(*server))?;
        let is_outside = |condition: &Condition<'_>| condition.majority_of(candidate).is_none();
        Some(of(
            candidate,
            false,
            condition.faults_behind(&[], is_outside),
        ))
    }

    /// Returns the periods in which faults have left no majority, or have frozen the leader.
    pub fn certain_outages(&self, observed: Span) -> Vec<Span> {
        let is_blocked = |period: &Span| {
            let condition = self.at(period.from_us).with(Damage::Broken);
            let is_leader_paused = condition.losses.iter().any(|Loss { window, .. }| {
                window.kind == FaultKind::Pause
                    && condition
                        .leader
                        .is_some_and(|leader| window.change.is_at(leader))
            });
            is_leader_paused || !condition.faults_behind(&[], has_no_majority).is_empty()
        };
        self.periods(observed)
            .into_iter()
            .filter(is_blocked)
            .collect()
    }

    /// Returns the voters that the leader must do without at some time, and the indexes of the faults behind that.
    pub fn absent_voters(&self, at_us: u64) -> (Vec<String>, Vec<usize>) {
        let condition = self.at(at_us).with(Damage::Broken);
        let (mut absent, mut faults) = (Vec::new(), Vec::new());
        let Some((leader, members)) = condition.leader.zip(condition.members()) else {
            return (absent, faults);
        };

        for voter in &members.voters {
            let is_absent = |condition: &Condition<'_>| {
                !condition
                    .obstacles()
                    .partners(leader, &members.voters)
                    .contains(&voter.as_str())
            };
            if let Some(window) = condition.faults_behind(&[], is_absent).first() {
                absent.push(voter.clone());
                faults.push(self.origin(window.index, Span::new(at_us, at_us)));
            }
        }
        (absent, faults)
    }

    /// Returns the time that a cluster may need to recover, in microseconds.
    fn recovery_us(&self, at_us: u64) -> u64 {
        RECOVERY_TIMEOUTS * self.record.election_timeout_us(at_us)
    }

    /// Returns whether some periods, with the recovery after each, cover at least half of an `outage`.
    fn explains_most(&self, explained: &[Explained], outage: Span) -> bool {
        let with_recovery = |Explained { span, .. }: &Explained| {
            Span::new(
                span.from_us,
                span.until_us + self.recovery_us(span.until_us),
            )
        };
        let covered = union_within(explained.iter().map(with_recovery).collect(), outage, &[]);
        let covered_us: u64 = covered.into_iter().map(Span::us).sum();
        covered_us > 0 && 2 * covered_us >= outage.us()
    }

    /// Returns the periods of an `outage` in which faults with at least this `damage` have blocked the cluster. Where
    /// there is a choice, it names the faults of the `earlier` explanations.
    fn blockages(&self, outage: Span, damage: Damage, earlier: &[Explained]) -> Vec<Explained> {
        let mut explained: Vec<Explained> = Vec::new();
        for span in self.periods(outage) {
            // A fault that is over before anybody times out can cause only an outage of about its own length.
            let timeout_us = self.record.election_timeout_us(span.from_us);
            let shortest_us = (timeout_us / 2).min(outage.us() / 4);
            let condition = self.at(span.from_us).with(damage).lasting(shortest_us);

            let parts = earlier.iter().chain(&explained);
            let named: Vec<_> = parts.flat_map(|part| &part.cause.faults).copied().collect();
            let is_majority_lost = has_no_majority(&condition);
            let mut windows = if is_majority_lost {
                condition.faults_behind(&named, has_no_majority)
            } else {
                condition.faults_behind(&named, Condition::is_leader_blocked)
            };
            if windows.is_empty() {
                continue;
            }

            if damage == Damage::Unreliable && is_majority_lost {
                // Nobody can tell which of several slow disks the majority has waited for.
                let all = condition.losses.iter().map(|loss| loss.window);
                windows.extend(all.filter(|window| window.kind == FaultKind::Disk));
            }
            let is_stall = windows
                .iter()
                .all(|window| matches!(window.kind, FaultKind::Pause | FaultKind::Disk));
            let effect = match damage {
                Damage::Broken if is_majority_lost => Effect::LostMajority,
                Damage::Broken if !is_stall => Effect::LostLeader,
                _ if is_majority_lost => Effect::SlowMajority,
                _ => Effect::StalledLeader,
            };

            let mut faults: Vec<_> = windows
                .iter()
                .map(|window| self.origin(window.index, span))
                .collect();
            faults.extend(self.reconfiguration(span).filter(|_| explained.is_empty()));
            let cause = Cause { effect, faults };
            explained.push(Explained { span, cause });
        }
        explained
    }

    /// Returns the changes of leader within an `outage` that have a known cause.
    fn failovers(&self, outage: Span, failovers: &[Failover]) -> Vec<Explained> {
        let mut explained = Vec::new();
        for failover in failovers {
            let until_us = failover
                .next
                .as_ref()
                .map_or(failover.at_us, |next| next.span.from_us);
            let effect = match failover.fault {
                _ if until_us < outage.from_us || outage.until_us < failover.at_us => continue,
                _ if failover.is_planned => Effect::Planned,
                Some(index) if self.record.changes[index].is_down() => Effect::LostLeader,
                Some(_) if failover.is_direct => Effect::StalledLeader,
                Some(_) => Effect::Election,
                None => continue,
            };
            let faults = failover
                .faults
                .iter()
                .map(|index| self.origin(*index, outage))
                .collect();
            explained.push(Explained {
                span: Span::new(failover.at_us.min(outage.from_us), failover.at_us),
                cause: Cause { effect, faults },
            });
        }
        explained
    }

    /// Returns the index of the change that is to blame for the fault with this `index`, during a `span`. If its server
    /// has ended by itself, or has refused to start, that is the earlier damage to its disk.
    fn origin(&self, index: usize, span: Span) -> usize {
        let fault = &self.record.changes[index];
        let changes = self.record.changes.iter().enumerate();
        let of_server = changes.filter(|(_, change)| change.server == fault.server);

        let has_failed = |(later, change): &(usize, &Change)| {
            change.failure().is_some() && *later >= index && change.at_us < span.until_us
        };
        let is_damage = |change: &Change| match change.fault() {
            Some(Fault::Data(_, fault)) => *fault != DataFault::Copy,
            other => matches!(other, Some(Fault::FailWrite(_))),
        };
        let damage = of_server.clone().find(has_failed).and_then(|(failed, _)| {
            let mut earlier = of_server.filter(|(earlier, _)| *earlier < failed);
            earlier.rfind(|(_, change)| is_damage(change))
        });
        match damage {
            Some((origin, _)) if fault.is_down() => origin,
            _ => index,
        }
    }

    /// Returns the index of the request that has changed the configuration at the start of a `span`, if one has.
    fn reconfiguration(&self, span: Span) -> Option<usize> {
        let is_request = |change: &Change| {
            change.at_us <= span.from_us && matches!(change.fault(), Some(Fault::Propose(_)))
        };
        let index = self.record.changes.iter().rposition(is_request);
        index.filter(|_| self.is_reconfigured_at(span.from_us))
    }
}

fn has_no_majority(condition: &Condition<'_>) -> bool {
    condition.majority().is_none()
}
