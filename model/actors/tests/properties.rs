//! Each property can fail: a weakening violates it within a few thousand states, and the same world without the
//! weakening does not.
//!
//! Properties that read only states are also tested on servers made by hand, one valid set and one invalid set each.

use std::collections::{HashSet, VecDeque};

use raftlab_actors::{
    Bounds, COMPACTION, Check, Event, HostBug, MEMBERSHIP, NO_PANIC, PROPERTIES, Phase, Property,
    RaftModel, Schedule, Server, ServerActor, Setup, State, StepViolation, Tick, Weakening,
};
use raftlab_core::{
    AppendResult, Body, Driver, Durable, Entry, Index, Log, LogId, Message, Payload, Raft, Rule,
    ServerId, Term,
};
use raftlab_testing::{Share, long_test};

/// Maximum number of states to visit. Each violation below is found earlier.
const STATES_MAX: usize = 60_000;

fn property(name: &str) -> &'static Property {
    Property::named(name).unwrap_or_else(|| panic!("there is no property `{name}`"))
}

/// Searches for a violation, breadth first. Returns the number of states visited, and the explanation.
fn violation(setup: Setup) -> Option<(usize, String)> {
    let [property] = setup.focus[..] else {
        panic!("the setup must name one property")
    };
    let model = RaftModel::new(setup);

    let mut seen = HashSet::from([model.initial()]);
    let mut queue: VecDeque<State> = [model.initial()].into();
    let mut visited = 0;
    while let Some(state) = queue.pop_front() {
        visited += 1;
        if let Err(why) = property.holds(&state.servers()) {
            return Some((visited, why));
        }
        if visited == STATES_MAX {
            return None;
        }
        for (_, next) in model.successors(&state) {
            if seen.insert(next.clone()) {
                queue.push_back(next);
            }
        }
    }
    None
}

