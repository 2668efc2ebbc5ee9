//! Names the faults that account for something observed. It never decides what has happened: that is the timeline's job.
//!
//! A leader needs its own server and clock, and a majority of voters with links in both directions. A fault is an *obstacle*
//! if it takes away one of these parts, or is large enough to hold it up. [`Obstacles::account`] names sets of obstacles
//! that block the cluster, and from which none can be left out.

use std::collections::BTreeMap;

use raftlab_api::chaos::{LinkFault, millis};
use raftlab_common::format::{enumerated, float};
use raftlab_common::micros;
use raftlab_replica::network::wire::PACKET_BYTES;
use raftlab_scenario::{ATTEMPT_TIMEOUT, Command, Fault, Injection};
use raftlab_viewer::quorum::Inability;
use serde::Serialize;

use super::expected_failures::damage_behind;
use super::timeline::{ClusterTimeline, SHOWN_WITHIN_US, Trouble, slow_writes};
use crate::monitoring::roles::leader_at;
use crate::monitoring::{Span, joined};
use crate::record::fault_windows::{FaultKind, FaultWindow};
use crate::record::{Change, Record, Samples};
use crate::spec::Timing;

/// Number of election timeouts that a cluster may need to recover: one to notice, and a few elections.
const RECOVERY_TIMEOUTS: u64 = 4;

/// Probability below which a series of lost heartbeats is not expected in a run, which has about a thousand of them.
const UNEXPECTED: f64 = 0.001;

/// The faults behind an outage or a change of leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// What they have blocked.
    pub effect: Effect,
    /// Their indexes in [`Record::changes`], in order.
    pub faults: Vec<usize>,
}

/// What faults have blocked. Of several effects, the last variant is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// They have hit only the server that has deposed the leader.
    #[strum(to_string = "made a follower depose the leader")]
    Election,
    /// They have hit the target of a transfer, which has deposed the leader, and has not won.
    #[strum(to_string = "made a transfer of leadership fail")]
    Transfer,
    /// The leader was too slow, or its messages were.
    #[strum(to_string = "stalled the leader")]
    StalledLeader,
    /// The leader has ended, or was cut off.
    #[strum(to_string = "took away the leader")]
    LostLeader,
    /// Each majority had a slow server, an unreliable link, or no clock to lead by.
    #[strum(to_string = "left no majority that works in time")]
    SlowMajority,
    /// No majority was left.
    #[strum(to_string = "took away the majority")]
    LostMajority,
}

/// What accounts for a period.
#[derive(Default)]
pub(super) struct Account {
    /// The faults, if any are to blame.
    pub cause: Option<Cause>,
    /// The troubles of servers that have blocked the cluster, and behind which no fault is known.
    pub troubles: BTreeMap<String, Inability>,
    /// The parts of the period in which obstacles have blocked the cluster, each with the recovery after it.
    blocked: Vec<Span>,
}

/// Something that a working cluster may need.
#[derive(Clone, PartialEq)]
enum Part {
    Server(String),
    /// Without it, a server can follow, but not lead.
    Clock(String),
    /// Without it, a server starts an election that nobody needs.
    Timer(String),
    /// Sender and receiver.
    Link(String, String),
}

/// The reason why a part is missing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// No fault is known, but this was seen.
    Seen(Inability),
    /// The end of a process, by the index of the change behind it.
    End(usize),
    /// Any other fault, by its index.
    Fault(usize),
}

struct Obstacle {
    part: Part,
    source: Source,
    span: Span,
    /// False if it only slows its part down, or makes it unreliable.
    is_total: bool,
}

/// The obstacles of a run.
pub(super) struct Obstacles<'a> {
    record: &'a Record,
    timeline: &'a ClusterTimeline,
    all: Vec<Obstacle>,
}

impl Cause {
    /// Describes the cause, as in "`kill n1` and `kill n2` took away the majority".
    pub fn describe(&self, record: &Record) -> String {
        format!("{} {}", names(record, &self.faults), self.effect)
    }
}

