//! Steps as data, for formats that programs read. The field names are part of those formats.

use std::collections::BTreeMap;

use raftlab_core::Payload;
use raftlab_model::{Event, Server, World};
use serde::Serialize;

use super::view::{View, crashed};
use crate::stream::{self, ServerState};

/// One step.
#[derive(Serialize)]
pub(super) struct StepState {
    /// Number of the step, counted from 1.
    pub step: usize,
    pub label: String,
    /// Server where it happened, or `None` if only the network changed.
    pub server: Option<String>,
    /// Kind of the delivered message, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<&'static str>,
    /// True if the server crashed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub crashed: bool,
    /// Actions of the server in this step, worded as in a trace file, without the reasons.
    pub output: Vec<String>,
    /// Reasons for the server's decisions.
    pub why: Vec<String>,
    /// States of the servers after the step, by name.
    pub after: BTreeMap<String, ServerState>,
}

/// Returns the states of the visible servers, by name.
pub(super) fn states(view: &View, world: &World) -> BTreeMap<String, ServerState> {
    let servers = view.servers(world).into_iter();
    servers.map(|server| (server.raft.id().to_string(), published(server))).collect()
}

/// Returns the state of a server, without the fields that only the viewer uses.
fn published(server: &Server) -> ServerState {
    ServerState { snapshot: None, members: None, ..stream::state(server) }
}

impl StepState {
    /// Returns step `at`, with the given states.
    pub fn of(view: &View, at: usize, after: BTreeMap<String, ServerState>) -> StepState {
        let step = &view.story.steps[at];
        let mut output = view.story.record(at);
        output.truncate(output.len() - step.why.len().min(output.len()));
        StepState {
            step: at + 1,
            label: step.label.clone(),
            server: step.at.as_ref().map(|(id, _)| id.to_string()),
            message: match &step.at {
                Some((_, Event::Deliver { message, .. })) => Some(message.body.name()),
                _ => None,
            },
            crashed: crashed(step).is_some(),
            output,
            why: step.why.clone(),
            after,
        }
    }
}

/// Returns the content of an entry: a command, a configuration, or `no-op`.
pub(super) fn value(payload: &Payload) -> String {
    payload.to_string()
}
