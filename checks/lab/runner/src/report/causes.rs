//! The cause of an outage.
//!
//! A cluster works if some voter can lead, and exchanges messages with a majority that can store entries. Each fault
//! takes away some of these *parts*: a server, a link, or an election timer. The cause of an outage is a set of faults
//! that leaves no working cluster, or none around the present leader, and from which no fault can be left out.
//!
//! Some faults make their part only unreliable, such as a slow disk. These are blamed only if the others do not explain
//! the outage. If nothing explains most of it, its cause is not known.

use std::collections::BTreeMap;

use raftlab_common::format::{enumerated, float};
use raftlab_common::micros;
use raftlab_core::ServerId;
use raftlab_monitoring::Span;
use raftlab_monitoring::roles::leader_at;
use raftlab_replica::faults::chaos::LinkFault;
use raftlab_replica::network::wire::PACKET_BYTES;
use raftlab_scenario::{DataFault, Fault, Injection};
use serde::Serialize;

use super::Analysis;
use super::configurations::Members;
use super::failovers::quoted;
use super::outages::union_within;
use crate::record::fault_windows::{FaultKind, FaultWindow};
use crate::record::{Change, Record};

/// Number of election timeouts that a cluster may need to recover, after a fault has ended or has deposed its leader.
const RECOVERY_TIMEOUTS: u64 = 4;

/// Share of its messages that a link must lose to be unreliable.
const LOSS_MIN: f64 = 0.25;

/// Speed in percent below which a clock keeps its server from campaigning in time.
const CLOCK_PERCENT_MIN: f64 = 25.0;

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

/// Something that a working cluster may need.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Server(String),
    ElectionTimer(String),
    /// Sender and receiver.
    Link(String, String),
}

/// The degree to which a fault damages a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Damage {
    None,
    Unreliable,
    Broken,
}

/// A part that a fault has taken away.
#[derive(Clone)]
struct Loss<'a> {
    part: Part,
    window: &'a FaultWindow,
}

/// A period that some faults explain.
struct Explained {
    span: Span,
    cause: Cause,
}

/// The faults of a run, and the cluster that they have hit.
pub(super) struct Faults<'a> {
    record: &'a Record,
    analysis: &'a Analysis,
    /// Each configuration that a server has adopted, in order, with the time in microseconds.
    adopted: Vec<(u64, String, Members)>,
}

/// The cluster at one moment.
struct Cluster<'a> {
    /// The configuration of each server. During a change they differ.
    configurations: BTreeMap<&'a str, &'a Members>,
    leader: Option<&'a str>,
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