impl Account {
    /// Adds faults to the cause.
    pub fn blame(&mut self, Cause { effect, faults }: Cause) {
        let cause = self.cause.get_or_insert(Cause {
            effect,
            faults: Vec::new(),
        });
        cause.effect = cause.effect.max(effect);
        cause.faults.extend(faults);
        cause.faults.sort_unstable();
        cause.faults.dedup();
    }

    /// Notes that the cluster was blocked during a `part`, and may have needed some time to recover.
    pub fn allow_recovery(&mut self, record: &Record, part: Span) {
        let recovery_us = RECOVERY_TIMEOUTS * record.timing(part.from_us).election_us;
        self.blocked
            .push(Span::new(part.from_us, part.until_us + recovery_us));
    }

    /// Returns the longest part of the period for which nothing accounts, unless the samples are too rare to tell.
    pub fn rest(&self, period: Span) -> Option<Span> {
        let parts = period.without(&joined(self.blocked.iter().copied(), 0));
        let longest = parts.into_iter().max_by_key(|part| part.us());
        longest.filter(|part| self.blocked.is_empty() || part.us() > SHOWN_WITHIN_US)
    }
}

impl<'a> Obstacles<'a> {
    pub fn new(
        record: &'a Record,
        timeline: &'a ClusterTimeline,
        windows: &[FaultWindow],
    ) -> Obstacles<'a> {
        let mut obstacles = Obstacles {
            record,
            timeline,
            all: Vec::new(),
        };
        for window in windows {
            obstacles.add_fault(window);
        }
        for (index, change) in record.changes.iter().enumerate() {
            if let (Some(Fault::Timeout(_)), Some(server)) = (change.fault(), change.server) {
                let span = Span::new(change.at_us, change.at_us + 1);
                obstacles.add(
                    Part::Timer(server.to_string()),
                    Source::Fault(index),
                    span,
                    true,
                );
            }
        }