/// A weakening that violates each property, and the bounds in which the violation is found quickly. There are three
/// servers unless the bounds say otherwise.
const NEGATIVE_CONTROLS: &[(&str, Weakening, &str)] = &[
    ("Election Safety", Weakening::Rule(Rule::OneVotePerTerm), ""),
    (
        "Leader Append-Only",
        Weakening::HostBug(HostBug::RewriteAfterError),
        "commands <= 1 · faults <= 1 · buffered disk",
    ),
    (
        "Log Matching",
        Weakening::Rule(Rule::OnlyLeaderAppends),
        "commands <= 2",
    ),
    (
        "Leader Completeness",
        Weakening::Rule(Rule::UpToDateLog),
        "terms <= 2 · timeouts <= 2",
    ),
    (
        "State Machine Safety",
        Weakening::HostBug(HostBug::RestartAppliesLog),
        "terms <= 2 · timeouts <= 2 · crashes <= 1",
    ),
    (
        "committed on a quorum",
        Weakening::Rule(Rule::MajorityCommits),
        "",
    ),
    (
        "current-term commit rule",
        Weakening::Rule(Rule::CommitOwnTerm),
        "terms <= 2 · timeouts <= 2",
    ),
    (
        "matchIndex is correct",
        Weakening::HostBug(HostBug::MatchSeeded),
        "",
    ),
    (
        "nextIndex above matchIndex",
        Weakening::Rule(Rule::NextAboveMatch),
        "2 servers · terms <= 3",
    ),
    (
        "matchIndex monotone",
        Weakening::Rule(Rule::MatchNeverFalls),
        "heartbeats <= 1",
    ),
    (
        "commitIndex monotone",
        Weakening::Rule(Rule::CommitNeverFalls),
        "commands <= 1",
    ),
    (
        "term monotone",
        Weakening::Rule(Rule::TermNeverFalls),
        "terms <= 2",
    ),
    (
        "one vote per term",
        Weakening::HostBug(HostBug::VoteNotPersisted),
        "crashes <= 1",
    ),
    (
        "Linearizability of reads",
        Weakening::Rule(Rule::ReadConfirmsLeadership),
        "terms <= 2 · timeouts <= 2 · reads <= 1",
    ),
    (
        NO_PANIC,
        Weakening::Rule(Rule::OnlyLeaderAppends),
        "commands <= 1",
    ),
    (
        "persistent state is on disk",
        Weakening::HostBug(HostBug::VoteNotPersisted),
        "",
    ),
    (
        "derived state is correct",
        Weakening::Rule(Rule::ConfigAtAppend),
        "timeouts <= 1 · changes <= 1",
    ),
    (
        "acknowledgements are current",
        Weakening::Rule(Rule::AcksOfThisTerm),
        "2 servers · terms <= 3",
    ),
    (
        "replies are true",
        Weakening::Rule(Rule::PrevEntryMatches),
        "terms <= 3 · timeouts <= 3",
    ),
    (
        "timers are started",
        Weakening::Rule(Rule::DeposedLeaderStartsTimer),
        "terms <= 2 · timeouts <= 2",
    ),
    (
        "requests are answered",
        Weakening::Rule(Rule::DeposedLeaderRefusesReads),
        "terms <= 2 · timeouts <= 2 · reads <= 1",
    ),
    (
        "windows are respected",
        Weakening::Rule(Rule::WindowLimitsSending),
        "2 servers · terms <= 1 · timeouts <= 1 · commands <= 3 · window <= 2",
    ),
    (
        "needed entries are kept",
        Weakening::Rule(Rule::NeededEntriesKept),
        "timeouts <= 1 · compactions <= 1 · kept entries <= 1",
    ),
    (
        "timers restart for a cause",
        Weakening::Rule(Rule::RefusalKeepsTimer),
        "",
    ),
    (
        "terms rise for a cause",
        Weakening::Rule(Rule::PreVoteFirst),
        "pre-vote",
    ),
    (
        "leaders step down for a cause",
        Weakening::Rule(Rule::LeaderHearsMajority),
        "timeouts <= 1 · check-quorum",
    ),
    (
        "the proof obligations",
        Weakening::Rule(Rule::MajorityElects),
        "",
    ),
    (
        "servers do their part",
        Weakening::Rule(Rule::RetryAsksForReply),
        "timeouts <= 1 · commands <= 1 · retries <= 1",
    ),
    (
        "electing quorums overlap",
        Weakening::Rule(Rule::OneServerAtATime),
        "timeouts <= 1 · changes <= 1",
    ),
    (
        "single-step membership",
        Weakening::Rule(Rule::OneServerAtATime),
        "timeouts <= 1 · changes <= 1",
    ),
    (
        "leaders are voters",
        Weakening::Rule(Rule::RemovedLeaderStepsDown),
        "timeouts <= 1 · changes <= 1",
    ),
    (
        "one change in flight",
        Weakening::Rule(Rule::OneChangeAtATime),
        "timeouts <= 1 · changes <= 2",
    ),
    (
        "snapshots match the state machine",
        Weakening::Rule(Rule::ChunksInOrder),
        "2 servers · 1 initial voters · timeouts <= 1 · commands <= 1 · retries <= 1 · changes <= 1 · compactions <= 1",
    ),
];

fn bounds(causes: &str) -> Bounds {
    let causes = if causes.is_empty() {
        String::new()
    } else {
        format!(" · {causes}")
    };
    format!("3 servers{causes}").parse().expect("bounds")
}

#[test]
fn every_property_has_a_negative_control() {
    let controlled: Vec<_> = NEGATIVE_CONTROLS.iter().map(|(name, ..)| *name).collect();
    let all = PROPERTIES.iter().chain(MEMBERSHIP).chain(COMPACTION);
    let all: Vec<_> = all.map(|property| property.name).collect();
    assert_eq!(controlled, all);
}

