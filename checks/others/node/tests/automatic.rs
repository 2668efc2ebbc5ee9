//! The automatic check of a Raft in Rust, with the tutorial's adapter, and with flaws in it.

mod adapter;
mod library;
mod sole_voter;

use std::sync::Mutex;
use std::time::Duration;

use raftlab_node::raft::{
    self, Check, Identity, Listener, Names, Raft, RaftState, Subject, Summary, Walks,
};
use raftlab_node::{Network, Node, Nodes, PANIC, RESTART, Verdict};

use self::adapter::Server;
use self::library::{Body, Message};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    Batch(usize),
    NoRestart,
    NoReads,
    /// Only server 1 knows of the cluster at first. The others do not campaign before they have an entry.
    OneFounder,
    HidesVotes,
    ShowsTimer,
    CallsAllDead,
    LeaderHangs,
    /// The bug of Figure 8.
    CommitsOldEntries,
    /// The confirmation of any read counts for the latest.
    MixesUpReads,
    /// Every leader breaks a harmless rule, and a heartbeat panics. Behind both, a read is stale.
    HarmBehindOthers,
}

struct Flawed(Server, Flaw);

impl Flaw {
    fn start(self, id: u64, ids: &[u64]) -> Flawed {
        let mut server = adapter::start(id, ids);
        if let Flaw::Batch(batch) = self {
            server.peer.config.batch = batch;
        }
        Flawed(server, self)
    }
}

impl Node for Flawed {
    type Message = Message;
    type Input = &'static str;
    type View = (RaftState, String, Flaw);

    fn deliver(&mut self, from: u64, mut message: Message) {
        if let (Flaw::MixesUpReads, Body::Confirmed { read }) = (self.1, &mut message.body) {
            *read = *self.0.peer.confirmations.keys().last().unwrap_or(read);
        }
        self.0.deliver(from, message);

        let peer = &mut self.0.peer;
        if self.1 == Flaw::CommitsOldEntries && peer.is_leader() {
            let mut matched: Vec<_> = peer.matched.values().collect();
            matched.sort_unstable();
            peer.commit = peer.commit.max(*matched[matched.len() / 2]);
        }
    }

    fn input(&mut self, input: &&'static str) {
        assert!(
            (self.1, *input) != (Flaw::HarmBehindOthers, "heartbeat"),
            "no heartbeats"
        );
        let is_blank = self.0.peer.config.id > 1 && self.0.peer.disk.log.is_empty();
        if !(is_blank && self.1 == Flaw::OneFounder) {
            self.0.input(input);
        }
    }

    fn inputs(&self) -> Vec<&'static str> {
        let mut inputs = self.0.inputs();
        inputs.retain(|input| (self.1, *input) != (Flaw::NoReads, "read"));
        inputs
    }

    fn take_messages(&mut self) -> Vec<(u64, Message)> {
        if self.1 == Flaw::LeaderHangs && self.0.peer.is_leader() {
            std::thread::sleep(Duration::from_secs(100));
            std::process::exit(1);
        }
        self.0.take_messages()
    }

    fn restart(self) -> Flawed {
        match self.1 {
            Flaw::NoRestart => self,
            flaw => Flawed(self.0.restart(), flaw),
        }
    }

    fn view(&self) -> Self::View {
        let (mut raft, mut rest) = self.0.view();
        match self.1 {
            Flaw::HidesVotes => raft.vote = None,
            Flaw::ShowsTimer => rest = format!("ticks_left: {}", self.0.peer.ticks_left),
            Flaw::HarmBehindOthers => {
                raft.progress.values_mut().for_each(|known| known.next = 0);
                raft.reads.iter_mut().flatten().for_each(|index| *index = 0);
            }
            _ => {}
        }
        (raft, rest, self.1)
    }

    fn is_dead(view: &Self::View, _: u64, _: &Message) -> bool {
        view.2 == Flaw::CallsAllDead
    }

    fn show(message: &Message) -> String {
        Server::show(message)
    }
}

impl Raft for Flawed {
    fn raft(view: &Self::View) -> RaftState {
        view.0.clone()
    }

    fn term(message: &Message) -> Option<u64> {
        Server::term(message)
    }

    fn newer_term(term: u64) -> Option<Message> {
        let body = Body::Refused;
        Some(Message { term, body })
    }
}

impl Subject<Flawed> for Flaw {
    fn nodes(&self, servers: u64, _: Identity) -> Nodes<Flawed> {
        let flaw = *self;
        Nodes::new(servers, move |id| {
            flaw.start(id, &(1..=servers).collect::<Vec<_>>())
        })
    }

    fn names(&self) -> Names {
        Names {
            servers: "servers",
            timeout: "timeout",
            max: "max",
            skip: "skip",
        }
    }
}

#[derive(Default)]
struct Notes(Mutex<Vec<String>>);

impl Listener for Notes {
    fn note(&self, text: &str) {
        self.0.lock().expect("no panic").push(text.to_string());
    }
}

/// Returns a check of two servers within these bounds.
fn small(max: &[(&str, u32)]) -> Check {
    Check {
        servers: Some(2),
        max: max
            .iter()
            .map(|(name, max)| (name.to_string(), *max))
            .collect(),
        audit: 10,
        ..Check::default()
    }
}

fn violated(summary: &Summary<Flawed>) -> Vec<&'static str> {
    summary
        .violations
        .iter()
        .map(|found| found.property)
        .collect()
}

