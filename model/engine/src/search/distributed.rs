//! Distributed exploration: several processes, possibly on several machines, explore one model.
//!
//! **Ownership.** Every process runs the same model. The fingerprint of a state determines which process **owns** it,
//! and only the owner decides whether a state is new.
//!
//! **First levels.** Initially all processes explore the same states, without communication. When a level is large
//! enough, each process keeps only the states that it owns.
//!
//! **Queries.** From then on, each process expands its own states. It collects the successors in batches, and asks
//! their owners, of which it is one: is this new? The answer is one bit. If it is yes, the state stays with the process
//! that asked. So a query costs 8 bytes and one bit of traffic, and user types are never serialized.
//!
//! The table of a process contains only the fingerprints that it owns, so more processes have room for more states. A
//! small cache of recent queries keeps a process from asking for the same fingerprint again and again.
//!
//! **Reductions.** They work as in a single process, because the successors of a state depend on nothing but that state.
//! What they assume is tested after the search. For that, the processes tell each other the steps of single actors.
//!
//! | module | purpose |
//! |---|---|
//! | [`connection`] | sockets that notice when a process is lost |
//! | [`link`] | the dataflow that carries queries and answers, and knows when none are on their way |
//! | [`message`] | the messages |
//! | [`partition`](crate::search::partition) | ownership, and the queues between worker threads and the dataflow |
//! | [`member`] | sends the queries of this process, answers those of the others, and exchanges statuses |
//! | [`process`] | the loop over all levels and rounds, with decisions, checkpoints and discoveries |
//!
//! # Rounds
//!
//! A level takes one or more **rounds**. A round ends when timely's progress tracking shows that no process will send
//! queries in it any more and all answers have arrived. Then the processes exchange their counts, findings, limits
//! and errors. From these, all of them draw the same conclusions: whether the level is finished, who reports a
//! finding, and whether to stop. A process that reaches a limit, or wants a checkpoint, asks all others to end the
//! round early. The rest of the level follows in the next round.
//!
//! # Caveats
//!
//! - Each process builds its own tables of actor states and inboxes, which overlap with those of the others. If these
//!   tables take most of the time or the memory of a search, more processes help little.
//! - Work is not balanced: a new state stays with the process that found it. [`Distribution::imbalance`] measures the
//!   cost.
//! - If a process is lost, the exploration ends with an error in all others. It can be resumed from the last common
//!   checkpoint, with the same number of processes. A process that is only suspended is not lost: the others wait for it.
//! - Connections are neither encrypted nor authenticated. Use a private network.
//!
//! [`Distribution::imbalance`]: crate::Distribution::imbalance

mod connection;
mod link;
mod member;
mod message;
mod process;

pub(crate) use self::message::Witness;
pub(crate) use self::process::{Distributable, run};