#[test]
fn every_property_is_violated_by_its_weakening() {
    let mut holds = Vec::new();
    for (name, weakening, causes) in NEGATIVE_CONTROLS {
        let setup = Setup::new(bounds(causes)).weakened(*weakening, property(name));
        // Some weakenings take effect only through a message that a correct core would ignore.
        let with_dead_messages = Setup {
            remove_dead: false,
            ..setup.clone()
        };
        match violation(setup).or_else(|| violation(with_dead_messages)) {
            Some((states, why)) => println!("{states:>7}  {name}: {why}"),
            None => holds.push((name, weakening)),
        }
    }
    assert!(holds.is_empty(), "not violated: {holds:?}");
}

/// No trace of the gallery violates this liveness property.
#[test]
fn a_removed_server_that_is_not_told_makes_leadership_unstable() {
    let setup = Setup::new(bounds("timeouts <= 1 · changes <= 1"));
    let weakening = Weakening::Rule(Rule::RemovedServerIsTold);
    assert!(violation(setup.weakened(weakening, property("leadership is stable"))).is_some());
}

/// No rule weakens the timers. But a hasty server has another election timeout than the one that the limits assume.
#[test]
fn a_timer_outside_its_limits_is_reported() {
    let Check::Liveness(timed) = property("timers fire in time").check else {
        panic!("it has a schedule")
    };
    let model = RaftModel::new(Setup::new(bounds("")));
    let initial = model.initial();
    assert_eq!(timed.holds(&initial.servers()), Ok(()));

    // With n1 as the hasty server, its timer is early. Without any server of that name, all timers are late.
    for hasty in [1, 9] {
        let phase = Phase {
            hasty: Some(ServerId(hasty)),
            ..timed.phases[0]
        };
        let schedule = Schedule {
            phases: vec![phase].leak(),
            ..*timed
        };
        let why = schedule.holds(&initial.servers()).unwrap_err();
        assert!(why.contains("must run for 1000 to 2000 ms"), "{why}");
    }
}

/// No trace of the gallery violates this one. The mistake that it is meant for, in the timers, has no rule.
#[test]
fn a_leader_that_repeats_nothing_seems_to_back_off_for_ever() {
    let setup = Setup::new(bounds("timeouts <= 1"));
    let weakening = Weakening::Rule(Rule::RetryAsksForReply);
    assert!(violation(setup.weakened(weakening, property("a backoff ends"))).is_some());
}

#[test]
fn a_leader_that_never_compacts_is_reported() {
    let compacts = property("a silent follower does not block compaction");
    let holds_within = |causes| {
        let model = RaftModel::new(Setup::new(bounds(causes)));
        compacts.holds(&model.initial().servers())
    };
    assert_eq!(holds_within("automatic compaction"), Ok(()));
    assert!(holds_within("").is_err());
}

/// A thread remembers how schedules end, across searches.
#[test]
fn a_correct_core_does_not_vouch_for_a_weakened_one() {
    let setup = Setup::new(bounds("timeouts <= 1 · crashes <= 1"));
    let hasty = property("a hasty server does not block elections");

    let correct = Setup {
        focus: vec![hasty],
        ..setup.clone()
    };
    assert_eq!(violation(correct), None);

    let weakened = setup.weakened(Weakening::Rule(Rule::RefusalKeepsTimer), hasty);
    assert!(violation(weakened).is_some());
}

/// No trace of the gallery violates this one either.
#[test]
fn a_server_that_does_not_answer_an_old_leader_never_catches_up() {
    let setup = Setup::new(bounds("timeouts <= 1 · disregard-votes"));
    let weakening = Weakening::Rule(Rule::StaleRequestAnswered);
    assert!(
        violation(setup.weakened(weakening, property("a server that was cut off catches up")))
            .is_some()
    );
}

fn every_property_holds_without_the_weakening(share: Share) {
    for (name, _, causes) in share.of(NEGATIVE_CONTROLS) {
        let setup = Setup {
            focus: vec![property(name)],
            ..Setup::new(bounds(causes))
        };
        assert_eq!(violation(setup), None, "{name}");
    }
}
long_test!(
    #[ignore = "slow"]
    every_property_holds_without_the_weakening
);

fn weakened_actor(weakening: Weakening) -> ServerActor {
    let setup = Setup {
        weakening: Some(weakening),
        ..Setup::new(Bounds::default())
    };
    ServerActor::new(ServerId(1), &setup)
}

