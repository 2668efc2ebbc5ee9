//! Timelines: role and term of each server over time, and the leader of each term.
//!
//! The role and term of a server come from two sources: its events, and samples of its status. An event has the exact
//! time, but may be lost with the connection. A sample is never lost, but up to 200 ms late. So a sample counts if it
//! shows a newer term, or if there was no event for a while.

use crate::monitoring::{Role, Sample, Span, joined};

/// Time after an event, in microseconds, during which a sample may still show the state before the event.
const LATE_US: u64 = 500_000;
/// Time after the end of a process, in microseconds. If the server answers later than that, it is running again, even
/// if its start was not recorded.
const RESTARTED_US: u64 = 1_000_000;

/// State of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Unknown: the server has not been heard since its start.
    Unheard,
    /// The process does not run.
    Down,
    /// The process runs.
    Up {
        /// Role of the server.
        role: Role,
        /// Term of the server.
        term: u64,
    },
}

/// An interval in which a server kept its role and term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleInterval {
    /// The interval.
    pub span: Span,
    /// The state of the server.
    pub state: State,
}

/// All states of one server, from the start of the run to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// Name of the server.
    pub server: String,
    /// Its states, without a gap.
    pub intervals: Vec<RoleInterval>,
}

/// A server's leadership of one term.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Leadership {
    /// The leader.
    pub server: String,
    /// The term.
    pub term: u64,
    /// Interval from its election until it stepped down, ended, or could no longer be observed.
    pub span: Span,
}

/// A piece of information about one server.
#[derive(Clone, Copy, Debug)]
pub enum Observation<'a> {
    /// The process ended at this time.
    Ended(u64),
    /// The process was started at this time.
    Started(u64),
    /// The server took this role in this term at this time, according to an event or its log.
    Role(u64, Role, u64),
    /// Result of a status request. The server may not have answered.
    Sample(&'a Sample),
}

impl Observation<'_> {
    fn at_us(&self) -> u64 {
        match self {
            Observation::Ended(at_us)
            | Observation::Started(at_us)
            | Observation::Role(at_us, ..) => *at_us,
            Observation::Sample(sample) => sample.at_us,
        }
    }
}

/// Returns all leaderships, ordered by start.
pub fn leaderships(timelines: &[Timeline]) -> Vec<Leadership> {
    let mut leaderships: Vec<Leadership> = Vec::new();
    for timeline in timelines {
        for &RoleInterval { span, state } in &timeline.intervals {
            let State::Up {
                role: Role::Leader,
                term,
            } = state
            else {
                continue;
            };

            match leaderships.last_mut() {
                // The same leader and term after a gap in the observations continue that leadership.
                Some(last) if last.server == timeline.server && last.term == term => {
                    last.span.until_us = span.until_us;
                }
                _ => leaderships.push(Leadership {
                    server: timeline.server.clone(),
                    term,
                    span,
                }),
            }
        }
    }

    leaderships.sort_by_key(|leadership| (leadership.span.from_us, leadership.term));
    leaderships
}

/// Returns the leader at a moment. If there are two, the one of the higher term.
pub fn leader_at(leaderships: &[Leadership], at_us: u64) -> Option<&Leadership> {
    leaderships
        .iter()
        .filter(|leadership| leadership.span.covers(at_us))
        .max_by_key(|leadership| leadership.term)
}

/// Returns the intervals without a leader, from the first leader on.
pub fn leaderless(leaderships: &[Leadership], end_us: u64) -> Vec<Span> {
    let from_us = leaderships
        .first()
        .map_or(end_us, |first| first.span.from_us);
    Span::new(from_us, end_us).without(&joined(leaderships.iter().map(|led| led.span), 0))
}

impl Timeline {
    /// Derives the states of a server from what was observed. Of several observations at one moment the last one
    /// counts.
    pub fn new(server: &str, span: Span, mut observations: Vec<Observation<'_>>) -> Timeline {
        observations.sort_by_key(Observation::at_us);
        let timeline = Timeline {
            server: server.to_string(),
            intervals: Vec::new(),
        };
        let mut builder = Builder {
            timeline,
            state: State::Unheard,
            since_us: span.from_us,
            event_at_us: None,
        };
        for observation in observations {
            builder.observe(observation);
        }
        builder.close(span.until_us.max(builder.since_us));
        builder.timeline
    }
}

/// A timeline under construction.
struct Builder {
    timeline: Timeline,
    state: State,
    since_us: u64,
    /// Time of the last change of role that was reported as an event.
    event_at_us: Option<u64>,
}

impl Builder {
    fn observe(&mut self, observation: Observation<'_>) {
        match observation {
            Observation::Ended(at_us) => self.change(at_us, State::Down),
            Observation::Started(at_us) => self.change(at_us, State::Unheard),
            // Events from before a kill may arrive after it, so ignore them while the server is down.
            Observation::Role(..) if self.state == State::Down => {}
            Observation::Role(at_us, role, term) => {
                self.event_at_us = Some(at_us);
                self.change(at_us, State::Up { role, term });
            }
            Observation::Sample(sample) => self.sample(sample),
        }
    }

    fn sample(&mut self, sample: &Sample) {
        let (Some(role), Some(term)) = (sample.role, sample.term) else {
            return;
        };
        let is_recent_event = self
            .event_at_us
            .is_some_and(|event| sample.at_us <= event + LATE_US);
        let is_newer = match self.state {
            State::Unheard => true,
            State::Down => sample.at_us > self.since_us + RESTARTED_US,
            State::Up { term: before, .. } => term > before || !is_recent_event,
        };
        if is_newer {
            self.change(sample.at_us, State::Up { role, term });
        }
    }

    fn change(&mut self, at_us: u64, state: State) {
        if self.state != state {
            let until_us = at_us.max(self.since_us);
            self.close(until_us);
            self.state = state;
            self.since_us = until_us;
        }
    }

    /// Adds the interval of the current state, up to `until_us`. An empty interval is kept only for a leader, to record
    /// that it was elected even if it was lost from view at once.
    fn close(&mut self, until_us: u64) {
        let is_leader = matches!(
            self.state,
            State::Up {
                role: Role::Leader,
                ..
            }
        );
        if until_us > self.since_us || is_leader {
            let span = Span {
                from_us: self.since_us,
                until_us,
            };
            self.timeline.intervals.push(RoleInterval {
                span,
                state: self.state,
            });
        }
    }
}
