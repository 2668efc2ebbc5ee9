//! Judges a finished run: were the servers correct, and were the clients told the truth?
//!
//! **Problem.** A run of real processes is not a search through all states. Nothing stops it when a server breaks a
//! rule, and a wrong answer looks like any other answer.
//!
//! **Idea.** Record everything, and judge it afterwards, from two sides:
//!
//! | module | evidence | question |
//! |---|---|---|
//! | [`journals`] | every input of every server | did each server do what the core does, and do the model's properties hold? |
//! | [`linearizable`] | every request of every client: the [`history`] | could one correct key-value store have given these answers? |
//!
//! **Example.** n3's disk loses its vote in term 1, and n3 then votes for a second candidate. The journals show it:
//! "one vote per term" is violated when n3 restarts. If the second leader then answers a read with stale data, the
//! history shows that.
//!
//! [`clients`] gives the verdict on a history, with the writes of other clients that the journals show. A module names only those
//! after it in the order `journals`, `clients`, `linearizable`, `history`.

pub mod clients;
pub mod history;
pub mod journals;
pub mod linearizable;