        // A server that is out of touch shows only what some other obstacle does.
        let troubles = timeline
            .troubles
            .iter()
            .filter(|trouble| trouble.seen != Inability::OutOfTouch);
        for Trouble { server, seen, span } in troubles {
            let part = Part::Server(server.clone());
            let by_faults = obstacles.all.iter().filter(|other| other.part == part);
            let by_faults = joined(by_faults.map(|other| other.span), 0);
            for rest in span.without(&by_faults) {
                if rest.us() > record.resolution_us(rest.from_us) {
                    obstacles.add(part.clone(), Source::Seen(*seen), rest, true);
                }
            }
        }
        obstacles
    }

    fn add(&mut self, part: Part, source: Source, span: Span, is_total: bool) {
        self.all.push(Obstacle {
            part,
            source,
            span,
            is_total,
        });
    }

    /// Adds the obstacles of a fault, if it is large enough to matter.
    fn add_fault(&mut self, window: &FaultWindow) {
        let FaultWindow {
            span,
            change,
            index,
            ..
        } = window;
        let server = change.server.map_or_default(|server| server.to_string());
        let source = Source::Fault(*index);
        let timing = self.record.timing(span.from_us);
        let is_lasting = span.us() >= timing.margin_us() || span.until_us >= self.record.end_us;

        match change.fault() {
            _ if window.kind == FaultKind::Down => {
                let source = Source::End(origin(self.record, window));
                // A restart may take no time at all.
                let span = Span::new(span.from_us, span.until_us.max(span.from_us + 1));
                self.add(Part::Server(server), source, span, true);
            }
            Some(Fault::Pause { .. }) if is_lasting => {
                self.add(Part::Server(server), source, *span, true);
            }
            Some(Fault::Disk { fault, .. }) => {
                let delay_us = micros(millis(fault.sync_delay_ms + fault.sync_jitter_ms));
                if is_lasting && (fault.stall || delay_us >= delay_min_us(timing)) {
                    // A write that has begun stays slow.
                    let span = Span::new(span.from_us, span.until_us + delay_us);
                    for felt in self.waits_for_disk(&server, span, timing) {
                        self.add(Part::Server(server.clone()), source, felt, fault.stall);
                    }
                }
            }
            // A jump upsets the timers that are running. One backwards stops the clock for that long.
            Some(Fault::Jump { ms, .. }) if ms.unsigned_abs() * 1000 >= timing.margin_us() => {
                let until_us =
                    span.from_us + timing.election_us.max(ms.min(&0).unsigned_abs() * 1000);
                self.add(
                    Part::Clock(server),
                    source,
                    Span::new(span.from_us, until_us),
                    false,
                );
            }
            Some(Fault::Skew { percent, .. }) => {
                let factor = (percent / 100.0).max(100.0 / percent);
                if factor * float(timing.heartbeat_us) >= float(timing.margin_us()) {
                    self.add(Part::Clock(server), source, *span, false);
                }
            }
            Some(fault) => {
                let all: Vec<_> = self.record.servers.keys().copied().collect();
                for injection in fault.injections(&all) {
                    let Injection::Link(from, to, link) = injection else {
                        continue;
                    };
                    // A later fault of a link replaces an earlier one.
                    let part = Part::Link(from.to_string(), to.to_string());
                    for earlier in self.all.iter_mut().filter(|other| other.part == part) {
                        earlier.span.until_us = earlier.span.until_us.min(span.from_us);
                    }
                    if is_lasting && holds_up(link, timing) {
                        self.add(part, source, *span, link.cut || link.drop >= 1.0);
                    }
                }
            }
            None => {}
        }
    }

    /// Returns the parts of a `span` in which a server has waited for its disk, or may have. An idle disk delays nobody.
    fn waits_for_disk(&self, server: &str, span: Span, timing: Timing) -> Vec<Span> {
        if self.record.setup.samples != Samples::All {
            return vec![span];
        }
        let writes = slow_writes(self.record, server);
        let troubles = self.timeline.troubles.iter();
        let silences = troubles
            .filter(|trouble| trouble.server == server && trouble.seen == Inability::Silent);
        // A write holds up nobody until it is late.
        let late =
            writes.map(|write| Span::new(write.from_us + delay_min_us(timing), write.until_us));
        let slow = late.filter(|late| late.us() > 0);
        let felt = joined(
            slow.chain(silences.map(|trouble| trouble.span)),
            SHOWN_WITHIN_US,
        );
        felt.into_iter()
            .filter_map(|felt| felt.within(span))
            .collect()
    }

    /// Returns what accounts for a period in which a leader, or the whole cluster, did not work.
    ///
    /// Obstacles that only hold up their part are named only for what the others leave unexplained. If nothing has blocked the
    /// cluster, the cause is what has hit the `deposer`: the server whose election has ended a leadership.
    pub fn account(&self, period: Span, deposer: Option<(&str, Span)>) -> Account {
        let starts = self
            .all
            .iter()
            .flat_map(|obstacle| [obstacle.span.from_us, obstacle.span.until_us]);
        let parts = period.cut_at(starts.chain(self.timeline.turns()));

        let mut account = Account::default();
        for is_total in [true, false] {
            let rest = account.rest(period);
            for part in parts
                .iter()
                .filter(|part| rest.is_some_and(|rest| rest.overlaps(**part)))
            {
                let present = self
                    .all
                    .iter()
                    .filter(|obstacle| obstacle.span.contains(part.from_us));
                let present = present.filter(|obstacle| obstacle.is_total || !is_total);
                self.add_blockages(&mut account, *part, present.collect(), deposer.is_some());
                // A leader is lost only once.
                if deposer.is_some() && !account.blocked.is_empty() {
                    return account;
                }
            }
        }

        if let Some((server, span)) = deposer.filter(|_| account.blocked.is_empty()) {
            let is_hit = |obstacle: &&Obstacle| match &obstacle.part {
                // A server that was down until it campaigned had no timer.
                Part::Server(_)
                    if matches!(obstacle.source, Source::End(_))
                        && obstacle.span.until_us < span.until_us =>
                {
                    false
                }
                Part::Server(name)
                | Part::Clock(name)
                | Part::Timer(name)
                | Part::Link(_, name) => name == server,
            };
            let hits = self
                .all
                .iter()
                .filter(|obstacle| obstacle.span.overlaps(span))
                .filter(is_hit);
            let is_total = hits.clone().any(|obstacle| obstacle.is_total);
            let worst: Vec<_> = hits
                .filter(|obstacle| obstacle.is_total == is_total)
                .collect();
            name(&mut account, Effect::Election, &worst);
        }
        account
    }

    /// Adds the sets of `present` obstacles that block the cluster during a `part`, until the others do not. If the question
    /// `is_of_leader`, adds only one set that blocks the leader.
    fn add_blockages(
        &self,
        account: &mut Account,
        part: Span,
        mut present: Vec<&Obstacle>,
        is_of_leader: bool,
    ) {
        let voters = self.timeline.voters(part.from_us);
        let leader = leader_at(&self.timeline.leaderships, part.from_us);
        let blocks_all =
            |obstacles: &[&Obstacle]| voters.iter().all(|voter| blocks(obstacles, voter, voters));
        let blocks_leader = |obstacles: &[&Obstacle]| {
            leader.is_some_and(|led| blocks(obstacles, &led.server, voters))
        };

        // Where there is a choice, keep what is named already, then total obstacles, the leader's own, ends, and the oldest.
        let named = account.cause.clone().map_or_default(|cause| cause.faults);
        let own = leader.map(|led| Part::Server(led.server.clone()));
        present.sort_by_key(|obstacle| {
            let is_named = matches!(obstacle.source, Source::End(index) | Source::Fault(index) if named.contains(&index));
            (!is_named, !obstacle.is_total, Some(&obstacle.part) != own.as_ref(), obstacle.source)
        });

        while !present.is_empty() {
            let is_of_all = !is_of_leader && blocks_all(&present);
            let (needed, until_us) = match leader {
                _ if is_of_all => (needed(&present, blocks_all), part.until_us),
                Some(led) if blocks_leader(&present) => (
                    needed(&present, blocks_leader),
                    part.until_us.min(led.span.until_us),
                ),
                _ => return,
            };
            let is_total = needed.iter().all(|obstacle| obstacle.is_total);
            let is_gone = |obstacle: &&Obstacle| {
                matches!(obstacle.source, Source::End(_)) || matches!(obstacle.part, Part::Link(..))
            };
            let effect = match (is_of_all, is_total) {
                (true, true) => Effect::LostMajority,
                (true, false) => Effect::SlowMajority,
                (false, true) if needed.iter().any(is_gone) => Effect::LostLeader,
                (false, _) => Effect::StalledLeader,
            };
            name(account, effect, &needed);
            account.allow_recovery(self.record, Span::new(part.from_us, until_us));

            // The same obstacles may have left a majority of the previous voters.
            let before = self
                .timeline
                .voters(part.from_us.saturating_sub(SHOWN_WITHIN_US));
            if before.iter().any(|voter| !blocks(&needed, voter, before)) && is_of_all {
                let is_request = |change: &Change| {
                    change.at_us <= part.from_us
                        && matches!(change.fault(), Some(Fault::Propose(_)))
                };
                let faults = Vec::from_iter(self.record.changes.iter().rposition(is_request));
                account.blame(Cause { effect, faults });
            }
            present.retain(|obstacle| needed.iter().all(|named| named.source != obstacle.source));
            if needed.is_empty() || is_of_leader {
                return;
            }
        }
    }
}

