//! Tests of the client library against stubs.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use raftlab_api::{Code, Consistency, KvRequest, MemberRequest, SessionRequest};
use raftlab_client::client::{
    Client, FailureObserver, Options, Reason, RequestError, ServerHandle,
};

use crate::stub::{Cluster, Fault};

/// Timeout of requests that succeed. Requests that must fail use a shorter one.
const TIMEOUT: Duration = Duration::from_secs(20);

fn options() -> Options {
    Options {
        timeout: TIMEOUT,
        attempt_timeout: TIMEOUT,
        ..Options::default()
    }
}

fn client(cluster: &Cluster) -> Client {
    Client::new(&cluster.addresses(), options()).unwrap()
}

/// Returns an address on which no server listens.
fn unused_address() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
}

fn session(request: &KvRequest) -> Option<SessionRequest> {
    match request {
        KvRequest::Put { session, .. }
        | KvRequest::Delete { session, .. }
        | KvRequest::Cas { session, .. } => *session,
        _ => None,
    }
}

#[tokio::test]
async fn a_session_numbers_its_commands_and_uses_one_connection() {
    let cluster = Cluster::start(1);
    let mut client = client(&cluster);

    assert!(!client.put("a", "1").await.unwrap().existed);
    assert!(client.put("a", "2").await.unwrap().existed);
    assert!(client.cas("a", Some("2"), Some("3")).await.unwrap().swapped);
    let mismatch = client.cas("a", None, Some("4")).await.unwrap();
    assert_eq!(mismatch.value.as_deref(), Some("3"));
    let read = client.get("a", Consistency::Linearizable).await.unwrap();
    assert_eq!(read.value.as_deref(), Some("3"));
    assert_eq!(client.delete("a").await.unwrap().revision, 4);

    let sessions: Vec<_> = cluster
        .commands()
        .iter()
        .filter_map(|(_, request)| session(request))
        .collect();
    let numbered = |sequence| SessionRequest {
        id: 1,
        sequence,
        unanswered: sequence,
    };
    assert_eq!(sessions, [1, 2, 3, 4, 5].map(numbered));
    assert_eq!(cluster.state().connections, 1);
}

#[tokio::test]
async fn a_client_follows_redirects_to_the_leader() {
    let cluster = Cluster::start(3);
    cluster.state().leader = Some(2);
    // The client knows only one server, which is not the leader.
    let mut client = Client::new(&cluster.addresses()[..1], options()).unwrap();
    client.put("a", "1").await.unwrap();
    assert_eq!(client.server(), cluster.addresses()[2]);
    let received: Vec<_> = cluster
        .state()
        .received
        .iter()
        .map(|(server, _)| *server)
        .collect();
    assert_eq!(
        received,
        [0, 2, 2],
        "after one redirect, all requests go to the leader"
    );
}

#[tokio::test]
async fn without_redirects_a_client_tries_all_servers() {
    let cluster = Cluster::start(3);
    cluster.state().leader = Some(2);
    cluster.state().is_leader_named = false;
    let mut known = vec![unused_address()];
    known.extend(cluster.addresses());
    let mut client = Client::new(&known, options()).unwrap();
    client.put("a", "1").await.unwrap();
    assert_eq!(client.server(), cluster.addresses()[2]);
}

#[tokio::test]
async fn a_client_follows_a_leader_that_changes_twice() {
    let cluster = Cluster::start(3);
    let mut client = client(&cluster);
    client.put("a", "1").await.unwrap();
    cluster
        .state()
        .failures
        .extend([Fault::LeaderMovesTo(2), Fault::LeaderMovesTo(1)]);
    client.put("a", "2").await.unwrap();
    let servers: Vec<_> = cluster
        .commands()
        .iter()
        .map(|(server, _)| *server)
        .collect();
    assert_eq!(servers, [0, 0, 2, 1]);
}

#[tokio::test]
async fn an_observer_sees_a_failure_that_a_retry_hides() {
    let cluster = Cluster::start(1);
    let (sender, failures) = std::sync::mpsc::channel();
    let observer = FailureObserver(std::sync::Arc::new(move |reason| {
        sender.send(reason.kind()).unwrap();
    }));
    let options = Options {
        on_failure: Some(observer),
        ..options()
    };
    let mut client = Client::new(&cluster.addresses(), options).unwrap();
    client.put("a", "1").await.unwrap();

    cluster.state().failures.push_back(Fault::NotJson(500));
    client.put("a", "2").await.unwrap();
    assert_eq!(failures.try_iter().collect::<Vec<_>>(), ["unreadable"]);
}

