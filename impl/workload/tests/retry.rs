//! Retries of a client.

use raftlab_core::Time;
use raftlab_workload::retry::{FailedAttempt, NextServer, Retry, RetryDecision};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

const DEADLINE: Time = Time(1_000_000);

fn failed(next: NextServer) -> FailedAttempt {
    FailedAttempt {
        may_be_done: false,
        is_final: false,
        next,
    }
}

fn retry_with_rng() -> (Retry, ChaCha8Rng) {
    let mut retry = Retry::default();
    retry.begin(DEADLINE);
    (retry, ChaCha8Rng::seed_from_u64(1))
}

#[test]
fn all_servers_are_tried_before_each_backoff_and_backoffs_double() {
    let (mut retry, mut rng) = retry_with_rng();
    for backoff in [10_000, 20_000, 40_000, 80_000, 160_000, 200_000, 200_000] {
        for next in [1, 2] {
            assert_eq!(
                retry.fail(failed(NextServer::Following), 3, Time(0), &mut rng),
                RetryDecision::Send
            );
            assert_eq!(retry.server(), next);
        }
        let RetryDecision::Backoff(Time(until)) =
            retry.fail(failed(NextServer::Following), 3, Time(0), &mut rng)
        else {
            panic!("no backoff after a whole round")
        };
        assert!(
            (backoff / 2..backoff).contains(&until),
            "{until} of {backoff}"
        );
        assert_eq!(
            (retry.server(), retry.resume(Time(until))),
            (0, RetryDecision::Send)
        );
    }
}

#[test]
fn the_named_leader_is_next_and_an_overloaded_server_gets_a_pause() {
    let (mut retry, mut rng) = retry_with_rng();
    assert_eq!(
        retry.fail(failed(NextServer::Leader(2)), 3, Time(0), &mut rng),
        RetryDecision::Send
    );
    let decision = retry.fail(failed(NextServer::Overloaded), 3, Time(0), &mut rng);
    assert!(
        matches!(decision, RetryDecision::Backoff(_)),
        "{decision:?}"
    );
    assert_eq!(retry.server(), 2);
    retry.begin(DEADLINE);
    assert_eq!(retry.server(), 2, "the next request starts there");
}

#[test]
fn a_request_fails_as_unknown_if_any_attempt_may_have_taken_effect() {
    let (mut retry, mut rng) = retry_with_rng();
    assert_eq!(
        retry.fail(failed(NextServer::Same), 3, DEADLINE, &mut rng),
        RetryDecision::NotDone
    );
    let lost = FailedAttempt {
        may_be_done: true,
        ..failed(NextServer::Same)
    };
    assert_eq!(retry.fail(lost, 3, Time(0), &mut rng), RetryDecision::Send);
    assert_eq!(retry.resume(DEADLINE), RetryDecision::Unknown);
    let refused = FailedAttempt {
        is_final: true,
        ..failed(NextServer::Same)
    };
    assert_eq!(
        retry.fail(refused, 3, Time(0), &mut rng),
        RetryDecision::Unknown
    );
    retry.begin(DEADLINE);
    assert_eq!(
        retry.fail(refused, 3, Time(0), &mut rng),
        RetryDecision::NotDone
    );
}
