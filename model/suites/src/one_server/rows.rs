//! Searches all states of one real server, and checks each of its steps against the obligations.
//!
//! In each state, the server gets every well-formed input within the bounds of a [`ServerBounds`], and it can crash. A step that
//! leaves the bounds is still checked, but the search does not go on from there. Peers with the same state count as
//! one, because the core treats all names alike: the searches of whole clusters test that.

use std::fmt;
use std::sync::Arc;

use raftlab_common::Failure;
use raftlab_core::{
    Config, Entry, Features, Input, Limits, ReadId, ReadMode, Role, Rule, ServerId, Voters,
};
use raftlab_engine::explore_model;
use stateright::{Model, Property};

use self::Extra::{Changes, Leases, PreVote, Queue, Reads, Snapshots};
use super::host::Host;
use super::{Ending, Event, LEASES, ME, StepsViolation, inputs, symmetry};
use crate::search::Plan;

/// Number of reads that can wait at the same time.
pub(super) const READS_MAX: u64 = 2;

/// Highest round of heartbeats in a term.
pub(super) const ROUNDS_MAX: u64 = 2;

/// Situation that the search of each row must reach.
const WITNESS: &str = "a leader commits a full log";

/// Bounds of one search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerBounds {
    /// Number of voters at the start.
    pub voters: u64,
    /// Highest term.
    pub terms: u64,
    /// Highest index.
    pub entries: u64,
    /// Events and features beyond elections, replication and crashes.
    pub with: &'static [Extra],
}

/// Something that a [`ServerBounds`] allows beyond elections, replication and crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extra {
    /// One more server can join, and any can leave.
    Changes,
    /// Compaction, and snapshots of two chunks.
    Snapshots,
    /// Pre-vote, check-quorum and leadership transfers.
    PreVote,
    /// One more step can wait behind any write, and the state machine can survive a crash. Without this, only candidates and
    /// leaders go on during a write.
    Queue,
    /// Reads by `ReadIndex`: two at a time, and two rounds of heartbeats in a term.
    Reads,
    /// Leases, with a clock that moves once, promises of three lengths, transfers, and restarts with other settings.
    Leases,
}

/// The rows of the default check.
pub(crate) const QUICK: &[ServerBounds] = &[
    ServerBounds::new(3, 3, 2, &[]),
    ServerBounds::new(7, 2, 1, &[]),
    ServerBounds::new(3, 1, 1, &[Reads, Leases]),
];

/// The rows of the deep tier.
pub(crate) const DEEP: &[ServerBounds] = &[
    ServerBounds::new(5, 3, 2, &[]),
    ServerBounds::new(3, 2, 2, &[PreVote]),
    ServerBounds::new(3, 2, 2, &[Queue]),
    ServerBounds::new(3, 2, 2, &[Snapshots]),
    ServerBounds::new(3, 1, 2, &[Changes]),
    ServerBounds::new(1, 1, 2, &[Changes, Snapshots]),
    ServerBounds::new(3, 2, 2, &[Reads]),
    // With four voters, a majority has two followers, whose promises can differ.
    ServerBounds::new(4, 1, 1, &[Reads, Leases]),
];

/// One server as a model. An action is the index of an event.
struct OneServer {
    row: ServerBounds,
    config: Arc<Config>,
    events: Vec<Event>,
}

impl ServerBounds {
    /// Creates a row with these numbers of voters, terms and entries.
    pub const fn new(
        voters: u64,
        terms: u64,
        entries: u64,
        with: &'static [Extra],
    ) -> ServerBounds {
        ServerBounds {
            voters,
            terms,
            entries,
            with,
        }
    }

    /// Searches the row, and returns the number of its states.
    pub(super) fn search(
        self,
        without: Option<Rule>,
        plan: &Plan,
    ) -> Result<(u64, Ending), Failure> {
        let config = without.into_iter().fold(self.config(), Config::without);
        let model = OneServer {
            row: self,
            config: config.into(),
            events: inputs::all(&self),
        };

        let exploration = explore_model(&model).representative(symmetry::representative);
        let report = plan
            .limit(exploration.max_states(self.states_max()))
            .run()
            .map_err(|error| Failure::internal(error.to_string()))?;

        let states = report.progress.states;
        if let Some(violation) = report.violations().next() {
            let events: Vec<_> = violation
                .path
                .iter()
                .map(|action| model.events[*action].clone())
                .collect();
            let violation = StepsViolation::replay(Host::new(&model.config), &events)
                .ok_or_else(|| Failure::internal("a replay does not confirm the violation"))?;
            return Ok((states, Ending::Steps(violation.into())));
        }

        let ending = match report.limit {
            None if report.discovery(WITNESS).is_some() => Ending::Passed,
            None => Ending::Missed(WITNESS),
            Some(_) if states >= self.states_max() => Ending::Endless(report.growing),
            Some(_) => Ending::Stopped,
        };
        Ok((states, ending))
    }

