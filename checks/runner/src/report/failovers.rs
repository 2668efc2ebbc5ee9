//! Changes of leader, each with its cause.
//!
//! A fault is the cause of an election only if it was in force when the candidate stopped hearing from the leader, and
//! if it explains that silence. Without such a fault, the servers' own reason is the cause.

use raftlab_node::role::{Role, RoleReason};
use raftlab_observe::EventLine;
use raftlab_observe::roles::Leadership;
use raftlab_scenario::Fault;
use raftlab_units::format::float;
use serde::Serialize;

use super::configurations::Configuration;
use crate::record::Record;
use crate::record::fault_windows::{FaultKind, FaultWindow};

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
    /// Index in [`Record::changes`] of the fault that is the cause. `None` if the cause is no fault.
    pub fault: Option<usize>,
    /// True if that fault took the followers from the leader, and did not only make a candidate time out.
    pub is_direct: bool,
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

/// Returns all changes of leader, ordered by time.
pub fn failovers(
    record: &Record,
    leaderships: &[Leadership],
    windows: &[FaultWindow],
    configurations: &[Configuration],
    timeout_us: u64,
) -> Vec<Failover> {
    let failover = |next: &Leadership| {
        let last = leaderships
            .iter()
            .filter(|led| led.term < next.term)
            .max_by_key(|led| led.term)?;
        let election = Election::new(record, last, next, timeout_us);
        Some(election.failover(next, windows, configurations))
    };
    let lost = || {
        let last = leaderships.iter().max_by_key(|led| led.term)?;
        let is_end = |window: &&FaultWindow| {
            window.kind == FaultKind::Down
                && window.change.is_at(&last.server)
                && window.span.from_us == last.span.until_us
        };
        // An orderly stop of the last leader is not a failover.
        let window = windows
            .iter()
            .find(is_end)
            .filter(|window| !window.change.is_stop())?;
        Some(Failover {
            server: last.server.clone(),
            term: last.term,
            at_us: window.span.from_us,
            fault: Some(window.index),
            is_direct: true,
            cause: format!("`{}`", window.change),
            next: None,
        })
    };
    leaderships
        .iter()
        .filter_map(failover)
        .chain(lost())
        .collect()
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
    timeout_us: u64,
}

/// Reason why a fault kept the candidate from hearing the leader. The order matters: an earlier variant is preferred.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Explains {
    /// A majority heard nothing from the leader.
    Silence,
    /// The leader's messages were late.
    Delay,
    /// Only the candidate did not hear from the leader in time.
    Candidate,
}

