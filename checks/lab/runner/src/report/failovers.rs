//! Changes of leader, each with its cause.
//!
//! A fault is the cause of an election only if it was in force when the candidate stopped hearing from the leader, and
//! if it explains that silence. Without such a fault, the servers' own reason is the cause.

use raftlab_common::format::float;
use raftlab_monitoring::EventLine;
use raftlab_monitoring::roles::Leadership;
use raftlab_replica::telemetry::role::{Role, RoleReason};
use raftlab_scenario::Fault;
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
    let mut failovers = Vec::new();
    for next in leaderships {
        let earlier = leaderships.iter().filter(|led| led.term < next.term);
        if let Some(previous) = earlier.max_by_key(|led| led.term) {
            let election = Election::new(record, previous, next, timeout_us);
            failovers.push(election.failover(next, windows, configurations));
        }
    }
    failovers.extend(loss_of_last_leader(leaderships, windows));
    failovers
}

/// Returns the failover without a successor, if the last leader of the run has crashed.
fn loss_of_last_leader(leaderships: &[Leadership], windows: &[FaultWindow]) -> Option<Failover> {
    let last = leaderships.iter().max_by_key(|led| led.term)?;
    let window = windows.iter().find(|window| {
        window.kind == FaultKind::Down
            && window.change.is_at(&last.server)
            && window.span.from_us == last.span.until_us
    })?;
    // An orderly stop of the last leader is not a failover.
    if window.change.is_stop() {
        return None;
    }

    Some(Failover {
        server: last.server.clone(),
        term: last.term,
        at_us: window.span.from_us,
        fault: Some(window.index),
        is_direct: true,
        cause: format!("`{}`", window.change),
        next: None,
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
    /// Finds in the servers' events how the leadership `leader` ended, and which election ended it. `next` is the
    /// following leadership, and `timeout_us` the minimum election timeout.
    fn new(
        record: &'a Record,
        leader: &'a Leadership,
        next: &'a Leadership,
        timeout_us: u64,
    ) -> Election<'a> {
        let elected_us = next.span.from_us;
        // The old leader's first change of role after its own election is its resignation.
        let resignation = record.events_of(&leader.server).find(|line| {
            line.role().is_some() && leader.span.from_us < line.at_us && line.at_us <= elected_us
        });
        let reason = resignation.and_then(|line| line.event.role_reason());

        // A newer term ends a leadership, even if its candidate does not win. So the election that counts is the one in
        // the term that the old leader adopted. hashicorp/raft steps down first, and adopts that term afterwards.
        let mut adoption = resignation;
        if reason == Some(RoleReason::FollowerHasNewerTerm) {
            let mut events = record.events_of(&leader.server);
            adoption = events.find(|line| line.event.term > leader.term);
        }
        let term = match adoption {
            Some(line) if line.event.term > leader.term => line.event.term,
            _ => next.term,
        };

        // Find the first candidate of that term. If `next` won the term, only its own candidacy counts.
        let candidacy = record.monitoring.events.iter().find(|line| {
            line.event.term == term
                && (term != next.term || line.event.server == next.server)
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
            timeout_us,
        }
    }

    /// Returns the failover that this election stands for. Its cause is the fault that explains it best, or else the
    /// reason that the servers gave.
    fn failover(
        &self,
        next: &Leadership,
        windows: &[FaultWindow],
        configurations: &[Configuration],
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
            is_direct: false,
            cause: reason,
            next: Some(next.clone()),
        };
        let Some((how, window)) = self.best_explanation(windows, configurations) else {
            return failover;
        };

        failover.fault = Some(window.index);
        if how == Explains::Candidate {
            failover.cause = format!("{}, after `{}`", failover.cause, window.change);
        } else {
            failover.is_direct = true;
            failover.cause = format!("`{}`", window.change);
            // A fault that is older than the leadership cannot tell when the leader lost its followers.
            if window.span.from_us >= self.leader.span.from_us {
                failover.at_us = self.lost_us(how, window);
            }
        }
        failover
    }

    /// Returns the fault that explains the election best, or the earliest of several. A planned change of leader has none.
    fn best_explanation<'w>(
        &self,
        windows: &'w [FaultWindow],
        configurations: &[Configuration],
    ) -> Option<(Explains, &'w FaultWindow)> {
        if self.is_transfer || self.resigned == Some(RoleReason::Removed) {
            return None;
        }
        windows
            .iter()
            .filter(|window| self.is_in_time(window))
            .filter_map(|window| Some((self.explain(window, configurations)?, window)))
            .min_by_key(|(how, window)| (*how, window.span.from_us))
    }

    /// Returns when the old leader lost its followers because of a fault that began during its leadership.
    fn lost_us(&self, how: Explains, window: &FaultWindow) -> u64 {
        match self.resigned {
            _ if how == Explains::Silence => window.span.from_us,
            // A leader with a slow disk can go on leading for a long time, so take the moment at which it resigned.
            Some(_) => self.ended_us,
            // The candidate waited for at most two election timeouts, so it still heard from the leader before that.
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

        // Delayed messages are still in flight when the fault ends, so its effect lasts longer by the delay.
        let fault = window.change.fault();
        let delay_us = fault.map_or(0.0, |fault| self.delay_us(fault));
        let late_us = if delay_us.is_finite() { delay_us } else { 0.0 };
        let effect_ends_us = float(window.span.until_us) + late_us + float(slack_us);

        window.span.from_us <= latest_us && effect_ends_us >= float(silent_us)
    }

    /// Returns how a fault kept the candidate from hearing the leader, if it did.
    fn explain(&self, window: &FaultWindow, configurations: &[Configuration]) -> Option<Explains> {
        let change = &window.change;
        let leader = &self.leader.server;

        // A server that is down or paused explains the election only if it is the leader, or if it is the candidate and
        // was paused.
        match window.kind {
            FaultKind::Down | FaultKind::Pause if change.is_at(leader) => {
                return Some(Explains::Silence);
            }
            FaultKind::Pause if change.is_at(self.candidate) => return Some(Explains::Candidate),
            FaultKind::Down | FaultKind::Pause => return None,
            FaultKind::Link | FaultKind::Disk | FaultKind::Clock => {}
        }
        let fault = change.fault()?;

        // Cut links explain it if the leader has lost more of them than its majority can spare, or its link to the
        // candidate.
        let cut = window.cut_links(self.record);
        let cut_from_leader = cut.iter().filter(|(from, _)| from == leader).count();
        let cut_to_leader = cut.iter().filter(|(_, to)| to == leader).count();
        let configuration = configurations
            .iter()
            .rfind(|configuration| configuration.at_us <= window.span.from_us);
        let tolerated = configuration.map(|configuration| configuration.members.tolerates());
        if tolerated.is_none_or(|tolerated| cut_from_leader.max(cut_to_leader) > tolerated) {
            return Some(Explains::Silence);
        }
        if cut
            .iter()
            .any(|(from, to)| from == leader && to == self.candidate)
        {
            return Some(Explains::Candidate);
        }

        // Any other fault can only delay messages. Two late heartbeats in a row can be enough for an election, so a
        // delay counts from half an election timeout on.
        if 2.0 * self.delay_us(fault) < float(self.timeout_us) {
            return None;
        }
        if matches!(fault, Fault::Link { .. }) {
            let is_their_link = change.names(leader) && change.names(self.candidate);
            is_their_link.then_some(Explains::Candidate)
        } else if change.is_at(leader) {
            Some(Explains::Delay)
        } else {
            change.is_at(self.candidate).then_some(Explains::Candidate)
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
                // A slow clock stretches the leader's pauses between heartbeats, and a fast clock makes them seem
                // longer to a follower.
                let is_leader = server.to_string() == self.leader.server;
                let factor = if is_leader {
                    100.0 / percent
                } else {
                    percent / 100.0
                };
                // Scale the heartbeat interval, which is taken to be a tenth of the election timeout.
                return factor * float(self.timeout_us) / 10.0;
            }
            _ => 0.0,
        };
        delay_ms * 1000.0
    }
}
