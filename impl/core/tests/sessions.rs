//! The session table, compared with a simple model that remembers everything: expired sessions, executed commands, and
//! responses.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use proptest::prelude::*;
use raftlab_core::{Index, Opened, Request, Sequence, SessionId, SessionOutcome, Sessions};

/// The next entry of the log.
#[derive(Clone, Debug)]
enum Op {
    Open,
    /// A command in a session that was opened at some time, or in an unknown one.
    Apply {
        session: prop::sample::Index,
        sequence: u64,
        unanswered: u64,
    },
}

fn any_op() -> impl Strategy<Value = Op> {
    let apply = (any::<prop::sample::Index>(), 1_u64..5, 1_u64..6);
    prop_oneof![
        1 => Just(Op::Open),
        6 => apply.prop_map(|(session, sequence, unanswered)| Op::Apply { session, sequence, unanswered }),
    ]
}

/// A simple model of the table that remembers everything, in log order.
#[derive(Default)]
struct Model {
    /// Sessions that executed a command, least recently used first.
    open: Vec<SessionId>,
    /// Sessions that did not, oldest first.
    unused: Vec<SessionId>,
    acknowledged: BTreeMap<SessionId, Sequence>,
    executed: BTreeMap<(SessionId, Sequence), u64>,
}

impl Model {
    fn open(&mut self, at: Index, sessions_max: usize) -> Opened {
        let is_full = self.open.len() + self.unused.len() == sessions_max;
        let candidates = if 2 * self.unused.len() >= sessions_max {
            &mut self.unused
        } else {
            &mut self.open
        };
        let expired = is_full.then(|| candidates.remove(0));
        self.unused.push(SessionId(at));
        Opened {
            session: SessionId(at),
            expired,
        }
    }

    /// Returns the name of the outcome, and the response.
    fn apply(&mut self, at: Index, request: Request) -> (&'static str, Option<u64>) {
        let Request {
            session,
            sequence,
            unanswered,
        } = request;
        let was_open = self.open.len() + self.unused.len();
        self.open.retain(|open| *open != session);
        self.unused.retain(|open| *open != session);
        if self.open.len() + self.unused.len() == was_open {
            return ("expired", None);
        }
        self.open.push(session);
        let acknowledged = self.acknowledged.entry(session).or_default();
        *acknowledged = unanswered.min(sequence).max(*acknowledged);
        if sequence < *acknowledged {
            return ("discarded", None);
        }
        let known = self.executed.get(&(session, sequence)).copied();
        self.executed.entry((session, sequence)).or_insert(at.0);
        known.map_or(("executed", Some(at.0)), |response| {
            ("repeated", Some(response))
        })
    }
}

fn named(outcome: SessionOutcome<u64>) -> (&'static str, Option<u64>) {
    match outcome {
        SessionOutcome::Executed(response) => ("executed", Some(*response)),
        SessionOutcome::Repeated(response) => ("repeated", Some(*response)),
        SessionOutcome::Discarded => ("discarded", None),
        SessionOutcome::Expired => ("expired", None),
    }
}

fn table(sessions_max: usize) -> Sessions<u64> {
    Sessions::new(NonZeroUsize::new(sessions_max).expect("at least 1"))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn table_and_model_agree(
        ops in prop::collection::vec(any_op(), 0..40),
        sessions_max in 1_usize..4,
    ) {
        let mut sessions = table(sessions_max);
        let mut model = Model::default();
        let mut opened = vec![SessionId(Index(0))];

        for (at, op) in (1..).map(Index).zip(ops) {
            match op {
                Op::Open => {
                    prop_assert_eq!(sessions.open(at), model.open(at, sessions_max));
                    opened.push(SessionId(at));
                }
                Op::Apply { session, sequence, unanswered } => {
                    let session = *session.get(&opened);
                    let request =
                        Request { session, sequence: Sequence(sequence), unanswered: Sequence(unanswered) };
                    let mut executions = 0;
                    let outcome = named(sessions.apply(at, request, || {
                        executions += 1;
                        at.0
                    }));
                    prop_assert_eq!(outcome, model.apply(at, request), "{:?}", request);
                    prop_assert_eq!(executions == 1, outcome.0 == "executed");
                }
            }

            let open = (1..=at.0).filter(|at| sessions.is_open(SessionId(Index(*at)))).count();
            prop_assert_eq!(open, model.open.len() + model.unused.len());
        }
    }
}

