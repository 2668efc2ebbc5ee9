//! The cells in which a search counts its actions: each kind of message and event, at a server in each role.

use raftlab_core::{Body, Role};
use stateright::actor::ActorModelAction;

use crate::event::Action;
use crate::kind::Kind;
use crate::server::Server;

/// Names of the roles.
pub const ROLES: [&str; 4] = ["follower", "pre-candidate", "candidate", "leader"];

/// A kind of message or event, and the role of the server that gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occasion {
    /// Kind of the action.
    pub kind: Kind,
    /// Name of the kind of message, or else of the event.
    pub name: &'static str,
    /// Position of the role in [`ROLES`]. The loss of a message has no server, and gets the first.
    pub role: usize,
}

impl Occasion {
    /// Number of all occasions. Each kind of message has its own, in place of [`Kind::Deliver`].
    pub const COUNT: usize = (Body::NAMES.len() + Kind::ALL.len() - 1) * ROLES.len();

    /// Returns all occasions: first those of the messages, then those of the other events.
    pub fn all() -> impl Iterator<Item = Occasion> {
        let messages = Body::NAMES.iter().map(|name| (Kind::Deliver, *name));
        let events = Kind::ALL[1..].iter().map(|kind| (*kind, kind.name()));
        let in_each_role =
            |(kind, name)| (0..ROLES.len()).map(move |role| Occasion { kind, name, role });
        messages.chain(events).flat_map(in_each_role)
    }

    /// Returns the position among [all](Occasion::all) occasions of an `action` at a `server`.
    pub fn position(server: Option<&Server>, action: &Action) -> usize {
        let row = match action {
            ActorModelAction::Deliver { msg, .. } => {
                let mut names = Body::NAMES.iter();
                names.position(|name| *name == msg.body.name()).unwrap_or(0)
            }
            _ => Body::NAMES.len() + Kind::of(action) as usize - 1,
        };
        row * ROLES.len() + server.map_or(0, role)
    }
}

// The positions above rely on this order.
const _: () = assert!(matches!(Kind::ALL[0], Kind::Deliver));

/// Returns the position of a server's role in [`ROLES`].
pub fn role(server: &Server) -> usize {
    match server.raft().role() {
        Role::Follower { .. } => 0,
        Role::PreCandidate { .. } => 1,
        Role::Candidate { .. } => 2,
        Role::Leader { .. } => 3,
    }
}
