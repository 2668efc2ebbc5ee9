//! Examples of the session table. `check run one-server` compares it with a reference model on random logs.

use std::num::NonZeroUsize;

use raftlab_core::{Index, Request, Sequence, SessionId, SessionOutcome, Sessions};

fn table(sessions_max: usize) -> Sessions<u64> {
    Sessions::new(NonZeroUsize::new(sessions_max).expect("at least 1"))
}

/// A faulty client may claim to have the response to the very command that it sends. That claim is ignored.
#[test]
fn a_command_cannot_acknowledge_itself() {
    let mut sessions = table(1);
    let request = Request {
        session: sessions.open(Index(1)).session,
        sequence: Sequence(1),
        unanswered: Sequence(5),
    };

    let first = sessions.apply(Index(2), request, || 7);
    assert_eq!(first, SessionOutcome::Executed(&7));
    let retry = sessions.apply(Index(3), request, || 8);
    assert_eq!(retry, SessionOutcome::Repeated(&7));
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