impl<'a> Faults<'a> {
    pub fn new(record: &'a Record, analysis: &'a Analysis) -> Faults<'a> {
        let initial = Members::initial((1..=record.setup.initial_voters).map(ServerId));
        let mut adopted: Vec<_> = initial
            .voters
            .iter()
            .map(|voter| (0, voter.clone(), initial.clone()))
            .collect();
        for line in &record.monitoring.events {
            if let Some(members) = Members::of(&line.event) {
                adopted.push((line.at_us, line.event.server.clone(), members));
            }
        }
        Faults {
            record,
            analysis,
            adopted,
        }
    }

    /// Returns the cause of an `outage` and the time at which it took effect, or `None` if it is not known.
    pub fn cause_of(&self, outage: Span) -> Option<(Cause, u64)> {
        let attempts = [
            self.blockages(outage, Damage::Broken),
            self.blockages(outage, Damage::Unreliable),
            self.failovers(outage),
        ];

        let mut explained = Vec::new();
        for more in attempts {
            explained.extend(more);
            if self.explains_most(&explained, outage) {
                let causes = || explained.iter().map(|part| &part.cause);
                let mut faults: Vec<_> = causes().flat_map(|cause| cause.faults.clone()).collect();
                faults.sort_unstable();
                faults.dedup();
                let effect = causes().map(|cause| cause.effect).max()?;
                let began_us = explained.iter().map(|part| part.span.from_us).min()?;
                return Some((Cause { effect, faults }, began_us));
            }
        }
        None
    }

    /// Returns the periods in which faults have left no majority, or have frozen the leader.
    pub fn certain_outages(&self, observed: Span) -> Vec<Span> {
        let is_blocked = |period: &Span| {
            let losses = self.losses(period.from_us, Damage::Broken);
            let leader = leader_at(
                &self.analysis.leaderships,
                period.from_us.midpoint(period.until_us),
            );
            let is_leader_paused = losses.iter().any(|Loss { window, .. }| {
                window.kind == FaultKind::Pause
                    && leader.is_some_and(|leader| window.change.is_at(&leader.server))
            });
            let cluster = self.cluster(period.from_us);
            is_leader_paused || (!cluster.can_work(&losses) && cluster.can_work(&[]))
        };
        self.periods(observed)
            .into_iter()
            .filter(is_blocked)
            .collect()
    }

    /// Returns the voters that the leader must do without at some time, and the indexes of the faults behind that.
    pub fn absent_voters(&self, at_us: u64) -> (Vec<String>, Vec<usize>) {
        let cluster = self.cluster(at_us);
        let losses = self.losses(at_us, Damage::Broken);
        let (mut absent, mut faults) = (Vec::new(), Vec::new());
        let Some((leader, members)) = cluster
            .leader
            .and_then(|leader| cluster.configurations.get_key_value(leader))
        else {
            return (absent, faults);
        };

        for voter in &members.voters {
            let needed = [
                Part::Server(voter.clone()),
                Part::Link((*leader).into(), voter.clone()),
                Part::Link(voter.clone(), (*leader).into()),
            ];
            if let Some(loss) = losses.iter().find(|loss| needed.contains(&loss.part)) {
                absent.push(voter.clone());
                faults.extend(self.origins(loss.window, Span::new(at_us, at_us)));
            }
        }
        (absent, faults)
    }

    /// Returns whether some periods, with the recovery after each, cover at least half of an `outage`.
    fn explains_most(&self, explained: &[Explained], outage: Span) -> bool {
        let with_recovery = |Explained { span, .. }: &Explained| {
            let timeout_us = self.record.election_timeout_us(span.until_us);
            Span::new(span.from_us, span.until_us + RECOVERY_TIMEOUTS * timeout_us)
        };
        let covered = union_within(explained.iter().map(with_recovery).collect(), outage);
        let covered_us: u64 = covered.into_iter().map(Span::us).sum();
        covered_us > 0 && 2 * covered_us >= outage.us()
    }

    /// Cuts a `span` at each moment at which a fault, a leadership or a configuration begins or ends.
    fn periods(&self, span: Span) -> Vec<Span> {
        let Analysis {
            fault_windows,
            leaderships,
            ..
        } = self.analysis;
        let spans = fault_windows.iter().map(|window| window.span);
        let spans = spans
            .chain(leaderships.iter().map(|led| led.span))
            .chain([span]);

        let mut moments: Vec<_> = spans
            .flat_map(|span| [span.from_us, span.until_us])
            .collect();
        moments.extend(self.adopted.iter().map(|(at_us, ..)| at_us));
        moments.retain(|at_us| span.covers(*at_us));
        moments.sort_unstable();
        moments.dedup();
        moments
            .windows(2)
            .map(|pair| Span::new(pair[0], pair[1]))
            .collect()
    }

    /// Returns the periods of an `outage` in which faults with at least this `damage` have blocked the cluster.
    fn blockages(&self, outage: Span, damage: Damage) -> Vec<Explained> {
        let mut explained: Vec<Explained> = Vec::new();
        for span in self.periods(outage) {
            let cluster = self.cluster(span.from_us);

            // A fault that is over before anybody times out can cause only an outage of about its own length.
            let timeout_us = self.record.election_timeout_us(span.from_us);
            let shortest_us = (timeout_us / 2).min(outage.us() / 4);
            let mut losses = self.losses(span.from_us, damage);
            losses.retain(|Loss { window, .. }| {
                window.kind == FaultKind::Down || window.span.us() >= shortest_us
            });

            let is_majority_lost = !cluster.can_work(&losses);
            let is_blocked = |losses: &[Loss]| match cluster.leader {
                _ if is_majority_lost => !cluster.can_work(losses),
                Some(leader) => !cluster.can_lead(leader, losses),
                None => false,
            };
            // A leader that has removed itself needs no fault to step down.
            if !is_blocked(&losses) || is_blocked(&[]) {
                continue;
            }

            let named: Vec<_> = explained
                .iter()
                .flat_map(|part| &part.cause.faults)
                .copied()
                .collect();
            let mut windows = needed_faults(losses.clone(), &named, is_blocked);
            if damage == Damage::Unreliable && is_majority_lost {
                // Nobody can tell which of several slow disks the majority has waited for.
                let all = losses.iter().map(|loss| loss.window);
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
                .flat_map(|window| self.origins(window, span))
                .collect();
            faults.extend(self.reconfiguration(span).filter(|_| explained.is_empty()));
            let cause = Cause { effect, faults };
            explained.push(Explained { span, cause });
        }
        explained
    }

    /// Returns the changes of leader within an `outage` that have a known cause.
    fn failovers(&self, outage: Span) -> Vec<Explained> {
        let mut explained = Vec::new();
        for failover in &self.analysis.failovers {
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
            let faults = Vec::from_iter(failover.fault);
            explained.push(Explained {
                span: Span::new(failover.at_us.min(outage.from_us), failover.at_us),
                cause: Cause { effect, faults },
            });
        }
        explained
    }

    fn cluster(&self, at_us: u64) -> Cluster<'_> {
        let so_far = self
            .adopted
            .iter()
            .filter(|(adopted_us, ..)| *adopted_us <= at_us);
        let leader = leader_at(&self.analysis.leaderships, at_us);
        Cluster {
            configurations: so_far
                .map(|(_, server, members)| (server.as_str(), members))
                .collect(),
            leader: leader.map(|led| led.server.as_str()),
        }
    }

    /// Returns the parts that have at least this `damage` at some time.
    fn losses(&self, at_us: u64, damage: Damage) -> Vec<Loss<'a>> {
        let all: Vec<_> = self.record.servers.keys().copied().collect();
        // Outages are measured against the first election timeout, even if a restart has made it longer.
        let timeout_us = self.record.election_timeout_us(at_us);
        let timeout_us = float(timeout_us.min(self.analysis.election_timeout_us));
        let mut losses = Vec::new();

        // A later fault of a link replaces an earlier one.
        let mut links = BTreeMap::new();
        let windows = self.analysis.fault_windows.iter();
        for window in
            windows.filter(|window| (window.span.from_us..window.span.until_us).contains(&at_us))
        {
            let injections = window.change.fault().map(|fault| fault.injections(&all));
            for injection in injections.unwrap_or_default() {
                if let Injection::Link(from, to, fault) = injection {
                    let part = Part::Link(from.to_string(), to.to_string());
                    links.insert(part, (damage_of_link(fault, timeout_us), window));
                }
            }
            if let Some(part) = self.lost_part(window, damage, timeout_us) {
                losses.push(Loss { part, window });
            }
        }

        for (part, (of_link, window)) in links {
            if of_link >= damage {
                losses.push(Loss { part, window });
            }
        }
        losses
    }

    /// Returns the part of a server to which a fault does at least this `damage`, if any.
    fn lost_part(&self, window: &FaultWindow, damage: Damage, timeout_us: f64) -> Option<Part> {
        let server = window.change.server?.to_string();
        let patience_us = float(micros(self.record.request_timeout()));
        let (part, done) = match window.change.fault() {
            _ if matches!(window.kind, FaultKind::Down | FaultKind::Pause) => {
                (Part::Server(server), Damage::Broken)
            }
            Some(Fault::Disk { fault, .. })
                if fault.stall || fault.sync_delay_ms * 1000.0 >= patience_us =>
            {
                (Part::Server(server), Damage::Broken)
            }
            Some(Fault::Disk { fault, .. })
                if (fault.sync_delay_ms + fault.sync_jitter_ms) * 2000.0 >= timeout_us =>
            {
                (Part::Server(server), Damage::Unreliable)
            }
            Some(Fault::Skew { percent, .. }) if *percent < CLOCK_PERCENT_MIN => {
                (Part::ElectionTimer(server), Damage::Unreliable)
            }
            _ => return None,
        };
        (done >= damage).then_some(part)
    }

    /// Returns the indexes of the changes that are to blame for a fault's `window`, during a `span`. If its server has
    /// ended by itself, or has refused to start, that is the earlier damage to its disk.
    fn origins(&self, window: &FaultWindow, span: Span) -> Vec<usize> {
        let changes = self.record.changes.iter().enumerate();
        let of_server = changes.filter(|(_, change)| change.server == window.change.server);

        let has_failed = |(index, change): &(usize, &Change)| {
            change.failure().is_some() && *index >= window.index && change.at_us < span.until_us
        };
        let is_damage = |change: &Change| match change.fault() {
            Some(Fault::Data(_, fault)) => *fault != DataFault::Copy,
            other => matches!(other, Some(Fault::FailWrite(_))),
        };
        let damage = of_server.clone().find(has_failed).and_then(|(failed, _)| {
            let mut earlier = of_server.filter(|(index, _)| *index < failed);
            earlier.rfind(|(_, change)| is_damage(change))
        });
        match damage {
            Some((index, _)) if window.kind == FaultKind::Down => vec![index],
            _ => vec![window.index],
        }
    }

    /// Returns the index of the request that has changed the configuration at the start of a `span`, if one has.
    fn reconfiguration(&self, span: Span) -> Option<usize> {
        let mut adopted = self.adopted.iter();
        adopted.find(|(at_us, ..)| *at_us == span.from_us)?;
        self.record.changes.iter().rposition(|change| {
            change.at_us <= span.from_us && matches!(change.fault(), Some(Fault::Propose(_)))
        })
    }
}

