//! The condition of the cluster at each moment: which servers can work together, and which faults prevent it.
//!
//! This is the only code that decides what a fault has done. Outages, changes of leader, and the line about the quorum
//! all ask [`Conditions::at`].
//!
//! A cluster works if some voter can lead, and exchanges messages with a majority that can store entries. Each fault
//! takes away some of these *parts*: a server, a link, or a clock. Some faults make their part only unreliable, such as
//! a slow disk.

use std::collections::BTreeMap;

use raftlab_api::chaos::LinkFault;
use raftlab_common::format::float;
use raftlab_common::micros;
use raftlab_core::ServerId;
use raftlab_replica::network::wire::PACKET_BYTES;
use raftlab_scenario::{Fault, Injection};
use raftlab_viewer::quorum::{Inability, Obstacles, Quorum};

use super::configurations::Members;
use crate::monitoring::Span;
use crate::monitoring::roles::Leadership;
use crate::record::Record;
use crate::record::fault_windows::{FaultKind, FaultWindow};

/// Share of its messages that a link must lose to be unreliable.
const LOSS_MIN: f64 = 0.1;

/// Factor by which a clock must be too slow or too fast to be unreliable.
const SKEW_MIN: f64 = 4.0;

/// Something that a working cluster may need.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Server(String, Inability),
    /// Without it, a server can follow. But it cannot lead, and may start needless elections.
    Clock(String),
    /// Sender and receiver.
    Link(String, String),
}

/// The degree to which a fault damages a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Damage {
    Unreliable,
    Broken,
}

/// A part that a fault has damaged.
#[derive(Clone)]
pub(super) struct Loss<'a> {
    pub part: Part,
    pub damage: Damage,
    pub window: &'a FaultWindow,
}

/// The faults of a run, and the cluster that they have hit.
pub(super) struct Conditions<'a> {
    pub record: &'a Record,
    leaderships: &'a [Leadership],
    windows: &'a [FaultWindow],
    /// Each configuration that a server has adopted, in order, with the time in microseconds.
    adopted: Vec<(u64, String, Members)>,
}

/// The cluster at one moment.
#[derive(Clone)]
pub(super) struct Condition<'a> {
    /// The configuration of each server. During a change they differ.
    configurations: BTreeMap<&'a str, &'a Members>,
    pub leader: Option<&'a str>,
    pub losses: Vec<Loss<'a>>,
}

