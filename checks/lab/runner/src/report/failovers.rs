//! Changes of leader, each with its cause.
//!
//! The crash of a leader is the cause of the next election. Other faults are the cause only if the
//! condition of the cluster (`conditions.rs`), when the candidate stopped hearing from the leader, explains that
//! silence. A slow disk must also show in the samples. Without such faults, the servers' own reason is the cause.

use raftlab_api::role::{Role, RoleReason};
use raftlab_scenario::Fault;
use serde::Serialize;

use super::causes::names;
use super::conditions::{Condition, Conditions, Damage, Loss, Part};
use crate::monitoring::roles::Leadership;
use crate::monitoring::{EventLine, Span};
use crate::record::fault_windows::{FaultKind, FaultWindow};
use crate::record::{Change, Record};

/// A change of leader, or the loss of the last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Failover {
    /// Name of the old leader.
    pub server: String,
    /// Term of the old leader.
    pub term: u64,
    /// Time at which the old leader lost its followers: that of the fault if it cut them off, otherwise the end of the
    /// leadership. On the monotonic clock, in microseconds.
    pub at_us: u64,
    /// The last of [`faults`](Failover::faults), which has tipped the balance.
    pub fault: Option<usize>,
    /// Indexes in [`Record::changes`] of the faults that are the cause together. Empty if the cause is no fault.
    pub faults: Vec<usize>,
    /// True if that fault took the followers from the leader, and did not only make a candidate time out.
    pub is_direct: bool,
    /// True if the old leader has handed over, or has removed itself.
    pub is_planned: bool,
    /// The cause, for people.
    pub cause: String,
    /// The next leader, which can be the same server in a later term. `None` if no leader was elected.
    pub next: Option<Leadership>,
}

impl Failover {
    /// Returns the time until the election of the next leader, in microseconds.
    pub fn took_us(&self) -> Option<u64> {
        self.next
            .as_ref()
            .map(|next| next.span.from_us.saturating_sub(self.at_us))
    }
}

/// Returns all changes of leader, ordered by term.
pub(super) fn failovers(
    conditions: &Conditions<'_>,
    leaderships: &[Leadership],
    windows: &[FaultWindow],
) -> Vec<Failover> {
    let mut failovers = Vec::new();
    for next in leaderships {
        let earlier = leaderships.iter().filter(|led| led.term < next.term);
        if let Some(previous) = earlier.max_by_key(|led| led.term) {
            let election = Election::new(conditions.record, previous, next);
            failovers.push(election.failover(next, windows, conditions));
        }
    }
    // With slow disks, a candidate can win its term after another has won the next.
    failovers.sort_by_key(|failover| failover.term);
    failovers.extend(loss_of_last_leader(leaderships, windows));
    failovers
}

/// Returns the failover without a successor, if the last leader of the run has crashed.
fn loss_of_last_leader(leaderships: &[Leadership], windows: &[FaultWindow]) -> Option<Failover> {
    let last = leaderships.iter().max_by_key(|led| led.term)?;
    let window = crash_of(last, windows)?;
    // An orderly stop of the last leader is not a failover.
    if window.change.is_stop() {
        return None;
    }

    Some(Failover {
        server: last.server.clone(),
        term: last.term,
        at_us: window.span.from_us,
        fault: Some(window.index),
        faults: vec![window.index],
        is_direct: true,
        is_planned: false,
        cause: format!("`{}`", window.change),
        next: None,
    })
}

/// Returns the end of the leader's process, if that is what has ended a leadership.
fn crash_of<'w>(leadership: &Leadership, windows: &'w [FaultWindow]) -> Option<&'w FaultWindow> {
    windows.iter().find(|window| {
        window.kind == FaultKind::Down
            && window.change.is_at(&leadership.server)
            && window.span.from_us == leadership.span.until_us
    })
}