fn damage_of_link(fault: LinkFault, timeout_us: f64) -> Damage {
    // A vote needs two messages in half an election timeout, to be safe from the next election.
    let is_slow = (fault.delay_ms + fault.jitter_ms) * 4000.0 >= timeout_us;
    let is_narrow = fault.mtu.is_some_and(|mtu| usize::from(mtu) < PACKET_BYTES);
    if fault.cut || fault.drop >= 1.0 {
        Damage::Broken
    } else if is_slow || is_narrow || fault.drop >= LOSS_MIN {
        Damage::Unreliable
    } else {
        Damage::None
    }
}

/// Returns the faults behind some `losses`, without those that the cluster `is_blocked` without.
///
/// Where there is a choice, it keeps the faults that were `named` before, then the ends of servers, then the oldest.
fn needed_faults<'a>(
    mut losses: Vec<Loss<'a>>,
    named: &[usize],
    is_blocked: impl Fn(&[Loss]) -> bool,
) -> Vec<&'a FaultWindow> {
    let mut windows: Vec<_> = losses.iter().map(|loss| loss.window).collect();
    windows.sort_by_key(|window| {
        (
            !named.contains(&window.index),
            window.kind != FaultKind::Down,
            window.index,
        )
    });
    windows.dedup_by_key(|window| window.index);

    let mut needed = Vec::new();
    for window in windows.into_iter().rev() {
        let mut others = losses.clone();
        others.retain(|loss| loss.window.index != window.index);
        if is_blocked(&others) {
            losses = others;
        } else {
            needed.push(window);
        }
    }
    needed
}