impl<'a> Conditions<'a> {
    pub fn new(
        record: &'a Record,
        leaderships: &'a [Leadership],
        windows: &'a [FaultWindow],
    ) -> Conditions<'a> {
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
        Conditions {
            record,
            leaderships,
            windows,
            adopted,
        }
    }

    /// Returns the condition of the cluster from this moment on.
    pub fn at(&self, at_us: u64) -> Condition<'_> {
        let so_far = self
            .adopted
            .iter()
            .filter(|(adopted_us, ..)| *adopted_us <= at_us);
        let losses = self.losses(at_us);

        // A leader that has just crashed is still the one that the cluster must do without.
        let is_down = |server: &String| {
            losses
                .iter()
                .any(|loss| loss.part == Part::Server(server.clone(), Inability::Down))
        };
        let leading = self.leaderships.iter().filter(|led| {
            is_within(at_us, led.span) || (at_us == led.span.until_us && is_down(&led.server))
        });
        Condition {
            configurations: so_far
                .map(|(_, server, members)| (server.as_str(), members))
                .collect(),
            leader: leading
                .max_by_key(|led| led.term)
                .map(|led| led.server.as_str()),
            losses,
        }
    }

    /// Cuts a `span` at each moment at which its condition may change.
    pub fn periods(&self, span: Span) -> Vec<Span> {
        let faults = self.windows.iter().map(|window| self.in_force(window));
        let spans = faults.chain(self.leaderships.iter().map(|led| led.span));
        let mut moments: Vec<_> = spans
            .flat_map(|other| [other.from_us, other.until_us])
            .chain(self.adopted.iter().map(|(at_us, ..)| *at_us))
            .filter(|at_us| span.covers(*at_us))
            .chain([span.from_us, span.until_us])
            .collect();
        moments.sort_unstable();
        moments.dedup();
        moments
            .windows(2)
            .map(|pair| Span::new(pair[0], pair[1]))
            .collect()
    }

    /// Returns the strength of the cluster over time, for a page.
    pub fn quorums(&self) -> Vec<Quorum> {
        let mut quorums = Vec::new();
        for period in self.periods(Span::new(self.record.start_us, u64::MAX)) {
            let condition = self.at(period.from_us).with(Damage::Broken);
            if let Some(members) = condition.members() {
                let from = self.record.since_start(period.from_us);
                condition
                    .obstacles()
                    .add_quorum(&mut quorums, from, &members.voters);
            }
        }
        quorums
    }

    /// Returns whether a server has adopted a configuration at this very moment.
    pub fn is_reconfigured_at(&self, at_us: u64) -> bool {
        self.adopted
            .iter()
            .any(|(adopted_us, ..)| *adopted_us == at_us)
    }

    /// Returns when a fault damages its part. A jump of a clock does so until the timers that it has upset have run out.
    fn in_force(&self, window: &FaultWindow) -> Span {
        let Span { from_us, until_us } = window.span;
        match window.change.fault() {
            Some(Fault::Jump { .. }) => {
                Span::new(from_us, from_us + self.record.election_timeout_us(from_us))
            }
            // The end of the record repairs nothing.
            _ if window.kind != FaultKind::Pause
                && until_us >= self.record.end_us
                && window.is_open(self.record) =>
            {
                Span::new(from_us, u64::MAX)
            }
            _ => window.span,
        }
    }

    /// Returns the parts that are damaged at some time.
    fn losses(&self, at_us: u64) -> Vec<Loss<'a>> {
        let record = self.record;
        let all: Vec<_> = record.servers.keys().copied().collect();
        // Faults are measured against the first election timeout, even if a restart has made it longer.
        let timeout_us = record.election_timeout_us(at_us);
        let timeout_us = float(timeout_us.min(record.election_timeout_us(record.start_us)));
        let mut losses = Vec::new();

        // A later fault of a link replaces an earlier one.
        let mut links = BTreeMap::new();
        let begun = self
            .windows
            .iter()
            .take_while(|window| window.span.from_us <= at_us);
        for window in begun.filter(|window| is_within(at_us, self.in_force(window))) {
            let injections = window.change.fault().map(|fault| fault.injections(&all));
            for injection in injections.unwrap_or_default() {
                if let Injection::Link(from, to, fault) = injection {
                    let part = Part::Link(from.to_string(), to.to_string());
                    links.insert(part, (damage_of_link(fault, timeout_us), window));
                }
            }
            if let Some((part, damage)) = self.damage_of_server(window, timeout_us) {
                losses.push(Loss {
                    part,
                    damage,
                    window,
                });
            }
        }

        for (part, (damage, window)) in links {
            losses.extend(damage.map(|damage| Loss {
                part,
                damage,
                window,
            }));
        }
        losses
    }

    /// Returns what a fault does to its server, if that matters.
    fn damage_of_server(&self, window: &FaultWindow, timeout_us: f64) -> Option<(Part, Damage)> {
        let server = window.change.server?.to_string();
        let patience_us = float(micros(self.record.request_timeout()));
        Some(match window.change.fault() {
            _ if window.kind == FaultKind::Down => {
                (Part::Server(server, Inability::Down), Damage::Broken)
            }
            Some(Fault::Pause { .. }) => (Part::Server(server, Inability::Paused), Damage::Broken),
            Some(Fault::Disk { fault, .. })
                if fault.stall || fault.sync_delay_ms * 1000.0 >= patience_us =>
            {
                (Part::Server(server, Inability::Stalled), Damage::Broken)
            }
            // Two late heartbeats in a row can be enough for an election, so a delay counts from half a timeout on.
            Some(Fault::Disk { fault, .. })
                if (fault.sync_delay_ms + fault.sync_jitter_ms) * 2000.0 >= timeout_us =>
            {
                (Part::Server(server, Inability::Stalled), Damage::Unreliable)
            }
            Some(Fault::Jump { ms, .. }) if float(ms.unsigned_abs()) * 2000.0 >= timeout_us => {
                (Part::Clock(server), Damage::Unreliable)
            }
            Some(Fault::Skew { percent, .. })
                if (percent / 100.0).max(100.0 / percent) > SKEW_MIN =>
            {
                (Part::Clock(server), Damage::Unreliable)
            }
            _ => return None,
        })
    }
}

fn is_within(at_us: u64, span: Span) -> bool {
    (span.from_us..span.until_us).contains(&at_us)
}

/// Returns what a fault does to its link, if that matters.
fn damage_of_link(fault: LinkFault, timeout_us: f64) -> Option<Damage> {
    // A vote needs two messages in half an election timeout, to be safe from the next election.
    let is_slow = (fault.delay_ms + fault.jitter_ms) * 4000.0 >= timeout_us;
    let is_narrow = fault.mtu.is_some_and(|mtu| usize::from(mtu) < PACKET_BYTES);
    if fault.cut || fault.drop >= 1.0 {
        Some(Damage::Broken)
    } else {
        (is_slow || is_narrow || fault.drop >= LOSS_MIN).then_some(Damage::Unreliable)
    }
}