/// Returns entries of these terms.
fn entries(terms: &[u64]) -> Vec<Entry> {
    let entry = |(index, term): (u64, &u64)| Entry {
        id: LogId::new(Term(*term), Index(index)),
        payload: Payload::Noop,
    };
    (1..).zip(terms).map(entry).collect()
}

fn actor(id: u64) -> ServerActor {
    ServerActor::new(ServerId(id), &Setup::new(Bounds::default()))
}

/// Returns server `id` of three, restarted in `term` with a log of these terms.
fn server(id: u64, term: u64, terms: &[u64]) -> Server {
    let mut log = Log::default();
    log.replace_after(Index(0), &entries(terms));
    let disk = Durable {
        term: Term(term),
        log,
        ..Durable::default()
    };
    let config = Bounds::default().config(ServerId(id), None);
    let (raft, _) = Raft::recover(config, disk.clone());
    Server::new(Driver::resume(raft), disk)
}

/// Returns the server after it received `body` from `from`, in its own term.
fn after(server: &Server, from: u64, body: Body) -> Server {
    let message = Message {
        term: server.raft().term(),
        body,
    };
    let event = Event::Deliver {
        from: ServerId(from),
        message,
    };
    actor(server.raft().id().0).react(server, &event).0
}

/// Returns the server after it was elected in the next term, with the vote of `voter`.
fn elected(server: &Server, voter: u64) -> Server {
    let timeout = Event::Tick(Tick::Election);
    let (candidate, _) = actor(server.raft().id().0).react(server, &timeout);
    after(&candidate, voter, Body::VoteReply { granted: true })
}

/// Returns the server as if its state machine had applied entries of these terms while the server was in
/// `committed_in`.
fn applied(mut server: Server, terms: &[u64], committed_in: u64) -> Server {
    server.ghosts_mut().applied = entries(terms);
    server.ghosts_mut().committed_in = vec![Term(committed_in); terms.len()];
    server
}

/// Checks that a property accepts the valid servers and rejects the invalid ones.
fn accepts_and_rejects(name: &str, good: &[Server], bad: &[Server]) {
    let check = |servers: &[Server]| property(name).holds(&servers.iter().collect::<Vec<_>>());
    assert_eq!(check(good), Ok(()), "{name}: {good:?}");
    let why = check(bad).expect_err(name);
    assert!(why.contains("n1"), "{name} does not name the server: {why}");
}

#[test]
fn two_leaders_must_have_different_terms() {
    let n1 = elected(&server(1, 0, &[]), 3);
    let later = elected(&server(2, 1, &[]), 3);
    let same = elected(&server(2, 0, &[]), 3);
    accepts_and_rejects("Election Safety", &[n1.clone(), later], &[n1, same]);
}

#[test]
fn logs_may_differ_only_after_their_last_shared_entry() {
    let n1 = server(1, 2, &[1, 2]);
    accepts_and_rejects(
        "Log Matching",
        &[n1.clone(), server(2, 3, &[1, 1, 3])],
        &[n1, server(2, 2, &[2, 2])],
    );
}

#[test]
fn a_leader_must_have_entries_committed_in_earlier_terms() {
    let n2 = applied(server(2, 1, &[1, 1]), &[1, 1], 1);
    let complete = elected(&server(1, 1, &[1, 1]), 3);
    let short = elected(&server(1, 1, &[1]), 3);
    accepts_and_rejects("Leader Completeness", &[complete, n2.clone()], &[short, n2]);
}

#[test]
fn a_leader_must_have_the_entries_that_it_committed_before_a_crash() {
    let remembers = |log: &[u64]| applied(elected(&server(1, 1, log), 3), &[1, 1], 1);
    let complete = remembers(&[1, 1]);
    let short = remembers(&[1]);
    let idle = server(2, 0, &[]);
    accepts_and_rejects(
        "Leader Completeness",
        &[complete.clone(), idle.clone()],
        &[short.clone(), idle],
    );
    accepts_and_rejects("Leader Completeness", &[complete], &[short]);
}