/// Adds the sources of `obstacles` to an account.
fn name(account: &mut Account, effect: Effect, obstacles: &[&Obstacle]) {
    for obstacle in obstacles {
        match (obstacle.source, &obstacle.part) {
            (Source::End(index) | Source::Fault(index), _) => account.blame(Cause {
                effect,
                faults: vec![index],
            }),
            (Source::Seen(seen), Part::Server(server)) => {
                _ = account.troubles.insert(server.clone(), seen);
            }
            (Source::Seen(_), _) => {}
        }
    }
}

/// Returns whether `obstacles` keep a server from leading these `voters`. No server passes on the messages of another.
fn blocks(obstacles: &[&Obstacle], leader: &str, voters: &[String]) -> bool {
    let is_lost = |voter: &str| {
        obstacles.iter().any(|obstacle| match &obstacle.part {
            Part::Server(server) => server == voter || server == leader,
            Part::Clock(server) => server == leader,
            Part::Link(from, to) => {
                (from == leader && to == voter) || (from == voter && to == leader)
            }
            Part::Timer(_) => false,
        })
    };
    2 * voters.iter().filter(|voter| !is_lost(voter)).count() <= voters.len()
}

/// Returns obstacles for which `is_blocked` is true, and of whose sources none can be left out. It prefers the first ones.
fn needed<'o>(
    present: &[&'o Obstacle],
    is_blocked: impl Fn(&[&Obstacle]) -> bool,
) -> Vec<&'o Obstacle> {
    let mut needed = present.to_vec();
    for dispensable in present.iter().rev() {
        let mut others = needed.clone();
        others.retain(|other| other.source != dispensable.source);
        if is_blocked(&others) {
            needed = others;
        }
    }
    needed
}

