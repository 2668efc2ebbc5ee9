//! The session table, compared with a record that forgets nothing (dissertation 6.3).
//!
//! The clients of a cluster search have one command in progress, and its table holds two sessions. Here, random clients
//! have several commands in progress, repeat old ones in any order, and fill tables of several sizes.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use raftlab_core::{Index, Request, Sequence, SessionId, SessionOutcome, Sessions};
use raftlab_engine::walk::Rng;
use raftlab_engine::{catch_panic, located_panic_message};

use super::{Broken, Ending, FAR, MustStop, survives_saving};

const PROPERTY: &str = "exactly once";

const WALKS: u64 = 300;

/// Number of answered commands that may arrive again.
const LATE_MAX: u64 = 3;

/// The kind of traffic in one walk.
#[derive(Clone, Copy)]
struct Traffic {
    entries: u64,
    /// One in this many entries opens a session. As many are followed by a snapshot.
    opens_every: usize,
    /// Number of commands that a client may have in progress.
    window: u64,
    /// Distance between the indexes of two entries. Those between them have no session.
    distance: u64,
}

const SMALL: Traffic = Traffic {
    entries: 100,
    opens_every: 4,
    window: 3,
    distance: 1,
};

/// Traffic that exceeds any likely cap on responses, and any likely limit on idle time. One in twenty walks has it.
const LARGE: Traffic = Traffic {
    entries: 1_500,
    opens_every: 400,
    window: 5_000,
    distance: FAR,
};

/// Everything that has happened in an open session.
struct Record {
    last_used: Index,
    /// The client has said that it has the responses to all lower numbers.
    acknowledged: Sequence,
    responses: BTreeMap<Sequence, Index>,
}

/// A table and the records of its sessions. The response to a command is the index at which it was executed.
struct Walk {
    table: Sessions<Index>,
    sessions_max: usize,
    traffic: Traffic,
    open: BTreeMap<SessionId, Record>,
    /// All sessions so far, the expired ones too.
    opened: Vec<SessionId>,
    random: Rng,
}

/// Runs all walks. Returns the number of entries that were applied, and the ending.
pub(super) fn run(must_stop: MustStop) -> (u64, Ending) {
    let mut count = 0;
    for number in 0..WALKS {
        if must_stop(count) {
            return (count, Ending::Stopped);
        }

        let mut walk = Walk::new(number);
        for entry in 1..=walk.traffic.entries {
            let at = Index(entry * walk.traffic.distance);
            count += 1;
            let outcome = catch_panic(|| walk.apply(at));
            if let Err(why) = outcome.unwrap_or_else(|panic| Err(located_panic_message(&*panic))) {
                let case = format!("a table of {} sessions, at entry {at}", walk.sessions_max);
                let name = PROPERTY;
                return (count, Ending::Case(case, Broken { name, why }));
            }
        }
    }
    (count, Ending::Passed)
}

impl Walk {
    fn new(number: u64) -> Walk {
        let mut random = Rng::for_walk(0, number);
        let sessions_max = random.one_of(&[1, 2, 3, 4, 7]);
        Walk {
            table: Sessions::new(NonZeroUsize::new(sessions_max).expect("no size is 0")),
            sessions_max,
            traffic: if number % 20 == 19 { LARGE } else { SMALL },
            open: BTreeMap::new(),
            opened: Vec::new(),
            random,
        }
    }

    /// Applies a random entry. Now and then it also saves and loads the table, as a snapshot does.
    fn apply(&mut self, at: Index) -> Result<(), String> {
        if self.opened.is_empty() || self.random.below(self.traffic.opens_every) == 0 {
            self.open_session(at)?;
        } else {
            let request = self.next_request();
            self.execute(at, request)?;
        }
        self.check_answers()?;

        let is_saved = self.random.below(self.traffic.opens_every) == 0;
        if !is_saved || survives_saving(&self.table) {
            Ok(())
        } else {
            Err("the table differs after it is saved and loaded".into())
        }
    }

