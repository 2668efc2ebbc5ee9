//! Term order: the search explores one term after another, and forgets the earlier ones.
//!
//! The engine's trait `Terms` has the general argument, and the premises that the engine checks. This file has the rest of the argument
//! for Raft. `model/suites/tests/reductions.rs` compares the search with the full one.
//!
//! # What is forgotten
//!
//! When a term begins, each server in an earlier one receives `NewerTerm`. So the core itself forgets its role, its vote
//! and its progress. Logs, disks, commitIndex and state machines stay. Of the ghost variables, the server forgets which
//! earlier terms it has led, and in which of them it learned of a commit.
//!
//! # Why no violation is missed
//!
//! Take a state that violates a property, and sort the execution that leads there. The search takes the same steps, but
//! in its last state, the servers that lag have entered the highest term. It leaves out the deliveries of outdated
//! messages. That these change no server is a premise, which the engine tests for each of them. Large searches check
//! the premises about replies to them, and about messages of later terms, on a sample unless they are asked for all cases.
//!
//! That is not enough for every property: one that forbids two leaders at once, for example, would never fail. So a search
//! uses term order only if all its properties [tolerate](crate::Tolerates) it. These are the reasons why the built-in ones do:
//!
//! | property | why the search sees the violation |
//! |---|---|
//! | those of one server, or of one step | They read nothing that is forgotten, and each server takes the same steps through the same states. Only a step into a new term is split into two. |
//! | Log Matching, State Machine Safety, committed on a quorum, those of membership, snapshots and sessions | They read logs, disks, commitIndex and what was applied, which stay as they are. |
//! | Election Safety | Both servers have led the term when it ends, and forget that only afterwards. |
//! | Leader Completeness | What was committed in earlier terms is known before the leader's term begins. From then on, it only matters that they were earlier. |
//! | matchIndex is correct | It compares two servers in the same term. If both lag, they were the same at the end of that term. |
//!
//! # Features
//!
//! Crashes, pipelining, snapshots, client retries, check-quorum and leadership transfers keep the premises. So do
//! membership changes, if two kinds of message are never dropped. [`Setup::why_not_in_term_order`] lists the features
//! that do not.

use std::borrow::Cow;

use raftlab_core::{Body, Message, ServerId, Term};
use stateright::actor::Out;

use crate::adapter::ServerActor;
use crate::bounds::{Disk, NetworkKind};
use crate::event::Event;
use crate::server::Server;
use crate::state::Setup;
use crate::witness::{LEADER_REELECTED, Seen, TWO_LEADERS_AT_ONCE};

/// Sender of the message that tells a new term. No server has this name.
const NOBODY: ServerId = ServerId(0);

impl Setup {
    /// Returns why this world cannot be searched in term order, or `None` if it can.
    ///
    /// Term order is a reduction: the search takes all steps of one term, then moves all servers into the next term
    /// together, and drops the older messages. That is sound only if any execution can be sorted by term without
    /// changing what a server does. Most reasons below name a feature through which one term can affect an earlier one,
    /// or through which the real order of steps matters.
    pub fn why_not_in_term_order(&self) -> Option<&'static str> {
        let bounds = &self.bounds;
        let features = bounds.features;

        // Term order forgets the leaders of earlier terms, so the search could not reach a witness about them. A
        // witness is a situation that the search must reach.
        let about_earlier_leaders = [TWO_LEADERS_AT_ONCE.name, LEADER_REELECTED.name];
        let needs_past = self.witnesses.iter().any(|witness| {
            about_earlier_leaders.contains(&witness.name)
                || matches!(witness.seen, Seen::WithTwoLeaders(_))
        });

        let reason = if bounds.max_term <= 1 {
            "there is only one term"
        } else if !self.tolerated().term_order {
            "a property is not known to tolerate it"
        } else if bounds.network != NetworkKind::Set {
            "the network does not keep messages"
        } else if self.is_under_way() || bounds.has_stable_leader {
            "the servers have a past"
        } else if bounds.returning_servers {
            "a removed server can return"
        } else if bounds.max_reads > 0 {
            "a read compares moments at different servers"
        } else if bounds.lease().is_some() {
            "clocks run across terms"
        } else if bounds.disk == Disk::Buffered {
            "a crash can lose a term that is not on disk"
        } else if bounds.max_groups > 0 {
            "a group's messages can leave in a later term"
        } else if features.pre_vote {
            "a pre-vote is answered in an earlier term"
        } else if features.disregard_votes && bounds.max_config_changes > 0 {
            "a removal is told from an earlier term"
        } else if needs_past {
            "a witness is about an earlier leader"
        } else {
            return None;
        };
        Some(reason)
    }

    /// Returns whether a message must stay in flight after its term: `RequestVote` and `Removed`, if members change. A
    /// server answers an outdated `RequestVote` with `Removed`, and that reply takes effect in any term.
    pub fn outlives_term(&self, message: &Message) -> bool {
        self.bounds.max_config_changes > 0
            && matches!(
                message.body,
                Body::RequestVote { .. } | Body::Removed { .. }
            )
    }
}

impl Server {
    /// Forgets what the ghost variables say about single terms before `term`.
    pub fn forget_before(&mut self, term: Term) {
        let ghosts = self.ghosts_mut();
        ghosts.led_terms.retain(|led| *led >= term);
        for committed_in in &mut ghosts.committed_in {
            if *committed_in < term {
                *committed_in = Term(0);
            }
        }
    }
}

impl ServerActor {
    /// Makes a server enter a later `term`, and forget the earlier ones.
    pub fn enter_term(&self, server: &mut Cow<Server>, term: Term, out: &mut Out<ServerActor>) {
        let message = Message {
            term,
            body: Body::NewerTerm,
        };
        let event = Event::Deliver {
            from: NOBODY,
            message,
        };
        self.handle(server, &event, out);
        server.to_mut().forget_before(term);
    }
}
