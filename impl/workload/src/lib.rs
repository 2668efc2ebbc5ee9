//! What the clients of a cluster do, without clocks or sockets.
//!
//! Real clients (`raftlab-client`) and simulated ones (`raftlab-sim`) both follow this code, so a load behaves the same
//! on real processes and in virtual time. A server needs none of it.
//!
//! | module | contents |
//! |---|---|
//! | [`operation`] | a request of a client, and the response that it got |
//! | [`retry`] | the server for the next attempt, the backoff, and when to give up |
//! | [`load`] | the clients of a load: what each one sends, and when |

pub mod load;
pub mod operation;
pub mod retry;