/// An election that ended a leadership.
struct Election<'a> {
    record: &'a Record,
    leader: &'a Leadership,
    /// End of the leadership, or the election of the next leader if that was earlier.
    ended_us: u64,
    /// Reason that the old leader gave when it stepped down. `None` if it had not done so before the next one was
    /// elected.
    resigned: Option<RoleReason>,
    /// Server that started the election. Another one may have won in a later term.
    candidate: &'a str,
    /// Time at which its election timer ran out.
    at_us: u64,
    /// True if the old leader asked for this election.
    is_transfer: bool,
    /// Minimum election timeout.
    timeout_us: u64,
}

/// Way in which faults kept the candidate from hearing the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// A majority heard nothing from the leader.
    LeaderSilent,
    /// The leader's messages were late.
    LeaderLate,
    /// Only the candidate did not hear from the leader in time.
    OnlyCandidate,
}

impl<'a> Election<'a> {
    /// Finds in the servers' events which election ended the leadership `leader`. `next` is the following leadership.
    ///
    /// That need not be the election that `next` won. For example, n3 stands in term 5, which deposes n1, but loses,
    /// and n2 wins term 6. The election of n3 is then the one that needs an explanation.
    fn new(record: &'a Record, leader: &'a Leadership, next: &'a Leadership) -> Election<'a> {
        let elected_us = next.span.from_us;
        // The old leader's first change of role after its own election is its resignation.
        let resignation = record.events_of(&leader.server).find(|line| {
            line.role().is_some() && leader.span.from_us < line.at_us && line.at_us <= elected_us
        });
        let reason = resignation.and_then(|line| line.event.role_reason());

        // The election that counts is the one in the newer term that the old leader adopted. A leader usually adopts
        // that term as it resigns, but one of hashicorp/raft resigns first, and adopts the term in a later event.
        let adoption = if reason == Some(RoleReason::FollowerHasNewerTerm) {
            let mut events = record.events_of(&leader.server);
            events.find(|line| line.event.term > leader.term)
        } else {
            resignation
        };
        let term = match adoption {
            Some(line) if line.event.term > leader.term => line.event.term,
            // No newer term deposed the old leader: it crashed, for example, or resigned within its own term.
            _ => next.term,
        };

        // Find the first candidate of that term. If `next` won the term, only its own candidacy counts, unless the old
        // leader names another server. Without such an event, the election of `next` takes its place.
        let deposer = match reason {
            Some(RoleReason::NewerTerm(Some(server), _)) => server.to_string(),
            _ => String::new(),
        };
        let candidacy = record.monitoring.events.iter().find(|line| {
            line.event.term == term
                && (term != next.term || [&next.server, &deposer].contains(&&line.event.server))
                && line.role() == Some(Role::Candidate)
        });
        Election {
            record,
            leader,
            ended_us: leader.span.until_us.min(elected_us),
            resigned: reason.filter(|reason| *reason != RoleReason::Unknown),
            candidate: candidacy.map_or(&next.server, |line| &line.event.server),
            at_us: candidacy.map_or(elected_us, |line| line.at_us),
            is_transfer: candidacy.is_some_and(EventLine::is_transfer),
            timeout_us: record.election_timeout_us(elected_us),
        }
    }

    /// Describes this election as a change of leader with a cause. Unless the change was planned, the cause is the
    /// first of these that exists: a crash of the leader, a `timeout` fault that fired the candidate's timer, another
    /// fault that kept the candidate from hearing the leader, or the reason that the servers gave.
    fn failover(
        &self,
        next: &Leadership,
        windows: &[FaultWindow],
        conditions: &Conditions<'_>,
    ) -> Failover {
        // Start with the servers' own reason, which remains the cause if no fault explains the election.
        let reason = match self.resigned {
            _ if self.is_transfer => format!("it transfers leadership to {}", self.candidate),
            Some(reason) => reason.to_string(),
            None => format!("{} hears from no leader (§5.2)", self.candidate),
        };
        let mut failover = Failover {
            server: self.leader.server.clone(),
            term: self.leader.term,
            at_us: self.ended_us,
            fault: None,
            faults: Vec::new(),
            is_direct: false,
            is_planned: self.is_transfer || self.resigned == Some(RoleReason::Removed),
            cause: reason,
            next: Some(next.clone()),
        };
        // A planned change of leader needs no other cause.
        if failover.is_planned {
            return failover;
        }

        let crash = crash_of(self.leader, windows).filter(|crash| crash.span.from_us <= self.at_us);
        if let Some(crash) = crash {
            // The leader may have lost its followers before it crashed. Then blame those faults, but name the crash too.
            let before = self.condition(conditions, crash.span.from_us);
            let before = before.only(|loss| loss.window.index < crash.index);
            if let (Some((Effect::LeaderSilent, earlier)), None) =
                (self.explain(&before), self.forced_timeout())
            {
                self.blame(&mut failover, Effect::LeaderSilent, &earlier);
                let crash = names(self.record, &[crash.index]);
                failover.cause = format!("{}, then {crash}", failover.cause);
            } else {
                self.blame(&mut failover, Effect::LeaderSilent, &[crash]);
            }
        } else if let Some(index) = self.forced_timeout() {
            // A candidate whose timer was fired by a fault need not have missed any message.
            failover.faults = vec![index];
            failover.cause = names(self.record, &failover.faults);
        } else if let Some((effect, windows)) = self.explanation(conditions) {
            self.blame(&mut failover, effect, &windows);
        }
        failover.fault = failover.faults.last().copied();
        failover
    }

    /// Names faults as the cause of a failover. They are ordered by time.
    fn blame(&self, failover: &mut Failover, effect: Effect, windows: &[&FaultWindow]) {
        failover.faults = windows.iter().map(|window| window.index).collect();
        let faults = names(self.record, &failover.faults);
        if effect == Effect::OnlyCandidate {
            failover.cause = format!("{}, after {faults}", failover.cause);
            return;
        }

        failover.is_direct = true;
        failover.cause = faults;
        // A cut that is older than the leadership cannot tell when the leader lost its followers.
        if let Some(last) = windows.last()
            && (effect == Effect::LeaderLate || last.span.from_us >= self.leader.span.from_us)
        {
            failover.at_us = self.lost_us(effect, last).max(self.leader.span.from_us);
        }
    }

    /// Returns the index of the `timeout` fault that has started the election. The candidate's timer cannot have run out
    /// by itself within an election timeout of that.
    fn forced_timeout(&self) -> Option<usize> {
        let from_us = self
            .at_us
            .saturating_sub(self.timeout_us)
            .max(self.leader.span.from_us);
        self.record.changes.iter().rposition(|change| {
            matches!(change.fault(), Some(Fault::Timeout(_)))
                && change.is_at(self.candidate)
                && (from_us..=self.at_us).contains(&change.at_us)
        })
    }

    /// Returns the faults that explain the election, with their effect.
    fn explanation<'c>(
        &self,
        conditions: &'c Conditions<'_>,
    ) -> Option<(Effect, Vec<&'c FaultWindow>)> {
        // The candidate last heard from the leader one to two election timeouts before its timer ran out.
        let silent_us = self
            .ended_us
            .min(self.at_us.saturating_sub(self.timeout_us));
        let since_us = self.leader.span.from_us;
        let silence = Span::new(
            silent_us.saturating_sub(self.timeout_us).max(since_us),
            (silent_us + self.timeout_us / 4).max(since_us + 1),
        );

        // A wrong clock can fire the election timer at once.
        let at_election = self.condition(conditions, self.at_us);
        let clocks = at_election.only(|loss| loss.window.kind == FaultKind::Clock);

        // A leader that resigns by itself has felt the faults, even if no sample shows a slow write.
        let has_given_up = self.resigned == Some(RoleReason::NoMajority);
        let at_end = has_given_up.then(|| conditions.at(self.ended_us.saturating_sub(1)));

        let periods = conditions.periods(silence).into_iter().rev();
        let during_silence = periods.map(|period| self.condition(conditions, period.from_us));
        during_silence
            .chain([clocks])
            .chain(at_end)
            .find_map(|condition| self.explain(&condition.lasting(self.timeout_us / 2)))
    }