/// Returns the shortest delay that matters, in microseconds. A write waits for two of them, so they may also use up a client's
/// attempt.
fn delay_min_us(timing: Timing) -> u64 {
    timing.margin_us().min(micros(ATTEMPT_TIMEOUT) / 2)
}

/// Returns whether a fault of a link can keep a message and its reply waiting for long enough to matter.
fn holds_up(link: LinkFault, timing: Timing) -> bool {
    let round_trip_us = 2 * micros(millis(link.delay_ms + link.jitter_ms));
    let round_trip_loss = 1.0 - (1.0 - link.drop).powi(2);
    let heartbeats = float(timing.margin_us()) / float(timing.heartbeat_us);
    link.cut
        || link.mtu.is_some_and(|mtu| usize::from(mtu) < PACKET_BYTES)
        || round_trip_us >= delay_min_us(timing)
        || round_trip_loss.powf(heartbeats.max(1.0)) >= UNEXPECTED
}

/// Returns the index of the change behind the end of a process: the move of its log, or the damage that has made it fail.
fn origin(record: &Record, end: &FaultWindow) -> usize {
    let later = record.changes.iter().enumerate().skip(end.index);
    let mut while_down = later
        .filter(|(_, change)| change.server == end.change.server && end.span.covers(change.at_us));
    let origin = while_down.find_map(|(index, change)| match change.fault() {
        Some(Fault::MoveLog { .. }) => Some(index),
        _ => change.failure().and_then(|_| damage_behind(record, index)),
    });
    origin.unwrap_or(end.index)
}

/// Lists changes by their indexes, as the scenario has written them. One line of a scenario can be several changes.
pub(super) fn names(record: &Record, changes: &[usize]) -> String {
    let mut names = Vec::new();
    for change in changes.iter().map(|index| &record.changes[*index]) {
        let name = match (record.command_of(change), change.fault()) {
            (_, Some(fault @ Fault::MoveLog { .. })) => format!("`{fault}`"),
            (
                Some(command @ (Command::Restart { .. } | Command::Fault(Fault::MoveLog { .. }))),
                _,
            ) => format!("`{command}`"),
            _ => format!("`{change}`"),
        };
        if !names.contains(&name) {
            names.push(name);
        }
    }
    enumerated(names)
}