    /// Returns a number of states that only a field without a bound can explain. It is over ten times what any row of
    /// the same tier has.
    fn states_max(self) -> u64 {
        if QUICK.contains(&self) {
            60_000
        } else {
            2_000_000
        }
    }

    /// Returns the settings of the server under test. Its window has room for two entries, and never grows.
    pub(super) fn config(&self) -> Config {
        let reads = if self.has(Leases) {
            ReadMode::Lease(LEASES[0])
        } else {
            ReadMode::Index
        };
        let features = Features {
            pre_vote: self.has(PreVote),
            check_quorum: self.has(PreVote),
            reads,
            ..Features::default()
        };

        let window = 2 * Entry::OVERHEAD_BYTES;
        let limits = Limits {
            chunk_bytes: 1,
            window_bytes_min: window,
            window_bytes_max: window,
            ..Limits::default()
        };

        let config = Config::new(ME, Voters::new(self.initial_voters()));
        let config = config.and_then(|config| config.with_limits(limits));
        config.expect("the settings are valid").with(features)
    }

    pub(super) fn initial_voters(&self) -> impl Iterator<Item = ServerId> + use<> {
        (1..=self.voters).map(ServerId)
    }

    pub(super) fn has(&self, extra: Extra) -> bool {
        self.with.contains(&extra)
    }
}

impl fmt::Display for ServerBounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.voters == 1 { "" } else { "s" };
        write!(
            f,
            "{} voter{plural} · terms <= {} · entries <= {}",
            self.voters, self.terms, self.entries
        )?;

        for extra in self.with {
            f.write_str(match extra {
                Changes => " · changes",
                Leases => " · leases",
                Snapshots => " · snapshots",
                PreVote => " · pre-vote",
                Queue => " · disk queue",
                Reads => " · reads",
            })?;
        }
        Ok(())
    }
}

/// Returns the lowest id that no waiting read has.
fn unused_read_id(host: &Host) -> Option<ReadId> {
    (1..=READS_MAX).map(ReadId).find(|id| !host.has_read(*id))
}

impl Model for OneServer {
    type State = Host;
    type Action = usize;

    fn init_states(&self) -> Vec<Host> {
        vec![Host::new(&self.config)]
    }

    fn actions(&self, host: &Host, actions: &mut Vec<usize>) {
        let is_follower = matches!(host.raft().role(), Role::Follower { .. });
        let waits_for_write = is_follower && host.is_writing() && !self.row.has(Queue);

        // Twins are peers that the server cannot tell from an earlier peer. Leave out their messages, which would lead
        // to the same states as those of that peer, apart from the names.
        let twins = if waits_for_write {
            Vec::new()
        } else {
            symmetry::twins(host)
        };

        for (action, event) in self.events.iter().enumerate() {
            let is_possible = match event {
                Event::Sync | Event::Crash { .. } | Event::RestartWith(_) => true,
                _ if waits_for_write => false,
                Event::Input(Input::Receive { from, .. }) => !twins.contains(from),
                Event::Input(Input::Read(id)) => Some(*id) == unused_read_id(host),
                _ => true,
            };
            if is_possible {
                actions.push(action);
            }
        }
    }

    fn next_state(&self, host: &Host, action: usize) -> Option<Host> {
        host.after(&self.events[action])
    }

    fn within_boundary(&self, host: &Host) -> bool {
        let raft = host.raft();
        let row = &self.row;
        let round = raft.reads().map_or(0, |reads| reads.round.0);
        let is_small = raft.term().0 <= row.terms
            && raft.log().last().index.0 <= row.entries
            && round <= ROUNDS_MAX;

        // A violation must be reported even if its step has left the bounds.
        !host.broken.is_empty() || (is_small && host.is_queue_within(row.has(Queue).into()))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always("each step meets the obligations", |_, host| {
                host.broken.is_empty()
            }),
            Property::<Self>::sometimes(WITNESS, |model, host| {
                host.raft().is_leader() && host.raft().commit().0 == model.row.entries
            }),
        ]
    }
}
