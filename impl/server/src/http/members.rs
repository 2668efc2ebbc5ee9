//! `/v1/members`: cluster membership and leadership transfer.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use raftlab_api::peers::{Address, server_name};
use raftlab_api::{Code, MemberRequest};
use raftlab_core::{Change, Index, ServerId};
use raftlab_replica::replica::{Reply, Request};
use raftlab_replica::telemetry::metrics::members;
use raftlab_replica::telemetry::status::Status;

use super::views::bearer_token;
use super::{App, ErrorResponse, error_response, ok, read};
use crate::process::Handle;

/// Time between two checks whether the published status includes a change.
const STATUS_CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// Maximum number of these checks.
const STATUS_CHECKS_MAX: usize = 50;

/// Handles `GET /v1/members`.
pub async fn list(State(app): State<App>) -> Response {
    ok(&members(&app.handle.status(), &app.handle.addresses()))
}

/// Handles `POST /v1/members`.
pub async fn change(
    State(app): State<App>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, ErrorResponse> {
    let index = apply(&app, read::<MemberRequest>(&body)?, bearer_token(&headers)).await?;
    let status = status_with(&app.handle, index).await;
    Ok(ok(&members(&status, &app.handle.addresses())))
}

/// Carries out a request. Returns the index of its log entry, or 0 if it has none. A forced removal is a fault, and needs
/// the `token` for fault injection.
///
/// While leadership is being transferred, `App::ask` redirects membership changes to the successor. Another transfer is
/// accepted: it replaces the transfer in progress, or just cancels it if the target is the leader itself.
async fn apply(
    app: &App,
    request: MemberRequest,
    token: Option<&str>,
) -> Result<Index, ErrorResponse> {
    let request = match request {
        MemberRequest::AddLearner { server, peer, http } => {
            let server = parse_name(&server)?;
            let address = Address { peer, http };
            check_address(&app.handle, server, &address)?;
            Request::Add(server, address)
        }
        MemberRequest::Promote { server } => Request::Change(Change::Promote(parse_name(&server)?)),
        MemberRequest::Demote { server } => Request::Change(Change::Demote(parse_name(&server)?)),
        MemberRequest::Remove { server } => Request::Change(Change::Remove(parse_name(&server)?)),
        MemberRequest::ForceRemove { server } => {
            app.handle.authorize_fault(token)?;
            Request::ForceRemoval(parse_name(&server)?)
        }
        MemberRequest::MoveLeader { to } => Request::Transfer(parse_name(&to)?),
    };
    let successor = match request {
        Request::Transfer(to) => Some(to),
        _ => None,
    };

    match app.ask(request, None).await? {
        Reply::Done(id, _) => Ok(id.index),
        // The requested transfer has begun. A transfer has no log entry, so there is no index to return.
        Reply::Transferring(to) if successor == Some(to) => Ok(Index(0)),
        other => Err(error_response(
            Code::Unknown,
            format!("unexpected reply to a change: {other:?}"),
        )),
    }
}

/// Refuses addresses that no server can be reached at, or that another member uses. The addresses of a removed server
/// are free for its replacement.
fn check_address(
    handle: &Handle,
    server: ServerId,
    address: &Address,
) -> Result<(), ErrorResponse> {
    let Address { peer, http } = address;
    for host in http.iter().chain([peer]) {
        if !host.is_specific() {
            let message =
                format!("nothing can be sent to {host}: give an address such as 10.0.0.4:7001");
            return Err(error_response(Code::Malformed, message));
        }
    }

    // Only the leader looks for a clash, because a follower's list of members may be outdated. A follower redirects the
    // client to the leader anyway.
    let status = handle.status();
    if status.leader != Some(status.server) {
        return Ok(());
    }

    for other in status.membership.servers().filter(|other| *other != server) {
        let Some(used) = handle.address_of(other) else {
            continue;
        };
        let clash = if used.peer == *peer {
            peer
        } else if let Some(http) = http
            && used.http.as_ref() == Some(http)
        {
            http
        } else {
            continue;
        };
        let message = format!("{other} already uses the address {clash}: choose another one");
        return Err(error_response(Code::Refused, message));
    }
    Ok(())
}

fn parse_name(server: &str) -> Result<ServerId, ErrorResponse> {
    server_name(server).map_err(|error| error_response(Code::Malformed, error.to_string()))
}

/// Waits until the published status includes the entry at `index`, but only for [`STATUS_CHECKS_MAX`] checks. Returns
/// the latest status.
async fn status_with(handle: &Handle, index: Index) -> std::sync::Arc<Status> {
    for _ in 0..STATUS_CHECKS_MAX {
        if handle.status().applied >= index {
            break;
        }
        tokio::time::sleep(STATUS_CHECK_INTERVAL).await;
    }
    handle.status()
}