/// A command of an expired session is refused, because it may have been executed before the session expired.
#[test]
fn a_command_in_an_expired_session_is_not_executed() {
    let mut sessions = table(1);
    let session = sessions.open(Index(1)).session;
    let request = Request {
        session,
        sequence: Sequence(1),
        unanswered: Sequence(1),
    };
    assert_eq!(
        sessions.apply(Index(2), request, || 7),
        SessionOutcome::Executed(&7)
    );
    assert_eq!(sessions.open(Index(3)).expired, Some(session));
    let outcome = sessions.apply(Index(4), request, || panic!("{request} is executed again"));
    assert_eq!(outcome, SessionOutcome::Expired);
}

/// An unused session expires before an older one that was used recently.
#[test]
fn the_least_recently_used_session_expires() {
    let mut sessions = table(2);
    let [old, silent] = [1, 2].map(|at| sessions.open(Index(at)).session);
    let request = Request {
        session: old,
        sequence: Sequence(1),
        unanswered: Sequence(1),
    };
    let _ = sessions.apply(Index(3), request, || 0);
    assert_eq!(sessions.open(Index(4)).expired, Some(silent));
    assert!(sessions.is_open(old));
}

/// A client that opens sessions without using them takes at most half of the table.
#[test]
fn opening_sessions_does_not_expire_those_in_use() {
    const SESSIONS_MAX: u64 = 100;
    let mut sessions = table(100);
    let mut log = (1..).map(Index);
    let mut next = || log.next().unwrap();
    let used: Vec<_> = (0..SESSIONS_MAX)
        .map(|_| sessions.open(next()).session)
        .collect();
    for &session in &used {
        let request = Request {
            session,
            sequence: Sequence(1),
            unanswered: Sequence(1),
        };
        let _ = sessions.apply(next(), request, || 0);
    }
    for _ in 0..10 * SESSIONS_MAX {
        sessions.open(next());
    }
    let (old, recent) = used.split_at(used.len() / 2);
    assert!(recent.iter().all(|session| sessions.is_open(*session)));
    assert!(old.iter().all(|session| !sessions.is_open(*session)));
}

/// Two concurrent commands may arrive in either order. Once the client has a response, it is dropped, and a late
/// duplicate of the command does nothing.
#[test]
fn concurrent_commands_of_one_client_may_be_reordered() {
    let mut sessions = table(1);
    let session = sessions.open(Index(1)).session;
    let request = |sequence, unanswered| Request {
        session,
        sequence: Sequence(sequence),
        unanswered: Sequence(unanswered),
    };

    assert_eq!(
        sessions.apply(Index(2), request(2, 1), || 20),
        SessionOutcome::Executed(&20)
    );
    assert_eq!(
        sessions.apply(Index(3), request(1, 1), || 10),
        SessionOutcome::Executed(&10)
    );
    assert_eq!(
        sessions.apply(Index(4), request(3, 2), || 30),
        SessionOutcome::Executed(&30),
        "the client has the first response"
    );

    assert_eq!(
        sessions.apply(Index(5), request(1, 1), || 99),
        SessionOutcome::Discarded
    );
    assert_eq!(
        sessions.apply(Index(6), request(2, 1), || 99),
        SessionOutcome::Repeated(&20)
    );
}

/// The same log always results in the same table.
#[test]
fn a_rebuilt_table_is_the_same() {
    let rebuilt = || {
        let mut sessions = table(2);
        for at in 1..30 {
            let session = SessionId(Index(at / 5 * 5));
            let request = Request {
                session,
                sequence: Sequence(at % 3),
                unanswered: Sequence(1),
            };
            match at % 5 {
                0 => drop(sessions.open(Index(at))),
                _ => drop(sessions.apply(Index(at), request, || at)),
            }
        }
        sessions
    };
    assert_eq!(rebuilt(), rebuilt());
}
