//! Status, metrics, health checks and fault injection.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use raftlab_api::chaos::ChaosRequest;
use raftlab_api::{ChaosDocument, Code};
use raftlab_core::Time;
use raftlab_replica::telemetry::metrics;
use tokio::sync::oneshot;

use super::{App, ErrorResponse, error_response, ok, read};
use crate::process::{ChaosError, Shared};

/// Time without a published status after which the core thread counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(5);

/// Handles `GET /status`.
pub async fn status(State(app): State<App>) -> Response {
    ok(&app.metrics().document())
}

/// Handles `GET /metrics`.
pub async fn metrics(State(app): State<App>) -> Result<Response, StatusCode> {
    let text = metrics::page(app.metrics()).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    Ok(([(header::CONTENT_TYPE, content_type)], text).into_response())
}

/// Handles `GET /livez`: reports whether the core thread is running.
pub async fn livez(State(app): State<App>) -> Response {
    health_response(liveness(app.handle.shared()))
}

/// Handles `GET /readyz`: reports whether the server can serve clients or redirect them to the leader.
pub async fn readyz(State(app): State<App>) -> Response {
    let shared = app.handle.shared();
    let now = Time(shared.timers_us());
    let readiness = shared.status().evidence.readiness(now);
    health_response(liveness(shared).and(readiness.map_err(|reason| reason.to_string())))
}

/// Checks that the core thread has recently published a status, and is not about to end.
fn liveness(shared: &Shared) -> Result<(), String> {
    if shared.is_stopping() {
        return Err("the server is stopping".into());
    }

    let unpublished = shared.since_published();
    if unpublished > STUCK_AFTER {
        let seconds = unpublished.as_secs();
        return Err(format!("the core thread has been stuck for {seconds} s"));
    }
    Ok(())
}

fn health_response(health: Result<(), String>) -> Response {
    match health {
        Ok(()) => "ok\n".into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason + "\n").into_response(),
    }
}

/// Handles `GET /v1/chaos`: returns the active faults, and how often each kind was injected.
pub async fn faults(State(app): State<App>) -> Response {
    ok(&ChaosDocument {
        active: app.handle.faults(),
        fired: app.handle.shared().fired.counts(),
    })
}

/// Handles `POST /v1/chaos`: injects a fault, or heals all faults.
pub async fn inject_fault(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, ErrorResponse> {
    let request = read::<ChaosRequest>(&body)?;
    app.handle.inject_fault(&request, bearer_token(&headers))?;
    Ok(faults(State(app)).await)
}

/// Handles `POST /v1/chaos/step`: lets a held server take a step, unless the body is `null`, and describes it.
pub async fn step(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, ErrorResponse> {
    let (sender, described) = oneshot::channel();
    let describe = |held| drop(sender.send(held));
    app.handle
        .step(read(&body)?, bearer_token(&headers), describe)?;
    Ok(ok(&described.await.map_err(|_| ChaosError::NotHeld)?))
}

/// Returns the token in the header `Authorization`, if there is one.
pub fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let credentials = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    credentials.strip_prefix("Bearer ")
}

impl From<ChaosError> for ErrorResponse {
    fn from(error: ChaosError) -> ErrorResponse {
        error_response(code_of(&error), error.to_string())
    }
}

fn code_of(error: &ChaosError) -> Code {
    match error {
        ChaosError::NotOffered => Code::NoChaos,
        ChaosError::NoToken => Code::Unauthorized,
        ChaosError::Stopped => Code::Stopping,
        ChaosError::Name(_)
        | ChaosError::NoPeer(_)
        | ChaosError::NoTimer
        | ChaosError::NotHeld
        | ChaosError::NoMessage(..)
        | ChaosError::Link
        | ChaosError::TooLong
        | ChaosError::Rate(_)
        | ChaosError::Io(_) => Code::Malformed,
    }
}