#[tokio::test]
async fn a_client_waits_for_an_election() {
    let cluster = Cluster::start(3);
    cluster.state().leader = None;
    let mut client = client(&cluster);
    let elected = cluster.clone();
    let election = tokio::spawn(async move {
        // Wait until the client has tried every server without success.
        while elected.state().received.len() < 3 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        elected.state().leader = Some(1);
    });
    client.put("a", "1").await.unwrap();
    election.await.unwrap();
}

#[tokio::test]
async fn a_retry_in_a_session_keeps_its_number_and_takes_effect_once() {
    for fault in [
        Fault::BreakDone,
        Fault::BreakUndone,
        Fault::HalfAnswer,
        Fault::Error(Code::Unknown),
    ] {
        let cluster = Cluster::start(1);
        let mut client = client(&cluster);
        client.put("a", "1").await.unwrap();
        cluster.state().failures.push_back(fault.clone());
        let written = client.put("a", "2").await.unwrap();
        let was_done = matches!(fault, Fault::BreakDone | Fault::HalfAnswer);
        assert_eq!(written.repeated, was_done, "{fault:?}");
        assert_eq!(cluster.state().revision, 2, "{fault:?}");
        let sequences: Vec<_> = cluster
            .commands()
            .iter()
            .filter_map(|(_, request)| session(request))
            .map(|session| session.sequence)
            .collect();
        assert_eq!(sequences, [1, 2, 2], "{fault:?}");
    }
}

#[tokio::test]
async fn after_a_timeout_the_client_tries_another_server() {
    let cluster = Cluster::start(2);
    let attempt = Duration::from_millis(50);
    let mut client = Client::new(
        &cluster.addresses(),
        Options {
            attempt_timeout: attempt,
            ..options()
        },
    )
    .unwrap();
    client.put("a", "1").await.unwrap();
    cluster.state().failures.extend([Fault::Hang]);
    let after = cluster.clone();
    let write = client.put("a", "2");
    let leader_change = async move {
        while after.commands().len() < 2 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        after.state().leader = Some(1);
    };
    let (written, ()) = tokio::join!(write, leader_change);
    written.unwrap();
    assert_eq!(cluster.commands().last().unwrap().0, 1);
}

/// Without a session, servers cannot recognize a repeated write, so a retry could execute it twice.
#[tokio::test]
async fn without_a_session_an_unknown_outcome_is_not_retried() {
    let faults_with_unknown_outcome = [
        Fault::BreakDone,
        Fault::BreakUndone,
        Fault::HalfAnswer,
        Fault::Error(Code::Unknown),
        Fault::NotJson(200),
        Fault::NotJson(500),
    ];

    for fault in faults_with_unknown_outcome {
        let cluster = Cluster::start(1);
        let options = Options {
            in_session: false,
            ..options()
        };
        let mut client = Client::new(&cluster.addresses(), options).unwrap();
        client.put("a", "1").await.unwrap();

        cluster.state().failures.push_back(fault.clone());
        let failure = client.put("a", "2").await.unwrap_err();
        assert!(
            matches!(failure, RequestError::Unknown(_)),
            "{fault:?}: {failure}"
        );

        let message = failure.to_string();
        assert!(
            message.starts_with(
                "the outcome is unknown, the request may have taken effect or may still do so: "
            ),
            "{message}"
        );

        // The server has received each of the two writes once, and neither in a session.
        assert_eq!(cluster.commands().len(), 2, "{fault:?}");
        assert!(
            cluster
                .commands()
                .iter()
                .all(|(_, request)| session(request).is_none())
        );
    }
}

#[tokio::test]
async fn without_a_session_a_request_without_effect_is_retried() {
    for code in [Code::Busy, Code::Replaced, Code::Stopping, Code::TimedOut] {
        let cluster = Cluster::start(1);
        let mut client = Client::new(
            &cluster.addresses(),
            Options {
                in_session: false,
                ..options()
            },
        )
        .unwrap();
        cluster.state().failures.push_back(Fault::Error(code));
        client.put("a", "1").await.unwrap();
        assert_eq!(cluster.commands().len(), 2, "{code:?}");
    }
}

