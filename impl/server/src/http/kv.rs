//! `POST /v1/kv`: the key-value store.

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response as HttpResponse;
use raftlab_api::{Code, Consistency, KvRequest, Opened, SessionRequest, Swapped, Value, Written};
use raftlab_core::{Index, Request, Sequence, SessionId};
use raftlab_replica::replica::{self, Reply};
use raftlab_replica::store::{Applied, Command, Operation, Response, UNANSWERED_MAX};
use tracing::{Instrument, debug_span};

use super::{App, ErrorResponse, error_response, ok, read};

/// Handles `POST /v1/kv`.
pub async fn kv(State(app): State<App>, body: Bytes) -> Result<HttpResponse, ErrorResponse> {
    let request = read::<KvRequest>(&body)?;
    // The body may be large, and the request may wait for a long time.
    drop(body);
    let status = app.handle.status();
    let span = debug_span!(
        "request",
        op = <&str>::from(&request),
        term = status.term.0,
        index = status.commit.0
    );
    answer(&app, request).instrument(span).await
}

/// Turns a request into a read or a command, and waits for its outcome.
async fn answer(app: &App, request: KvRequest) -> Result<HttpResponse, ErrorResponse> {
    let is_swap = matches!(request, KvRequest::Cas { .. });

    // A read is answered separately. Every other request becomes a command for the log.
    let (command, timeout_ms) = match request {
        KvRequest::Get {
            key,
            consistency,
            timeout_ms,
        } => {
            return get(app, &key, consistency, timeout_ms).await;
        }
        KvRequest::Open { timeout_ms } => (Command::Open, timeout_ms),
        KvRequest::Put {
            key,
            value,
            session,
            timeout_ms,
        } => {
            let operation = Operation::Put {
                key: bytes(&key),
                value: bytes(&value),
            };
            (command_for(operation, session)?, timeout_ms)
        }
        KvRequest::Delete {
            key,
            session,
            timeout_ms,
        } => {
            let operation = Operation::Delete { key: bytes(&key) };
            (command_for(operation, session)?, timeout_ms)
        }
        KvRequest::Cas {
            key,
            expected,
            value,
            session,
            timeout_ms,
        } => {
            let operation = Operation::CompareAndSwap {
                key: bytes(&key),
                expected: expected.as_deref().map(bytes),
                value: value.as_deref().map(bytes),
            };
            (command_for(operation, session)?, timeout_ms)
        }
    };

    match app
        .ask(replica::Request::Execute(command), timeout_ms)
        .await?
    {
        Reply::Done(_, outcome) => outcome_response(outcome, is_swap),
        other => Err(error_response(
            Code::Unknown,
            format!("unexpected reply to a command: {other:?}"),
        )),
    }
}

/// Converts the outcome of an applied command into a response.
fn outcome_response(outcome: Applied, is_swap: bool) -> Result<HttpResponse, ErrorResponse> {
    match outcome {
        Applied::Opened(SessionId(Index(session))) => Ok(ok(&Opened { session })),
        Applied::Done {
            response,
            is_repeated,
        } => Ok(operation_response(response, is_swap, is_repeated)),
        Applied::Discarded => Err(error_response(
            Code::Discarded,
            "the command took effect before, and its response was dropped because `unanswered` acknowledged it",
        )),
        Applied::Expired => Err(error_response(
            Code::Expired,
            "the session has expired: this attempt had no effect, but earlier ones may have had. Open a new session",
        )),
        Applied::Nothing | Applied::AddressSet | Applied::Invalid => Err(error_response(
            Code::Malformed,
            "the state machine cannot decode the command",
        )),
    }
}

/// Converts the store's response into an HTTP response. `is_swap` is true if the operation was a compare-and-swap, and
/// `repeated` is true if an earlier attempt had already executed it.
fn operation_response(response: Response, is_swap: bool, repeated: bool) -> HttpResponse {
    let not_swapped = Swapped {
        swapped: false,
        revision: 0,
        value: None,
        value_omitted: false,
        repeated,
    };

    match response {
        Response::Done { revision, .. } if is_swap => ok(&Swapped {
            swapped: true,
            revision: revision.0,
            ..not_swapped
        }),
        Response::Done { revision, existed } => ok(&Written {
            revision: revision.0,
            existed,
            repeated,
        }),
        Response::Mismatch { value } => ok(&Swapped {
            value: value.as_ref().map(text),
            ..not_swapped
        }),
        Response::MismatchValueOmitted => ok(&Swapped {
            value_omitted: true,
            ..not_swapped
        }),
    }
}

/// Reads a key with the requested consistency. A missing key has no value and revision 0.
async fn get(
    app: &App,
    key: &str,
    consistency: Consistency,
    timeout_ms: Option<u64>,
) -> Result<HttpResponse, ErrorResponse> {
    let has_lease = app.handle.status().features.lease().is_some();
    let request = match consistency {
        Consistency::Stale => replica::Request::GetStale(bytes(key)),
        Consistency::Lease if !has_lease => {
            let message = "lease reads are disabled: start the servers with --read-mode lease, or use linearizable \
                           reads";
            return Err(error_response(Code::NoLease, message));
        }
        Consistency::Lease | Consistency::Linearizable => replica::Request::Get(bytes(key)),
    };

    match app.ask(request, timeout_ms).await? {
        Reply::Value(Some(pair)) => Ok(ok(&Value {
            value: Some(text(&pair.value)),
            revision: pair.revision.0,
        })),
        Reply::Value(None) => Ok(ok(&Value {
            value: None,
            revision: 0,
        })),
        other => Err(error_response(
            Code::Malformed,
            format!("unexpected reply to a read: {other:?}"),
        )),
    }
}

/// Returns the command that executes an operation, in a session if the request names one.
fn command_for(
    operation: Operation,
    session: Option<SessionRequest>,
) -> Result<Command, ErrorResponse> {
    let request = session.map(in_session).transpose()?;
    Ok(Command::Execute { request, operation })
}

/// Checks the numbers of a command in its session, and converts them to the core's types.
fn in_session(session: SessionRequest) -> Result<Request, ErrorResponse> {
    let SessionRequest {
        id,
        sequence,
        unanswered,
    } = session;
    if sequence.saturating_sub(unanswered) >= UNANSWERED_MAX {
        return Err(error_response(
            Code::Malformed,
            format!(
                "a session may have {UNANSWERED_MAX} unanswered commands, but `sequence` is {sequence} and \
                 `unanswered` is {unanswered}: set `unanswered` to the first command without a response"
            ),
        ));
    }

    Ok(Request {
        session: SessionId(Index(id)),
        sequence: Sequence(sequence),
        unanswered: Sequence(unanswered),
    })
}

fn bytes(text: &str) -> raftlab_replica::store::Bytes {
    text.into()
}

/// Converts a value to text. Clients can only write text over HTTP.
fn text(bytes: &raftlab_replica::store::Bytes) -> String {
    String::from_utf8_lossy(&bytes.0).into_owned()
}