    /// Returns the condition of the old leader's cluster at some time, without the disks that have delayed no write.
    fn condition<'c>(&self, conditions: &'c Conditions<'_>, at_us: u64) -> Condition<'c> {
        conditions.at(at_us).only(|Loss { window, .. }| {
            window.kind != FaultKind::Disk || self.may_have_stalled(&window.change)
        })
    }

    /// Returns the faults that keep the candidate from hearing the leader in this condition, with their effect.
    fn explain<'c>(&self, condition: &Condition<'c>) -> Option<(Effect, Vec<&'c FaultWindow>)> {
        let leader = self.leader.server.as_str();
        let is_blocked = |condition: &Condition<'_>| !condition.can_go_on_leading(leader);

        // Where there is a choice, the leader's own faults are named.
        let windows = condition.losses.iter().map(|loss| loss.window);
        let own: Vec<_> = windows
            .filter(|window| window.change.is_at(leader))
            .map(|window| window.index)
            .collect();

        // A leader with a bad disk is not silent at once.
        let silencing = condition
            .with(Damage::Broken)
            .only(|loss| loss.window.kind != FaultKind::Disk);
        let is_at_candidate = |loss: &&Loss<'_>| match &loss.part {
            // A paused server misses heartbeats, and may time out when it resumes. One that is down has no timer.
            Part::Server(server, _) => {
                server == self.candidate && loss.window.kind != FaultKind::Down
            }
            Part::Clock(server) => server == self.candidate,
            Part::Link(from, to) => from == leader && to == self.candidate,
        };
        let at_candidate = condition
            .losses
            .iter()
            .filter(is_at_candidate)
            .max_by_key(|loss| loss.damage);

        let explanations = [
            (
                Effect::LeaderSilent,
                silencing.faults_behind(&own, is_blocked),
            ),
            (
                Effect::LeaderLate,
                condition
                    .with(Damage::Broken)
                    .faults_behind(&own, is_blocked),
            ),
            (
                Effect::LeaderLate,
                condition.faults_behind(&own, is_blocked),
            ),
            (
                Effect::OnlyCandidate,
                Vec::from_iter(at_candidate.map(|loss| loss.window)),
            ),
        ];
        explanations
            .into_iter()
            .find(|(_, faults)| !faults.is_empty())
    }

    /// Returns when the old leader lost its followers because of a fault.
    fn lost_us(&self, effect: Effect, window: &FaultWindow) -> u64 {
        match self.resigned {
            _ if effect == Effect::LeaderSilent => window.span.from_us,
            // A leader with a slow disk can go on leading for a long time, so take the moment at which it resigned.
            Some(_) => self.ended_us,
            None => window.span.from_us.max(self.silent_since_us()),
        }
    }

    /// Returns when a delayed leader fell silent. If it was waiting for its disk, its last sample before the election
    /// shows since when. In any case, the candidate has waited for one to two election timeouts.
    fn silent_since_us(&self) -> u64 {
        let mut samples = self.record.samples_of(&self.leader.server);
        let last = samples.rfind(|sample| sample.at_us <= self.at_us);
        let write_began_us = last.and_then(|sample| {
            let write_us = sample
                .fsync_slowest_us
                .filter(|us| 2 * us >= self.timeout_us)?;
            Some(sample.at_us.saturating_sub(write_us))
        });

        match write_began_us {
            Some(began_us) => began_us.min(self.at_us.saturating_sub(self.timeout_us)),
            None => self.at_us.saturating_sub(2 * self.timeout_us),
        }
    }

    /// Returns false if the samples show no write to this faulty disk that began before the election, and was slow enough
    /// to matter.
    fn may_have_stalled(&self, fault: &Change) -> bool {
        let silent_from_us = self
            .ended_us
            .min(self.at_us)
            .saturating_sub(2 * self.timeout_us);
        let around = Span::new(silent_from_us, self.at_us + self.timeout_us);

        let samples = self.record.monitoring.samples.iter();
        let mut writes = samples
            .filter(|sample| around.covers(sample.at_us) && fault.is_at(&sample.server))
            .filter_map(|sample| Some((sample.at_us, sample.fsync_slowest_us?)))
            .peekable();
        let is_stall = |(seen_us, took_us): (u64, u64)| {
            2 * took_us >= self.timeout_us && seen_us.saturating_sub(took_us) < self.at_us
        };
        writes.peek().is_none() || writes.any(is_stall)
    }
}