#[test]
#[ignore = "takes several seconds"]
fn walks_notice_what_an_adapter_hides() {
    let again = "a follower gets entries again, and has later ones";
    let cases = [
        (Flaw::Batch(usize::MAX), vec!["a batch is split", again]),
        (Flaw::Batch(1), vec!["a message brings several entries"]),
        (Flaw::OneFounder, vec![]),
        (Flaw::NoRestart, vec![RESTART]),
        (Flaw::NoReads, vec!["a read is answered"]),
    ];
    for (flaw, hidden) in &cases {
        let network = if hidden.contains(&again) {
            Network::OrderedLossy
        } else {
            Network::Duplicating
        };
        let nodes = flaw
            .nodes(3, Identity::View)
            .raft()
            .network(network)
            .restarts(2);
        let mut walks = Walks::new(&nodes, 1);
        for _ in 0..400 {
            assert!(walks.walk().is_empty());
        }

        for name in cases.iter().flat_map(|(_, names)| names) {
            let is_reached = walks.walked().reached.contains(name);
            assert_eq!(is_reached, !hidden.contains(name), "{flaw:?}: {name}");
        }
    }
}

#[test]
fn an_old_reply_must_not_confirm_a_read() {
    // With one election, no read can be stale.
    let nodes = Flaw::MixesUpReads.nodes(3, Identity::View).raft();
    let nodes = nodes
        .limit(1, |input| *input == "timeout")
        .skip(raft::PROGRESS);
    let mut walks = Walks::new(&nodes, 1);
    let finding = (0..2000).find_map(|_| walks.walk().pop());
    assert_eq!(finding.expect("a violation").property, raft::READ_QUORUM);
}

#[test]
fn reductions_whose_premises_fail_are_dropped_and_features_are_optional() {
    let notes = Notes::default();
    let summary = small(&[("timeout", 2)])
        .examine(&Flaw::CallsAllDead, &notes)
        .expect("a verdict");
    assert_eq!(summary.conclude().0, Verdict::Verified);
    assert!(summary.lines().concat().contains("- a log is compacted"));
    assert!(
        summary
            .lines()
            .concat()
            .contains("without a term (PreVote, PreVoted)")
    );

    let notes = notes.0.into_inner().expect("no panic");
    assert!(
        notes[0].contains("dead messages") && notes[1].contains("term order"),
        "{notes:?}"
    );
    assert!(notes.iter().all(|note| note.len() <= 80));
}

#[test]
fn a_search_finds_the_harm_behind_a_rule_and_a_panic() {
    let check = small(&[("timeout", 1), ("heartbeat", 1), ("read", 1)]);
    let summary = check
        .examine(&Flaw::HarmBehindOthers, &Notes::default())
        .expect("a verdict");
    assert_eq!(
        violated(&summary),
        [raft::LINEARIZABLE_READS, raft::NEXT_ABOVE_MATCH, PANIC]
    );

    let trace = summary.violations[0].trace();
    assert!(
        trace.contains("log [1@1], commit 1, a read at 0 that began after 1 was committed")
            && trace.contains("matchIndex 1, nextIndex 0"),
        "{trace}"
    );
}

#[test]
fn a_violation_fails_the_test_and_leaves_a_page() {
    let check = Check {
        keep_going: Some(Duration::ZERO),
        audit: 1,
        ..Check::default()
    };
    let verify = || check.verify(|id, ids| Flaw::HarmBehindOthers.start(id, ids));
    assert!(raftlab_node::catch_panic(verify).is_err());

    let directory = "target/explorations/automatic-a-violation-fails-the-test-and-leaves-a-page";
    assert!(
        std::fs::exists(format!("{directory}/nextindex-above-matchindex.html")).expect("a path")
    );
}

#[test]
fn a_test_fails_if_the_time_ends_before_its_work() {
    // The first check lacks only its search, and the second one also its walks.
    for walks in [0, 1000] {
        let check = Check {
            walks: Some(walks),
            timeout: Duration::ZERO,
            audit: 1,
            ..Check::default()
        };
        let summary = check
            .examine(&Flaw::Batch(1), &Notes::default())
            .expect("a verdict");
        assert!(!summary.passes());
    }
}

#[test]
#[ignore = "takes minutes"]
fn the_default_work_finds_figure_8_without_its_rule() {
    let check = Check {
        skip: vec![raft::COMMIT_OWN_TERM.into()],
        keep_going: Some(Duration::ZERO),
        ..Check::default()
    };
    let summary = check
        .examine(&Flaw::CommitsOldEntries, &Notes::default())
        .expect("a verdict");
    assert!(violated(&summary).contains(&raft::LEADER_COMPLETENESS));
}

#[test]
fn a_wrong_view_gets_a_short_error() {
    for (flaw, phrase) in [
        (Flaw::HidesVotes, "lacks a variable"),
        (Flaw::ShowsTimer, "either `ticks_left: 1"),
    ] {
        let result = Check::default().examine(&flaw, &Notes::default());
        let text = result.err().expect("an error").to_string();
        println!("{text}");
        assert!(text.contains(phrase) && text.len() < 600);
    }
}

/// The watchdog ends the process, so this test runs itself in another one.
#[test]
fn a_server_that_hangs_ends_the_test() {
    if std::env::var_os("HANG").is_some() {
        let check = Check {
            timeout: Duration::from_secs(1),
            ..Check::default()
        };
        check.verify(|id, ids| Flaw::LeaderHangs.start(id, ids));
        return;
    }

    let mut itself = std::process::Command::new(std::env::current_exe().expect("a path"));
    itself
        .env("HANG", "1")
        .arg("a_server_that_hangs_ends_the_test");
    let stderr = itself.output().expect("a process").stderr;
    assert!(String::from_utf8_lossy(&stderr).contains("`Node::take_messages` does not return"));
}