impl<'a> Condition<'a> {
    /// Returns the condition with only the losses that `keeps` accepts.
    pub fn only(&self, keeps: impl Fn(&Loss<'a>) -> bool) -> Condition<'a> {
        let mut condition = self.clone();
        condition.losses.retain(keeps);
        condition
    }

    /// Returns the condition with only the losses of at least this `damage`.
    pub fn with(&self, damage: Damage) -> Condition<'a> {
        self.only(|loss| loss.damage >= damage)
    }

    /// Returns the condition without the links, pauses and disks that are repaired within `shortest_us`.
    pub fn lasting(&self, shortest_us: u64) -> Condition<'a> {
        self.only(|Loss { window, .. }| {
            matches!(window.kind, FaultKind::Down | FaultKind::Clock)
                || window.span.us() >= shortest_us
        })
    }

    /// Returns the configuration of the leader, or else the latest one.
    pub fn members(&self) -> Option<&'a Members> {
        let of_leader = self
            .leader
            .and_then(|leader| self.configurations.get(leader));
        let known = self
            .configurations
            .values()
            .filter(|members| !members.voters.is_empty());
        of_leader
            .or(known.max_by_key(|members| members.since))
            .copied()
    }

    /// Returns the losses as they matter to a quorum.
    pub fn obstacles(&self) -> Obstacles {
        let mut obstacles = Obstacles::default();
        for loss in &self.losses {
            match &loss.part {
                Part::Server(server, why) => {
                    let named = obstacles.unable.entry(server.clone()).or_insert(*why);
                    *named = (*named).min(*why);
                }
                Part::Link(from, to) => _ = obstacles.cut.insert((from.clone(), to.clone())),
                Part::Clock(_) => {}
            }
        }
        obstacles
    }

    /// Returns the voters that would support `server` as their leader, if they are a majority of its own configuration.
    pub fn majority_of(&self, server: &str) -> Option<Vec<&'a str>> {
        let members = *self.configurations.get(server)?;
        let is_leader = self.leader == Some(server);
        let is_voter = members.voters.iter().any(|voter| voter == server);
        let has_clock = self
            .losses
            .iter()
            .all(|loss| loss.part != Part::Clock(server.into()));

        // A voter with a later configuration has a longer log, and so refuses its vote.
        let would_vote = |voter: &&str| {
            let of_voter = self.configurations.get(voter);
            of_voter
                .is_none_or(|other| other.voters == members.voters || other.since <= members.since)
        };
        let mut partners = self.obstacles().partners(server, &members.voters);
        partners.retain(|voter| is_leader || would_vote(voter));
        (has_clock && (is_leader || is_voter) && partners.len() >= members.quorum())
            .then_some(partners)
    }

    /// Returns a majority that can work together, if there is one.
    pub fn majority(&self) -> Option<Vec<&'a str>> {
        self.configurations
            .keys()
            .find_map(|server| self.majority_of(server))
    }

    /// Returns whether `server` would keep a majority as the leader. It needs no votes for that.
    pub fn can_go_on_leading(&self, server: &str) -> bool {
        let led = Condition {
            leader: Some(server),
            ..self.clone()
        };
        led.majority_of(server).is_some()
    }

    /// Returns whether there is a leader, and it lacks a majority.
    pub fn is_leader_blocked(&self) -> bool {
        self.leader
            .is_some_and(|leader| !self.can_go_on_leading(leader))
    }

    /// Returns faults that make `is_blocked` true, and of which none can be left out. Empty if it is false, or if it
    /// needs no fault, as for a leader that has removed itself.
    ///
    /// Where there is a choice, it keeps the faults that were `named` before, then the ends of servers, then the oldest.
    pub fn faults_behind(
        &self,
        named: &[usize],
        is_blocked: impl Fn(&Condition<'a>) -> bool,
    ) -> Vec<&'a FaultWindow> {
        if !is_blocked(self) {
            return Vec::new();
        }
        let mut windows: Vec<_> = self.losses.iter().map(|loss| loss.window).collect();
        windows.sort_by_key(|window| {
            (
                !named.contains(&window.index),
                window.kind != FaultKind::Down,
                window.index,
            )
        });
        windows.dedup_by_key(|window| window.index);

        let mut rest = self.clone();
        let mut needed = Vec::new();
        for window in windows.into_iter().rev() {
            let others = rest.only(|loss| loss.window.index != window.index);
            if is_blocked(&others) {
                rest = others;
            } else {
                needed.push(window);
            }
        }
        needed.sort_by_key(|window| window.index);
        needed
    }
}