/// The term in which a server learned of the commit counts, not its current term.
#[test]
fn the_term_of_the_commit_counts() {
    let n1 = elected(&server(1, 1, &[1]), 3);
    let committed_in = |term| applied(server(2, 3, &[1, 1]), &[1, 1], term);
    accepts_and_rejects(
        "Leader Completeness",
        &[n1.clone(), committed_in(2)],
        &[n1, committed_in(1)],
    );
}

/// Entries that are committed but not applied count with the server's current term.
#[test]
fn committed_entries_count_before_they_are_applied() {
    let heartbeat = |prev| Body::append_entries(prev, Vec::new(), Index(1));
    let after_heartbeat = |term| {
        let mut n2 = after(
            &server(2, term, &[1]),
            3,
            heartbeat(LogId::new(Term(1), Index(1))),
        );
        assert_eq!(n2.raft().commit(), Index(1));
        *n2.ghosts_mut() = raftlab_actors::Ghosts::default();
        n2
    };

    let n1 = elected(&server(1, 1, &[]), 3);
    accepts_and_rejects(
        "Leader Completeness",
        &[n1.clone(), after_heartbeat(2)],
        &[n1, after_heartbeat(1)],
    );
}

/// A server that learned of a commit in term 1 and has not applied the entry yet still knows that term in term 3.
#[test]
fn the_term_of_the_commit_counts_before_the_entry_is_applied() {
    let commit = Body::append_entries(LogId::new(Term(1), Index(1)), Vec::new(), Index(1));
    let knows = after(&server(2, 1, &[1]), 3, commit);

    let event = Event::Deliver {
        from: ServerId(3),
        message: Message {
            term: Term(3),
            body: Body::NewerTerm,
        },
    };
    let (mut n2, _) = actor(2).react(&knows, &event);
    n2.ghosts_mut().applied.clear();
    assert_eq!((n2.raft().commit(), n2.raft().term()), (Index(1), Term(3)));

    accepts_and_rejects(
        "Leader Completeness",
        &[elected(&server(1, 1, &[1]), 3), n2.clone()],
        &[elected(&server(1, 1, &[]), 3), n2],
    );
}

/// A leader of an *earlier* term may lack the entry: it has been replaced and does not know it yet.
#[test]
fn a_replaced_leader_may_lack_later_commits() {
    let old = elected(&server(1, 1, &[1]), 3);
    let newer = applied(server(2, 3, &[1, 3]), &[1, 3], 3);
    assert_eq!(
        property("Leader Completeness").holds(&[&old, &newer]),
        Ok(())
    );
}

#[test]
fn state_machines_agree_index_by_index() {
    let n1 = applied(server(1, 2, &[1, 2]), &[1, 2], 2);
    let behind = applied(server(2, 2, &[1]), &[1], 2);
    let other = applied(server(2, 2, &[1, 1]), &[1, 1], 2);
    accepts_and_rejects(
        "State Machine Safety",
        &[n1.clone(), behind.clone()],
        &[n1.clone(), other],
    );

    let mut twice = n1.clone();
    twice.ghosts_mut().misapplied = Some(raftlab_actors::Misapplied::OutOfOrder {
        index: Index(1),
        next: Index(2),
    });
    accepts_and_rejects(
        "State Machine Safety",
        &[n1, behind.clone()],
        &[twice, behind],
    );
}

#[test]
fn a_committed_entry_is_on_two_of_three_disks() {
    let n1 = applied(server(1, 1, &[1]), &[1], 1);
    let has = server(2, 1, &[1]);
    let has_not = server(2, 1, &[]);
    accepts_and_rejects(
        "committed on a quorum",
        &[n1.clone(), has, server(3, 0, &[])],
        &[n1, has_not, server(3, 0, &[])],
    );
}

