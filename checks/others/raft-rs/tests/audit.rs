//! The view of a server is complete, and has no field too many: without any of them, the audit finds a difference.

#![cfg(feature = "engine")]

use explore_raft_rs::{Input, Server, View};
use raft::StateRole;
use raft::prelude::{Config, Message};
use raftlab_engine::{Error, Node, Nodes};

/// A server that hides a field of its view.
struct Hiding(Server, Hide);

impl Node for Hiding {
    type Message = Message;
    type Input = Input;
    type View = View;

    fn deliver(&mut self, from: u64, message: Message) {
        self.0.deliver(from, message);
    }

    fn input(&mut self, input: &Input) {
        self.0.input(input);
    }

    fn inputs(&self) -> Vec<Input> {
        self.0.inputs()
    }

    fn take_messages(&mut self) -> Vec<(u64, Message)> {
        self.0.take_messages()
    }

    fn restart(self) -> Hiding {
        Hiding(self.0.restart(), self.1)
    }

    fn view(&self) -> View {
        let mut view = self.0.view();
        (self.1)(&mut view);
        view
    }
}

/// Changes a view so that it lacks a field.
type Hide = fn(&mut View);

/// Runs the audit in clusters where different things can happen.
fn audit(hide: Hide) -> Result<(), Error> {
    use Input::{Campaign, Change, Compact, Heartbeat, LeaseEnds, Propose};
    let cluster = |voters: &'static [u64], with_quorum, is_slow, may: fn(&Input) -> bool| {
        let config = Config {
            pre_vote: with_quorum,
            check_quorum: with_quorum,
            ..Config::default()
        };
        Nodes::new(3, move |id| {
            Hiding(Server::start(id, voters, &config, is_slow), hide)
        })
        .restarts(1)
        .limit(3, |input| *input == Campaign)
        .limit(5, may)
        .limit(if is_slow { u32::MAX } else { 0 }, |_| true)
    };

    let clusters = [
        cluster(&[1, 2, 3], false, false, |input| {
            matches!(input, Propose | Heartbeat)
        }),
        cluster(&[1, 2, 3], false, false, |input| {
            matches!(input, Propose | Heartbeat | Compact)
        }),
        cluster(&[1, 2], false, false, |input| {
            matches!(input, Propose | Change(3) | Compact)
        }),
        cluster(&[1, 2, 3], true, false, |input| *input == LeaseEnds),
        cluster(&[1, 2, 3], false, true, |input| {
            !matches!(input, Input::Sync)
        }),
    ];

    for nodes in clusters {
        nodes.audit(1000)?;
    }
    Ok(())
}

#[test]
fn the_view_is_complete() {
    audit(|_| ()).unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn every_field_matters() {
    let fields: [(&str, Hide); 15] = [
        ("peers", |view| view.peers.clear()),
        ("role", |view| view.role = StateRole::Follower),
        ("leader", |view| view.leader = 0),
        ("state.term", |view| view.state.term = 0),
        ("state.vote", |view| view.state.vote = 0),
        ("state.commit", |view| view.state.commit = 0),
        ("votes", |view| view.votes.clear()),
        ("snapshot", |view| view.snapshot = (0, 0)),
        ("log", |view| view.log.clear()),
        ("peers: matchIndex", |view| {
            for (matched, _, _) in view.peers.values_mut().flatten() {
                *matched = 0;
            }
        }),
        ("peers: nextIndex", |view| {
            for (_, next, _) in view.peers.values_mut().flatten() {
                *next = 0;
            }
        }),
        ("peers: state", |view| {
            for (_, _, state) in view.peers.values_mut().flatten() {
                state.clear();
            }
        }),
        ("lease_ended", |view| view.lease_ended = false),
        ("unsynced", |view| view.unsynced.clear()),
        ("after_crash", |view| view.after_crash = None),
    ];

    let mut missed = Vec::new();
    for (name, hide) in fields {
        if audit(hide).is_ok() {
            println!("{name}: missed");
            missed.push(name);
        } else {
            println!("{name}: found");
        }
    }
    assert!(missed.is_empty(), "the audit passes without {missed:?}");
}
