//! The few events of a run to which facts look back, or ahead: elections, crashes of leaders, and lost writes.

use raftlab_viewer::stream::{Event, Kind, LogEntry, Role, ServerState, Status};

use super::moment::{contains, writes};
use crate::observed::{Observed, Transition};

/// The milestones of a whole run. Each list is ordered by time.
#[derive(Debug, Default)]
pub struct Milestones {
    pub elections: Vec<Election>,
    pub leader_crashes: Vec<LeaderCrash>,
    pub lost_writes: Vec<LostWrite>,
}

/// The beginning of a leadership.
#[derive(Debug)]
pub struct Election {
    pub at: u64,
    pub leader: String,
    pub term: u64,
    /// Time at which the leader was first seen to be down or to have stepped down, if ever.
    pub ended_at: Option<u64>,
}

impl Election {
    /// Returns whether the winner still led at a time.
    pub(crate) fn leads_at(&self, at: u64) -> bool {
        self.at <= at && self.ended_at.is_none_or(|end| end > at)
    }
}

/// The crash of a server that called itself leader.
#[derive(Debug)]
pub struct LeaderCrash {
    /// Position of the crash among the events.
    pub position: usize,
    pub at: u64,
    pub leader: String,
    /// Last state that was observed before the crash.
    pub state: ServerState,
}

/// An uncommitted write that a server has truncated.
#[derive(Debug)]
pub struct LostWrite {
    /// Position of the truncation among the events.
    pub position: usize,
    pub server: String,
    pub entry: LogEntry,
}

impl Milestones {
    pub fn of(observed: &Observed) -> Milestones {
        let mut milestones = Milestones::default();
        observed.for_each_transition(|transition| milestones.add(observed, transition));
        milestones
    }

    /// Records the elections, the crash of a leader and the lost writes that one event brings about.
    fn add(&mut self, observed: &Observed, transition: Transition<'_>) {
        let Transition {
            position, event, ..
        } = transition;

        self.update_elections(event);

        // Crashes and lost writes show in the states of the event's own server before and after the event.
        let Some(server) = &event.server else {
            return;
        };
        let (Some(before), Some(after)) =
            (transition.before.get(server), transition.after.get(server))
        else {
            return;
        };

        // An orderly stop also has the kind `Crash`, but is not in `observed.crashes`.
        let mut crashes = observed.crashes.iter();
        if event.kind == Kind::Crash
            && before.role == Role::Leader
            && crashes.any(|crash| crash.at == event.at && crash.server == *server)
        {
            self.leader_crashes.push(LeaderCrash {
                position,
                at: event.at,
                leader: server.clone(),
                state: (*before).clone(),
            });
        }

        // A write is lost if the truncation has removed it. Committed entries do not count, because they also leave the
        // log by compaction.
        if event.kind == Kind::Truncate {
            for entry in writes(before) {
                if entry.index > before.commit && !contains(after, entry) {
                    self.lost_writes.push(LostWrite {
                        position,
                        server: server.clone(),
                        entry: entry.clone(),
                    });
                }
            }
        }
    }

    /// Records the leaderships that end or begin with an event.
    fn update_elections(&mut self, event: &Event) {
        for (name, state) in &event.after {
            // A leadership ends when its server is first seen not to lead that term.
            let leads = state.role == Role::Leader && state.status != Status::Down;
            for election in &mut self.elections {
                let still_leads = leads && election.term == state.term;
                if election.leader == *name && !still_leads {
                    election.ended_at.get_or_insert(event.at);
                }
            }

            // A leadership begins when its term is first seen to have a leader.
            let is_new_term = self.elections.iter().all(|known| known.term != state.term);
            if state.role == Role::Leader && is_new_term {
                self.elections.push(Election {
                    at: event.at,
                    leader: name.clone(),
                    term: state.term,
                    ended_at: None,
                });
            }
        }
    }
}