impl<'a> Election<'a> {
    fn new(
        record: &'a Record,
        leader: &'a Leadership,
        next: &'a Leadership,
        timeout_us: u64,
    ) -> Election<'a> {
        let (from_us, until_us) = (leader.span.from_us, next.span.from_us);
        let events = &record.monitoring.events;
        let resigned = events.iter().find(|line| {
            line.event.server == leader.server
                && line.at_us > from_us
                && line.at_us <= until_us
                && line.role().is_some()
        });
        // A newer term ends a leadership, even if its candidate does not win.
        // hashicorp/raft steps down first, and adopts that term afterwards.
        let adopted = resigned
            .filter(|line| line.event.role_reason() == Some(RoleReason::FollowerHasNewerTerm))
            .and_then(|_| {
                events.iter().find(|line| {
                    line.event.server == leader.server && line.event.term > leader.term
                })
            });
        let newer = adopted
            .or(resigned)
            .map(|line| line.event.term)
            .filter(|term| *term > leader.term);
        let term = newer.unwrap_or(next.term);
        let candidacy = events.iter().find(|line| {
            line.event.term == term
                && (term != next.term || line.event.server == next.server)
                && line.role() == Some(Role::Candidate)
        });
        Election {
            record,
            leader,
            ended_us: leader.span.until_us.min(until_us),
            resigned: resigned
                .and_then(|line| line.event.role_reason())
                .filter(|reason| *reason != RoleReason::Unknown),
            candidate: candidacy.map_or(&next.server, |line| &line.event.server),
            at_us: candidacy.map_or(until_us, |line| line.at_us),
            is_transfer: candidacy.is_some_and(EventLine::is_transfer),
            timeout_us,
        }
    }

    fn failover(
        &self,
        next: &Leadership,
        windows: &[FaultWindow],
        configurations: &[Configuration],
    ) -> Failover {
        let is_removed = self.resigned == Some(RoleReason::Removed);
        let explained = windows.iter().filter(|window| self.is_in_time(window));
        let explained =
            explained.filter_map(|window| Some((self.explain(window, configurations)?, window)));
        let fault = explained
            .min_by_key(|(how, window)| (*how, window.span.from_us))
            .filter(|_| !self.is_transfer && !is_removed);
        let hit = fault.filter(|(how, _)| *how != Explains::Candidate);
        let reason = match self.resigned {
            _ if self.is_transfer => format!("it transfers leadership to {}", self.candidate),
            Some(reason) => reason.to_string(),
            None => format!("{} hears from no leader (§5.2)", self.candidate),
        };
        Failover {
            server: self.leader.server.clone(),
            term: self.leader.term,
            at_us: hit
                .filter(|(_, window)| window.span.from_us >= self.leader.span.from_us)
                .map_or(self.ended_us, |(how, window)| self.lost_us(how, window)),
            fault: fault.map(|(_, window)| window.index),
            is_direct: hit.is_some(),
            cause: match (hit, fault) {
                (Some((_, window)), _) => format!("`{}`", window.change),
                (None, Some((_, window))) => format!("{reason}, after `{}`", window.change),
                (None, None) => reason,
            },
            next: Some(next.clone()),
        }
    }

    /// Returns when the old leader lost its followers because of a fault that began during its leadership.
    fn lost_us(&self, how: Explains, window: &FaultWindow) -> u64 {
        match self.resigned {
            _ if how == Explains::Silence => window.span.from_us,
            // A leader with a slow disk can lead for a long time.
            Some(_) => self.ended_us,
            // The candidate has waited for at most two election timeouts.
            None => window
                .span
                .from_us
                .max(self.at_us.saturating_sub(2 * self.timeout_us)),
        }
    }

    /// Returns whether the fault was in force when the candidate heard from the leader for the last time. That was at
    /// least an election timeout before the candidate's timer ran out.
    fn is_in_time(&self, window: &FaultWindow) -> bool {
        let silent_us = self
            .ended_us
            .min(self.at_us.saturating_sub(self.timeout_us));
        let slack_us = self.timeout_us / 4;
        // A clock fault can fire the election timer at once, so it may begin as late as the election.
        let latest_us = if window.kind == FaultKind::Clock {
            self.at_us
        } else {
            silent_us + slack_us
        };
        let delay_us = window
            .change
            .fault()
            .map_or(0.0, |fault| self.delay_us(fault));
        // Delayed messages are still in flight when the fault ends, so its effect lasts longer by the delay.
        let late_us = if delay_us.is_finite() { delay_us } else { 0.0 };
        window.span.from_us <= latest_us
            && float(window.span.until_us) + late_us + float(slack_us) >= float(silent_us)
    }

    fn explain(&self, window: &FaultWindow, configurations: &[Configuration]) -> Option<Explains> {
        let change = &window.change;
        let leader = &self.leader.server;
        let hits = |server: &str| change.is_at(server);
        if matches!(window.kind, FaultKind::Down | FaultKind::Pause) {
            let is_paused = window.kind == FaultKind::Pause && hits(self.candidate);
            return if hits(leader) {
                Some(Explains::Silence)
            } else {
                is_paused.then_some(Explains::Candidate)
            };
        }
        let (fault, cut) = (change.fault()?, window.cut_links(self.record));
        let lost = cut.iter().filter(|(from, _)| from == leader).count();
        let unheard = cut.iter().filter(|(_, to)| to == leader).count();
        let configuration = configurations
            .iter()
            .rfind(|configuration| configuration.at_us <= window.span.from_us);
        if configuration
            .is_none_or(|configuration| lost.max(unheard) > configuration.members.tolerates())
        {
            return Some(Explains::Silence);
        }
        if cut
            .iter()
            .any(|(from, to)| (from, &**to) == (leader, self.candidate))
        {
            return Some(Explains::Candidate);
        }
        // Two late heartbeats in a row can be enough.
        if 2.0 * self.delay_us(fault) < float(self.timeout_us) {
            return None;
        }
        match fault {
            Fault::Link { .. } => (change.names(leader) && change.names(self.candidate))
                .then_some(Explains::Candidate),
            _ if hits(leader) => Some(Explains::Delay),
            _ => hits(self.candidate).then_some(Explains::Candidate),
        }
    }

    /// Returns by how much a fault can delay the leader's messages, or the candidate that waits for them, in
    /// microseconds. Infinite if they do not arrive at all.
    fn delay_us(&self, fault: &Fault) -> f64 {
        let delay_ms = match fault {
            Fault::Link { fault, .. } if fault.cut || fault.drop >= 0.5 => f64::INFINITY,
            Fault::Link { fault, .. } => fault.delay_ms + fault.jitter_ms,
            Fault::Disk { fault, .. } if fault.stall => f64::INFINITY,
            Fault::Disk { fault, .. } => fault.sync_delay_ms + fault.sync_jitter_ms,
            Fault::Jump { ms, .. } => float(ms.unsigned_abs()),
            Fault::Skew { server, percent } => {
                let is_leader = server.to_string() == self.leader.server;
                let factor = if is_leader {
                    100.0 / percent
                } else {
                    percent / 100.0
                };
                // There are ten heartbeats in an election timeout.
                return factor * float(self.timeout_us) / 10.0;
            }
            _ => 0.0,
        };
        delay_ms * 1000.0
    }
}
