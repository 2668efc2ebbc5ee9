//! Default texts for the actions and states of a model, from their `Debug` text.

use std::fmt::Debug;

use raftlab_viewer::stream::{Kind, ServerState};
use stateright::actor::{ActorModelAction, Envelope, Id};

use super::{Action, System};

/// Describes an action of a stateright model.
pub fn describe<S: System + ?Sized>(system: &S, action: &Action<S>) -> (Kind, String) {
    let name = |id: &Id| system.name(*id);
    match action {
        ActorModelAction::Deliver { src, dst, msg } => (
            Kind::Deliver,
            format!("{} receives from {}: {msg:?}", name(dst), name(src)),
        ),
        ActorModelAction::Drop(Envelope { src, dst, msg }) => (
            Kind::Drop,
            format!(
                "the network loses {msg:?} from {} to {}",
                name(src),
                name(dst)
            ),
        ),
        ActorModelAction::Timeout(id, timer) => (Kind::Timeout, format!("{}: {timer:?}", name(id))),
        ActorModelAction::Crash(id) => (Kind::Crash, format!("{} crashes", name(id))),
        ActorModelAction::Recover(id) => (Kind::Restart, format!("{} restarts", name(id))),
        ActorModelAction::SelectRandom { actor, random, .. } => {
            (Kind::Other, format!("{} chooses {random:?}", name(actor)))
        }
    }
}

/// Returns a state whose fields are those of the value's `Debug` text.
pub fn fields(value: &impl Debug) -> ServerState {
    ServerState {
        fields: split(&format!("{value:?}")),
        ..ServerState::default()
    }
}

/// Splits the `Debug` text of a struct into its name and its fields: `Log { term: 1, commit: 0 }` gives `Log`, `term:
/// 1` and `commit: 0`. Other text remains in one piece.
fn split(text: &str) -> Vec<String> {
    let name_and_body = text
        .strip_suffix(" }")
        .and_then(|text| text.split_once(" { "));
    let Some((name, inner)) =
        name_and_body.filter(|(name, _)| name.chars().all(char::is_alphanumeric))
    else {
        return vec![text.to_string()];
    };

    // A comma separates two fields unless it is inside brackets or quotes.
    let mut fields = vec![name.to_string()];
    let mut depth = 0;
    let mut is_quoted = false;
    let mut start = 0;
    for (index, c) in inner.char_indices() {
        match c {
            '"' if !inner[..index].ends_with('\\') => is_quoted = !is_quoted,
            '(' | '[' | '{' if !is_quoted => depth += 1,
            ')' | ']' | '}' if !is_quoted => depth -= 1,
            ',' if depth == 0 && !is_quoted => {
                fields.push(inner[start..index].trim().to_string());
                start = index + 1;
            }
            _ => {}
        }
    }
    fields.push(inner[start..].trim().to_string());
    fields
}