#[test]
fn an_acknowledged_entry_is_on_the_followers_disk() {
    let acknowledgement = Body::append_reply(AppendResult::Accepted { matched: Index(1) });
    let n1 = after(&elected(&server(1, 0, &[]), 3), 2, acknowledgement);
    accepts_and_rejects(
        "matchIndex is correct",
        &[n1.clone(), server(2, 1, &[1])],
        &[n1.clone(), server(2, 1, &[])],
    );

    // In a later term, the follower may have replaced the entry.
    assert_eq!(
        property("matchIndex is correct").holds(&[&n1, &server(2, 2, &[])]),
        Ok(())
    );
}

/// Step properties are checked when the step is taken. Each finds only its own violation in the server.
#[test]
fn a_stored_violation_belongs_to_one_property() {
    let complete = server(1, 1, &[1]);
    for step_property in PROPERTIES.iter().filter(|property| property.is_of_a_step()) {
        let broken = Some(StepViolation {
            obligation: None,
            property: step_property.name,
            why: "n1 did it".into(),
        });
        let broken = Server {
            violation: broken,
            ..complete.clone()
        };
        accepts_and_rejects(
            step_property.name,
            std::slice::from_ref(&complete),
            std::slice::from_ref(&broken),
        );

        for other in PROPERTIES
            .iter()
            .filter(|other| other.name != step_property.name)
        {
            assert_eq!(
                other.holds(&[&broken]),
                Ok(()),
                "{} for {}",
                other.name,
                step_property.name
            );
        }
    }
}

#[test]
fn a_panic_of_the_core_is_reported_with_its_message() {
    let weakening = Weakening::Rule(Rule::OnlyLeaderAppends);
    let actor = weakened_actor(weakening);
    let (after, output) = actor.react(&actor.start(), &Event::Tick(Tick::Propose));
    let why = property(NO_PANIC).holds(&[&after]).unwrap_err();
    let message = &why;
    assert!(
        message.contains("log.rs:") && message.contains("does not continue"),
        "{message}"
    );
    assert_eq!(
        output,
        raftlab_actors::StepOutput::default(),
        "a step that panics has no output"
    );
    assert_eq!(property(NO_PANIC).holds(&[&actor.start()]), Ok(()));
}

#[test]
fn a_debug_assertion_of_the_core_is_checked() {
    let mut leader = elected(&server(1, 0, &[]), 2);
    leader.driver.raft_mut().forget_after(Index(0));
    let leader = after(&leader, 2, Body::NewerTerm);
    let why = property(NO_PANIC).holds(&[&leader]).unwrap_err();
    assert!(why.contains("the end of the log"), "{why}");
}

#[test]
#[ignore = "the next test runs it, and reads its output"]
fn the_core_panics_with_and_without_the_model() {
    let actor = weakened_actor(Weakening::Rule(Rule::OnlyLeaderAppends));
    actor.react(&actor.start(), &Event::Tick(Tick::Propose));
    drop(actor.start().raft().clone().step(
        raftlab_core::Time(0),
        raftlab_core::Input::Propose(raftlab_core::Command::new(b"x")),
    ));
}

#[test]
fn only_a_panic_that_is_reported_otherwise_is_not_printed() {
    let mut test = std::process::Command::new(std::env::args_os().next().expect("this program"));
    let output = test
        .args(["--ignored", "--nocapture", "with_and_without_the_model"])
        .output()
        .expect("it runs");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(printed.matches("panicked at").count(), 1, "{printed}");
}

/// Another step would clear the violation.
#[test]
fn a_server_takes_no_step_after_a_violation() {
    let broken = Some(StepViolation {
        obligation: None,
        property: NO_PANIC,
        why: "n1 did it".into(),
    });
    let n1 = Server {
        violation: broken,
        ..server(1, 1, &[1])
    };
    let message = Message {
        term: Term(1),
        body: Body::NewerTerm,
    };

    for event in [
        Event::Deliver {
            from: ServerId(2),
            message,
        },
        Event::Tick(Tick::Election),
    ] {
        assert_eq!(
            actor(1).react(&n1, &event),
            (n1.clone(), raftlab_actors::StepOutput::default()),
            "{event:?}"
        );
    }
}
