//! The checks of one server notice when a guard of the core is missing.

use raftlab_common::Verdict;
use raftlab_core::{
    AppendResult, Body, Chunk, Config, Durable, Features, Index, Input, LogId, Membership, Message,
    Raft, Rule, ServerId, Term, Time, Timer, Voters,
};
use raftlab_one_server::{Ending, ServerCheck, ServerResult};
use raftlab_proof::OBLIGATIONS;
use raftlab_suites::catalogue::Tier;

fn run(check: ServerCheck, without: Option<Rule>) -> ServerResult {
    check.run(without, &raftlab_actors::Allowed::default(), &|_| false)
}

/// Returns the first violation that the checks of the quick tier find without a guard.
fn first_violation(guard: Rule) -> ServerResult {
    let checks = ServerCheck::all(Tier::Quick).into_iter();
    let mut results = checks.map(|check| run(check, Some(guard)));
    let violation = results.find(|result| result.verdict() == Verdict::Violated);
    violation.unwrap_or_else(|| panic!("nothing breaks without {}", guard.name()))
}

#[test]
fn the_session_table_matches_its_reference_model() {
    let result = run(ServerCheck::Sessions, None);
    assert_eq!(result.verdict(), Verdict::Verified);
}

#[test]
#[ignore = "slow"]
fn every_guard_that_an_obligation_names_is_missed() {
    for guard in OBLIGATIONS.iter().flat_map(|obligation| obligation.guards) {
        first_violation(Rule::named(guard).expect(guard));
    }
}

/// In a cluster, this bug takes four features at once.
#[test]
#[ignore = "slow"]
fn a_server_that_campaigns_after_its_demotion_is_noticed() {
    let violation = first_violation(Rule::PreCandidateStillVotes);
    assert!(matches!(violation.ending, Ending::Steps(_)));
}

/// A leader that is no voter must step down, even if only its snapshot has the configuration that says so.
///
/// To get such a leader, the test disables the rule that stops a server from campaigning if it is demoted during its
/// pre-vote.
#[test]
fn a_leader_that_its_snapshot_demotes_steps_down() {
    let [n1, n2] = [1, 2].map(ServerId);
    let features = Features {
        pre_vote: true,
        ..Features::default()
    };
    let config = Config::new(n1, Voters::new([n1, n2])).unwrap();
    let config = config.with(features).without(Rule::PreCandidateStillVotes);
    let (mut raft, _) = Raft::recover(config, Durable::default());

    let from_n2 = |term, body| Input::Receive {
        from: n2,
        message: Message {
            term: Term(term),
            body,
        },
    };
    let demotion = Chunk {
        last: LogId::new(Term(1), Index(1)),
        membership: Membership::of(Voters::new([n2])).with_learners([n1]).into(),
        offset: 0,
        length: 1,
        data: [0].into(),
    };
    let pre_vote = Body::PreVoteReply {
        asked: Term(1),
        granted: true,
    };

    // n1 receives a snapshot in which it is only a learner, but starts a pre-vote before its disk has stored it.
    let snapshot = Body::InstallSnapshot(demotion.clone());
    step(&mut raft, from_n2(1, snapshot));
    step(&mut raft, Input::Timeout(Timer::Election));

    // The snapshot takes effect, and n1 still wins the election.
    step(&mut raft, demotion.completed([0].into()));
    step(&mut raft, from_n2(1, pre_vote));
    step(&mut raft, from_n2(2, Body::VoteReply { granted: true }));
    assert!(raft.is_leader(), "{raft}");

    // n2, the only voter, acknowledges the new leader's no-op. That commits it, and n1 must now step down.
    let acknowledgement = Body::append_reply(AppendResult::Accepted { matched: Index(2) });
    step(&mut raft, from_n2(2, acknowledgement));
    assert!(!raft.is_leader(), "{raft}");
}

/// Steps a server, and confirms its writes at once.
fn step(raft: &mut Raft, input: Input) {
    let effects = raft.step(Time(0), input);
    let outbox = effects.persist(|_| Ok::<(), ()>(())).unwrap();
    if let Some(persisted) = outbox.persisted {
        step(raft, Input::Persisted(persisted));
    }
}

#[test]
#[ignore = "slow"]
fn long_bursts_notice_a_missing_guard() {
    let with_bursts = |check: &ServerCheck| check.to_string().contains("bursts");
    let check = ServerCheck::all(Tier::Quick)
        .into_iter()
        .find(with_bursts)
        .unwrap();
    let result = run(check, Some(Rule::MajorityCommits));
    assert!(
        has_broken(&result, "majority-commits"),
        "{:?}",
        result.broken()
    );
}

fn has_broken(result: &ServerResult, name: &str) -> bool {
    result.broken().iter().any(|broken| broken.name == name)
}

/// The sampler starts with every feature on, and meets this bug after many steps that have nothing to do with it.
#[test]
fn a_violation_keeps_only_the_steps_and_features_that_it_needs() {
    let Ending::Steps(violation) = first_violation(Rule::OneVotePerTerm).ending else {
        panic!("the violation has no steps");
    };
    assert_eq!(violation.stream().events.len(), 2);
    assert!(
        !violation.setting().contains("with"),
        "{}",
        violation.setting()
    );
}

/// Safety does not need these guards, so no obligation speaks of them.
#[test]
#[ignore = "slow"]
fn the_sample_notices_an_omitted_action() {
    let guards = [
        (Rule::CompactionWaitsForTransfer, "snapshots-when-due"),
        (Rule::TimeoutNowRepeated, "servers do their part"),
    ];
    for (guard, expected) in guards {
        let result = first_violation(guard);
        assert!(has_broken(&result, expected), "{:?}", result.broken());
    }
}
