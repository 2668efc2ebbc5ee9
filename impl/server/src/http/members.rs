//! `/v1/members`: cluster membership and leadership transfer.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use raftlab_core::{Change, Index, NodeId};
use raftlab_node::api::{Code, MemberRequest};
use raftlab_node::metrics::members;
use raftlab_node::node::{Reply, Request};
use raftlab_node::peers::{Address, server_name};
use raftlab_node::status::Status;

use super::{App, ErrorResponse, error_response, ok, read};
use crate::process::Handle;

/// Time between two checks whether the published status includes a change, and maximum number of checks.
const STATUS_CHECKS: (Duration, usize) = (Duration::from_millis(2), 50);

/// Handles `GET /v1/members`.
pub async fn list(State(app): State<App>) -> Response {
    ok(&members(&app.handle.status(), &app.handle.addresses()))
}

/// Handles `POST /v1/members`.
pub async fn change(State(app): State<App>, body: Bytes) -> Result<Response, ErrorResponse> {
    let at = apply(&app, read::<MemberRequest>(&body)?).await?;
    let status = status_with(&app.handle, at).await;
    Ok(ok(&members(&status, &app.handle.addresses())))
}

/// Carries out a request. Returns the index of its log entry, or 0 if it has none.
///
/// A transfer of leadership replaces the one in progress, and a transfer to the leader itself only cancels that. So only
/// changes of the membership are refused during a transfer.
async fn apply(app: &App, request: MemberRequest) -> Result<Index, ErrorResponse> {
    let (request, successor) = match request {
        MemberRequest::AddLearner { server, peer, http } => {
            let (server, address) = (parse_name(&server)?, Address { peer, http });
            check_address(&app.handle, server, &address)?;
            (Request::Add(server, address), None)
        }
        MemberRequest::Promote { server } => {
            (Request::Change(Change::Promote(parse_name(&server)?)), None)
        }
        MemberRequest::Demote { server } => {
            (Request::Change(Change::Demote(parse_name(&server)?)), None)
        }
        MemberRequest::Remove { server } => {
            (Request::Change(Change::Remove(parse_name(&server)?)), None)
        }
        MemberRequest::MoveLeader { to } => {
            parse_name(&to).map(|to| (Request::Transfer(to), Some(to)))?
        }
    };
    match app.ask(request, None).await? {
        Reply::Done(id, _) => Ok(id.index),
        Reply::Transferring(to) if successor == Some(to) => Ok(Index(0)),
        Reply::Transferring(to) => Err(error_response(
            Code::Refused,
            format!(
                "leadership is moving to {to}: try again afterwards, or cancel that with a transfer to the leader itself"
            ),
        )),
        other => Err(error_response(
            Code::Unknown,
            format!("unexpected reply to a change: {other:?}"),
        )),
    }
}

/// Refuses addresses that no server can be reached at, or that another member uses. Those of a removed server are
/// free for its replacement.
fn check_address(
    handle: &Handle,
    server: NodeId,
    Address { peer, http }: &Address,
) -> Result<(), ErrorResponse> {
    if let Some(address) = http
        .iter()
        .chain([peer])
        .find(|address| !address.is_specific())
    {
        let message =
            format!("nothing can be sent to {address}: give an address such as 10.0.0.4:7001");
        return Err(error_response(Code::Malformed, message));
    }
    let status = handle.status();
    let clash = status
        .membership
        .servers()
        .filter(|other| *other != server)
        .find_map(|other| {
            let used = handle.address_of(other)?;
            let address = if used.peer == *peer {
                Some(peer)
            } else {
                http.as_ref().filter(|_| used.http == *http)
            };
            Some(format!(
                "{other} already uses the address {}: choose another one",
                address?
            ))
        });
    // The members that a follower knows may be outdated. It will send the client to the leader.
    clash
        .filter(|_| status.leader == Some(status.server))
        .map_or(Ok(()), |message| {
            Err(error_response(Code::Refused, message))
        })
}

fn parse_name(server: &str) -> Result<NodeId, ErrorResponse> {
    server_name(server).map_err(|error| error_response(Code::Malformed, error.to_string()))
}

/// Waits until the published status includes the entry at `at`, but only as long as [`STATUS_CHECKS`] allow. Returns
/// the latest status.
async fn status_with(handle: &Handle, at: Index) -> std::sync::Arc<Status> {
    let (every, times) = STATUS_CHECKS;
    for _ in 0..times {
        if handle.status().applied >= at {
            break;
        }
        tokio::time::sleep(every).await;
    }
    handle.status()
}
