//! The session table, compared with a record that forgets nothing (dissertation 6.3).
//!
//! The clients of a cluster search have one command in progress, and its table holds two sessions. Here, random clients
//! have several commands in progress, repeat old ones in any order, and fill tables of several sizes.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use raftlab_actors::Allowed;
use raftlab_common::format::counted;
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_common::random::Rng;
use raftlab_common::shrink::shrink;
use raftlab_core::{Index, Request, Sequence, SessionId, SessionOutcome, Sessions};

use super::{Broken, CaseViolation, Ending, FAR, MustStop, survives_saving};

/// Properties that a command which is executed twice breaks, and any other mistake of the table.
const EXACTLY_ONCE: &str = "exactly once";
const MATCHES_LOG: &str = "state machines match their logs";

/// A cluster in which all can happen to a table that happens here: commands are repeated, and it is saved and loaded.
pub(super) const WORLD: &str =
    "1 server · terms <= 2 · commands <= 2 · resends <= 1 · compactions <= 1 · crashes <= 1";

/// Maximum number of shorter walks that are tried after a violation.
const SHRINK_ATTEMPTS_MAX: u32 = 400;

/// Maximum number of entries that a report lists.
const REPORTED_MAX: usize = 12;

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

/// One entry of the log, and what is checked after it.
#[derive(Clone, Copy)]
struct Step {
    at: Index,
    /// The command, or `None` for an entry that opens a session.
    request: Option<Request>,
    /// A command about which the table is only asked.
    probe: Request,
    /// True if the table is then saved and loaded, as for a snapshot.
    is_saved: bool,
}

/// A table and the records of its sessions. The response to a command is the index at which it was executed.
struct Table {
    tested: Sessions<Index>,
    sessions_max: usize,
    open: BTreeMap<SessionId, Record>,
}

/// Random clients.
struct Clients {
    traffic: Traffic,
    /// All sessions so far, the expired ones too.
    opened: Vec<SessionId>,
    random: Rng,
}

/// Runs all walks. Returns the number of entries that were applied, and the ending.
pub(super) fn run(allowed: &Allowed, must_stop: MustStop) -> (u64, Ending) {
    let mut count = 0;
    for number in 0..WALKS {
        if must_stop(count) {
            return (count, Ending::Stopped);
        }

        let mut clients = Clients {
            traffic: if number % 20 == 19 { LARGE } else { SMALL },
            opened: Vec::new(),
            random: Rng::for_walk(0, number),
        };
        let mut table = Table::new(clients.random.one_of(&[1, 2, 3, 4, 7]));
        let mut steps = Vec::new();
        for entry in 1..=clients.traffic.entries {
            count += 1;
            let step = clients.next_step(&table, Index(entry * clients.traffic.distance));
            steps.push(step);
            if let Err(broken) = table.apply(step) {
                if allowed.excuses(broken.name) {
                    break;
                }
                return (
                    count,
                    Ending::Case(violation(table.sessions_max, steps, broken)),
                );
            }
        }
    }
    (count, Ending::Passed)
}

/// Returns the report of a violation, with as few of the `steps` as still cause one. `broken` is the check that the
/// last step has failed, in a table with room for `sessions_max` sessions.
fn violation(sessions_max: usize, steps: Vec<Step>, mut broken: Broken) -> CaseViolation {
    // A shorter list counts if its last step fails, and no earlier one does. The failure may differ from the original
    // one, so `broken` is updated with the list.
    let mut attempts = 0;
    let steps = shrink(steps, |fewer| {
        attempts += 1;
        if attempts > SHRINK_ATTEMPTS_MAX {
            return false;
        }
        let Some((last, earlier)) = fewer.split_last() else {
            return false;
        };

        let mut table = Table::new(sessions_max);
        if earlier.iter().all(|step| table.apply(*step).is_ok())
            && let Err(failure) = table.apply(*last)
        {
            broken = failure;
            return true;
        }
        false
    });

    // Describe only the last entries, and summarize the earlier ones in one line.
    let omitted = steps.len().saturating_sub(REPORTED_MAX);
    let mut events = Vec::new();
    if omitted > 0 {
        events.push(format!("{omitted} earlier entries are applied"));
    }
    for Step { at, request, .. } in &steps[omitted..] {
        events.push(match request {
            None => format!("entry {at} opens session {at}"),
            Some(request) => format!(
                "entry {at} has {}, whose client still awaits the response to command {}",
                in_words(*request),
                request.unanswered.0
            ),
        });
    }
    CaseViolation {
        setting: format!(
            "A state machine has room for {}, by which it recognizes the retries of clients.",
            counted(sessions_max, "session")
        ),
        events,
        broken,
    }
}

fn in_words(request: Request) -> String {
    format!(
        "command {} of session {}",
        request.sequence.0, request.session.0
    )
}