impl Cluster<'_> {
    /// Returns whether some server can lead.
    fn can_work(&self, losses: &[Loss]) -> bool {
        let mut servers = self.configurations.keys();
        servers.any(|server| self.can_lead(server, losses))
    }

    /// Returns whether a server works, and has the support of a majority of its own configuration.
    fn can_lead(&self, server: &str, losses: &[Loss]) -> bool {
        let Some(members) = self.configurations.get(server) else {
            return false;
        };
        let is_leader = self.leader == Some(server);
        let works = |server: &str| !is_lost(&Part::Server(server.into()), losses);
        let reaches = |from: &str, to: &str| !is_lost(&Part::Link(from.into(), to.into()), losses);

        // A voter with a later configuration has a longer log, and so refuses its vote.
        let would_vote = |voter: &str| {
            let of_voter = self.configurations.get(voter);
            of_voter
                .is_none_or(|other| other.voters == members.voters || other.since <= members.since)
        };
        let supports = |voter: &&String| {
            works(voter)
                && reaches(server, voter)
                && reaches(voter, server)
                && (is_leader || would_vote(voter))
        };

        let can_campaign = !is_lost(&Part::ElectionTimer(server.into()), losses)
            && members.voters.iter().any(|voter| voter == server);
        works(server)
            && (is_leader || can_campaign)
            && members.voters.iter().filter(supports).count() >= members.quorum()
    }
}

fn is_lost(part: &Part, losses: &[Loss]) -> bool {
    losses.iter().any(|loss| loss.part == *part)
}