#[tokio::test]
async fn a_closed_idle_connection_is_replaced_without_an_unknown_outcome() {
    let cluster = Cluster::start(1);
    let mut client = Client::new(
        &cluster.addresses(),
        Options {
            in_session: false,
            ..options()
        },
    )
    .unwrap();
    for connections in 1..=20 {
        cluster.state().failures.push_back(Fault::CloseAfter);
        client.put("a", "1").await.unwrap();
        // The client learns of the closed connection some time after the response.
        while cluster.state().closed < connections {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let state = cluster.state();
    assert_eq!((state.connections, state.revision), (20, 20));
}

#[tokio::test]
async fn reads_are_retried_after_every_error() {
    let cluster = Cluster::start(1);
    let options = Options {
        in_session: false,
        ..options()
    };
    let mut client = Client::new(&cluster.addresses(), options).unwrap();
    client.put("a", "1").await.unwrap();

    cluster.state().failures.extend([
        Fault::BreakDone,
        Fault::Error(Code::TimedOut),
        Fault::HalfAnswer,
    ]);
    let read = client.get("a", Consistency::Linearizable).await.unwrap();
    assert_eq!(read.value.as_deref(), Some("1"));
}

#[tokio::test]
async fn any_server_answers_a_stale_read() {
    let cluster = Cluster::start(2);
    cluster.state().leader = Some(1);
    let mut client = client(&cluster);
    client.get("a", Consistency::Stale).await.unwrap();
    assert_eq!(
        cluster
            .commands()
            .iter()
            .map(|(server, _)| *server)
            .collect::<Vec<_>>(),
        [0]
    );
}

/// Asserts that a write, which fails until its time is over, ends with an error that `is_expected`. Returns its client.
/// `prepare` is called before each [attempt](crate::growing_timeouts).
async fn assert_runs_out_of_time(
    servers: &[SocketAddr],
    prepare: impl AsyncFn(&mut Client),
    is_expected: impl Fn(&RequestError) -> bool,
) -> Client {
    let mut failures = Vec::new();
    for timeout in crate::growing_timeouts() {
        let mut client = Client::new(
            servers,
            Options {
                timeout,
                ..options()
            },
        )
        .unwrap();
        prepare(&mut client).await;
        let failure = client.put("a", "2").await.unwrap_err();
        if is_expected(&failure) {
            return client;
        }
        failures.push(failure);
    }
    panic!("{failures:#?}");
}

/// Lets a `client` write until that succeeds, so that it has a session. From then on, the cluster has these `faults`.
async fn write_and_then_fail(client: &mut Client, cluster: &Cluster, faults: &[Fault]) {
    cluster.state().failures.clear();
    while client.put("a", "1").await.is_err() {}
    cluster.state().failures.extend(faults.to_vec());
}

#[tokio::test]
async fn after_the_deadline_the_most_useful_error_is_returned() {
    // The only server is down, so there is no other error to return.
    let down = unused_address();
    assert_runs_out_of_time(&[down], async |_| (), |failure| {
        matches!(failure, RequestError::NotDone(Reason::Unreachable { server, .. }) if *server == down)
    })
    .await;

    // Two servers have no leader. Their error is more useful than the information that a third server is down.
    let cluster = Cluster::start(2);
    cluster.state().leader = None;
    let known = [cluster.addresses(), vec![down]].concat();
    assert_runs_out_of_time(&known, async |_| (), |failure| {
        matches!(failure, RequestError::NotDone(reason) if reason.code() == Some(Code::NotLeader))
    })
    .await;

    // The retries are answered with `Busy`, and so have no effect. But the first attempt may have had one.
    let cluster = Cluster::start(1);
    let faults = [vec![Fault::BreakDone], vec![Fault::Error(Code::Busy); 1000]].concat();
    let prepare = async |client: &mut Client| write_and_then_fail(client, &cluster, &faults).await;
    assert_runs_out_of_time(&cluster.addresses(), prepare, |failure| {
        matches!(
            failure,
            RequestError::Unknown(Reason::ConnectionLost { .. })
        )
    })
    .await;
}

#[tokio::test]
async fn after_an_unknown_outcome_the_next_command_gets_a_new_number() {
    let cluster = Cluster::start(1);
    let faults = vec![Fault::Error(Code::Unknown); 1000];
    let prepare = async |client: &mut Client| write_and_then_fail(client, &cluster, &faults).await;
    let is_unknown = |failure: &RequestError| failure.reason().code() == Some(Code::Unknown);
    let mut client = assert_runs_out_of_time(&cluster.addresses(), prepare, is_unknown).await;

    let last_session = || session(&cluster.commands().last().unwrap().1).unwrap();
    let unknown = last_session().sequence;
    write_and_then_fail(&mut client, &cluster, &[]).await;
    let next = last_session();
    assert!(
        next.sequence > unknown && next.unanswered == next.sequence,
        "{next:?}"
    );
}

#[tokio::test]
async fn a_session_that_expired_before_a_command_is_replaced() {
    let cluster = Cluster::start(1);
    let mut client = client(&cluster);
    client.put("a", "1").await.unwrap();
    cluster.state().forget_sessions();
    client.put("a", "2").await.unwrap();
    assert_eq!(cluster.state().revision, 2);
    let last = session(&cluster.commands().last().unwrap().1).unwrap();
    assert_eq!((last.id, last.sequence), (2, 1));
}

#[tokio::test]
async fn a_session_that_expires_between_attempts_leaves_the_outcome_unknown() {
    let cluster = Cluster::start(1);
    let mut client = client(&cluster);
    client.put("a", "1").await.unwrap();
    cluster
        .state()
        .failures
        .extend([Fault::BreakDone, Fault::Error(Code::Expired)]);
    let failure = client.put("a", "2").await.unwrap_err();
    assert!(matches!(failure, RequestError::Unknown(_)), "{failure}");
    assert_eq!(failure.reason().code(), Some(Code::Expired));
    client.put("a", "3").await.unwrap();
    assert_eq!(cluster.state().revision, 3);
}

#[tokio::test]
async fn permanent_errors_are_not_retried() {
    for code in [
        Code::Malformed,
        Code::TooLarge,
        Code::Refused,
        Code::NotFound,
    ] {
        let cluster = Cluster::start(2);
        let mut client = client(&cluster);
        cluster.state().failures.push_back(Fault::Error(code));
        let failure = client.put("a", "1").await.unwrap_err();
        assert!(
            matches!(&failure, RequestError::NotDone(reason) if reason.code() == Some(code)),
            "{failure}"
        );
        assert_eq!(cluster.commands().len(), 1);
    }
}

#[tokio::test]
async fn a_membership_change_with_an_unknown_outcome_is_not_retried() {
    let cluster = Cluster::start(3);
    let mut client = client(&cluster);
    let remove = MemberRequest::Remove {
        server: "n3".into(),
    };
    cluster.state().failures.push_back(Fault::BreakDone);
    assert!(matches!(
        client.change(&remove).await,
        Err(RequestError::Unknown(_))
    ));
    assert_eq!(cluster.state().received.len(), 1);
    cluster.state().failures.push_back(Fault::Error(Code::Busy));
    assert_eq!(client.change(&remove).await.unwrap().members.len(), 2);
}

#[tokio::test]
async fn a_server_reports_status_metrics_and_events() {
    let cluster = Cluster::start(2);
    let mut server = ServerHandle::new(cluster.addresses()[1], TIMEOUT);
    assert_eq!(server.status().await.unwrap().server, "n2");
    assert_eq!(server.members().await.unwrap().quorum, 2);
    assert_eq!(server.metrics().await.unwrap(), "raftlab_has_leader 1\n");
    assert_eq!(server.ready().await, Ok(Ok(())));
    cluster.state().leader = None;
    assert_eq!(
        server.ready().await,
        Ok(Err("no leader is known".to_string()))
    );
    assert_eq!(
        server.chaos().await.unwrap_err().code(),
        Some(Code::NotFound)
    );
    let mut events = server.events().await.unwrap();
    let event = events.next().await.unwrap().unwrap();
    assert_eq!(
        (event.server.as_str(), event.kind.name(), event.term),
        ("n2", "leader", 4)
    );
    assert_eq!(events.next().await.unwrap(), None);
}

#[tokio::test]
async fn a_request_that_was_not_sent_had_no_effect() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut server = ServerHandle::new(listener.local_addr().unwrap(), TIMEOUT);
    // The client starts to connect. When it runs again, the server has already closed the connection.
    let close = async {
        drop(listener.accept().unwrap());
        std::thread::sleep(Duration::from_millis(20));
    };
    let (status, ()) = tokio::join!(server.status(), close);
    let reason = status.unwrap_err();
    assert!(
        matches!(reason, Reason::Unreachable { .. }) && !reason.may_be_done(),
        "{reason}"
    );
}

#[tokio::test]
async fn events_are_complete_wherever_the_stream_is_split() {
    let event = r#"{"unix_us":1,"server":"n1","term":4,"kind":"leader","leader":"n1"}"#;
    let text = format!("data: {event}\r\n\r\n: a comment\ndata:{event}\n");

    // Send the two events again and again, each time split into two chunks at another byte.
    let mut response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n".to_string();
    for cut in 1..text.len() {
        for part in [&text[..cut], &text[cut..]] {
            write!(response, "{:x}\r\n{part}\r\n", part.len()).unwrap();
        }
    }
    response += "0\r\n\r\n";

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = ServerHandle::new(listener.local_addr().unwrap(), TIMEOUT);
    let serving = std::thread::spawn(move || {
        let mut stream = listener.accept().unwrap().0;

        // Wait for the end of the request, because the client rejects a response that arrives earlier.
        for line in BufReader::new(&stream).lines() {
            if line.unwrap().is_empty() {
                break;
            }
        }

        stream.write_all(response.as_bytes()).unwrap();
        stream
    });

    let mut events = server.events().await.unwrap();
    for at in 0..2 * (text.len() - 1) {
        let event = events
            .next()
            .await
            .unwrap()
            .unwrap_or_else(|| panic!("event {at} is missing"));
        assert_eq!((event.server.as_str(), event.leader()), ("n1", Some("n1")));
    }
    assert_eq!(events.next().await.unwrap(), None);
    drop(serving.join().unwrap());
}