    /// Checks what the table tells its host.
    fn check_answers(&mut self) -> Result<(), String> {
        let request = self.next_request();
        let record = self.open.get(&request.session);
        let has_response =
            record.is_some_and(|record| record.kept().any(|kept| *kept == request.sequence));
        let kept_responses = self.open.values().flat_map(Record::kept).count();

        let is_right = self.table.is_open(request.session) == record.is_some()
            && self.table.has_response(request) == has_response
            && self.table.kept_responses() == kept_responses;
        if is_right {
            Ok(())
        } else {
            Err("the table is wrong about which sessions and responses it has".into())
        }
    }

    fn open_session(&mut self, at: Index) -> Result<(), String> {
        let expected = self.next_to_expire();
        let opened = self.table.open(at);
        if opened.expired != expected {
            let expired = opened.expired;
            return Err(format!("{expired:?} expires in place of {expected:?}"));
        }

        self.open.retain(|session, _| Some(*session) != expected);
        let record = Record {
            last_used: at,
            acknowledged: Sequence(0),
            responses: BTreeMap::new(),
        };
        self.open.insert(opened.session, record);
        self.opened.push(opened.session);
        Ok(())
    }

    /// Returns the session that must make room for a new one, as [`Sessions::open`] documents it.
    fn next_to_expire(&self) -> Option<SessionId> {
        if self.open.len() < self.sessions_max {
            return None;
        }

        let (unused, used): (Vec<_>, Vec<_>) = self
            .open
            .iter()
            .partition(|(_, record)| record.responses.is_empty());
        let oldest = if 2 * unused.len() >= self.sessions_max {
            unused.first()
        } else {
            used.iter().min_by_key(|(_, record)| record.last_used)
        };
        oldest.map(|(session, _)| **session)
    }

    /// Returns a new command or a repeated one, from one of the latest sessions.
    fn next_request(&mut self) -> Request {
        let first_recent = self.opened.len().saturating_sub(self.sessions_max + 1);
        let session = self.random.one_of(&self.opened[first_recent..]);
        let record = self.open.get(&session);
        let acknowledged = record.map_or(0, |record| record.acknowledged.0);

        // Any command in the window can arrive, but a client acknowledges only a few at a time.
        let oldest = acknowledged.saturating_sub(LATE_MAX);
        let sequence = self.between(oldest, acknowledged + self.traffic.window);
        let unanswered = self.between(oldest, acknowledged + LATE_MAX);
        Request {
            session,
            sequence,
            unanswered: unanswered.min(sequence),
        }
    }

    fn between(&mut self, lowest: u64, highest: u64) -> Sequence {
        let count = usize::try_from(highest - lowest + 1).expect("windows are small");
        Sequence(lowest + self.random.below(count) as u64)
    }

    fn execute(&mut self, at: Index, request: Request) -> Result<(), String> {
        let mut has_executed = false;
        let outcome = self.table.apply(at, request, || {
            has_executed = true;
            at
        });
        if has_executed != matches!(outcome, SessionOutcome::Executed(_)) {
            return Err(format!(
                "{request:?} is {outcome:?}, but that is not what has happened"
            ));
        }

        let expected = match self.open.get_mut(&request.session) {
            Some(record) => record.outcome(at, request),
            None => SessionOutcome::Expired,
        };
        if outcome == expected {
            Ok(())
        } else {
            Err(format!(
                "{request:?} is {outcome:?}, but must be {expected:?}"
            ))
        }
    }
}

impl Record {
    /// Returns the numbers of the commands whose responses the client may still need.
    fn kept(&self) -> impl Iterator<Item = &Sequence> {
        let numbers = self.responses.keys();
        numbers.filter(|number| **number >= self.acknowledged)
    }

    /// Notes a request, and returns its correct outcome.
    fn outcome(&mut self, at: Index, request: Request) -> SessionOutcome<'_, Index> {
        self.last_used = at;
        self.acknowledged = self.acknowledged.max(request.unanswered);
        if request.sequence < self.acknowledged {
            return SessionOutcome::Discarded;
        }

        let response = self.responses.entry(request.sequence).or_insert(at);
        if *response == at {
            SessionOutcome::Executed(response)
        } else {
            SessionOutcome::Repeated(response)
        }
    }
}