/// Says how a table deals with a command. The text follows "to".
fn treatment(outcome: &SessionOutcome<Index>) -> String {
    match outcome {
        SessionOutcome::Executed(_) => "execute it".into(),
        SessionOutcome::Repeated(first) => format!("repeat the response of entry {first}"),
        SessionOutcome::Discarded => "discard it, because the client has the response".into(),
        SessionOutcome::Expired => "refuse it, because the session has expired".into(),
    }
}

fn mismatch(why: String) -> Broken {
    Broken {
        name: MATCHES_LOG,
        why,
    }
}

impl Table {
    fn new(sessions_max: usize) -> Table {
        Table {
            tested: Sessions::new(NonZeroUsize::new(sessions_max).expect("no size is 0")),
            sessions_max,
            open: BTreeMap::new(),
        }
    }

    /// Applies an entry, and checks the table afterwards.
    fn apply(&mut self, step: Step) -> Result<(), Broken> {
        let outcome = catch_panic(|| {
            match step.request {
                Some(request) => self.execute(step.at, request)?,
                None => self.open_session(step.at)?,
            }
            self.check_answers(step.probe)?;
            if step.is_saved && !survives_saving(&self.tested) {
                return Err(mismatch("the table differs after it is saved in a snapshot and loaded. It should be the same".into()));
            }
            Ok(())
        });
        outcome.unwrap_or_else(|panic| Err(Broken::panic(&located_panic_message(&*panic))))
    }

    /// Checks what the table tells its host about its responses, and about one `request`.
    fn check_answers(&self, request: Request) -> Result<(), Broken> {
        let kept = self.tested.kept_responses();
        let needed = self.open.values().flat_map(Record::kept).count();
        if kept != needed {
            return Err(mismatch(format!(
                "the table keeps {}. It should keep the {needed} that clients have not acknowledged",
                counted(kept, "response")
            )));
        }

        let record = self.open.get(&request.session);
        let has_response =
            record.is_some_and(|record| record.kept().any(|kept| *kept == request.sequence));
        if self.tested.is_open(request.session) == record.is_some()
            && self.tested.has_response(request) == has_response
        {
            return Ok(());
        }
        Err(mismatch(format!(
            "asked about {}, the table is wrong about whether it has that session, or that response",
            in_words(request)
        )))
    }

    fn open_session(&mut self, at: Index) -> Result<(), Broken> {
        let expected = self.next_to_expire();
        let opened = self.tested.open(at);
        if opened.expired != expected {
            let name = |session: Option<SessionId>| {
                session.map_or("no session".into(), |session| {
                    format!("session {}", session.0)
                })
            };
            return Err(mismatch(format!(
                "to make room, the table lets {} expire. It should choose {}: the least recently used one, or the oldest \
                 unused one if at least half are unused",
                name(opened.expired),
                name(expected)
            )));
        }

        self.open.retain(|session, _| Some(*session) != expected);
        let record = Record {
            last_used: at,
            acknowledged: Sequence(0),
            responses: BTreeMap::new(),
        };
        self.open.insert(opened.session, record);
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

    fn execute(&mut self, at: Index, request: Request) -> Result<(), Broken> {
        let mut has_executed = false;
        let outcome = self.tested.apply(at, request, || {
            has_executed = true;
            at
        });
        let expected = match self.open.get_mut(&request.session) {
            Some(record) => record.outcome(at, request),
            None => SessionOutcome::Expired,
        };

        let command = in_words(request);
        let correct = treatment(&expected);
        let is_new = matches!(expected, SessionOutcome::Executed(_));
        if has_executed && !is_new {
            let why = format!("the state machine executes {command}. It should only {correct}");
            return Err(Broken {
                name: EXACTLY_ONCE,
                why,
            });
        }
        if outcome != expected || has_executed != is_new {
            let actual = treatment(&outcome);
            return Err(mismatch(format!(
                "given {command}, the table decides to {actual}. It should {correct}"
            )));
        }
        Ok(())
    }
}

impl Clients {
    /// Returns a random entry for the index `at`.
    fn next_step(&mut self, table: &Table, at: Index) -> Step {
        let opens = self.opened.is_empty() || self.random.below(self.traffic.opens_every) == 0;
        let request = (!opens).then(|| self.next_request(table));
        if opens {
            self.opened.push(SessionId(at));
        }
        Step {
            at,
            request,
            probe: self.next_request(table),
            is_saved: self.random.below(self.traffic.opens_every) == 0,
        }
    }

    /// Returns a new command or a repeated one, from one of the latest sessions.
    fn next_request(&mut self, table: &Table) -> Request {
        let first_recent = self.opened.len().saturating_sub(table.sessions_max + 1);
        let session = self.random.one_of(&self.opened[first_recent..]);
        let record = table.open.get(&session);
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
