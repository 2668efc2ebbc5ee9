//! The stream of events that the viewer in the browser shows.
//!
//! [`render::events`](crate::render::events) converts an execution of the model. Other programs fill the same types;
//! [`describe`], [`because`], [`message`] and [`state`] do most of that for servers that run the Raft core.

mod describe;
mod reasons;
mod state;

pub use raftlab_viewer::stream::*;

pub use self::describe::{describe, message};
pub use self::reasons::because;
pub use self::state::{recent_state, state};
