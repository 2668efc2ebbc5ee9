//! Random durations follow their distribution.

use raftlab_sim::Latency;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

fn drawn(takes: Latency) -> Vec<u64> {
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    let mut drawn: Vec<u64> = (0..10_000).map(|_| takes.draw(&mut rng).0).collect();
    drawn.sort_unstable();
    drawn
}

#[test]
fn durations_are_uniform_between_their_bounds() {
    let drawn = drawn(Latency::micros(100, 400));
    assert_eq!((drawn[0], drawn[9_999]), (100, 400));
    assert!((240..260).contains(&drawn[5_000]), "{}", drawn[5_000]);
    assert_eq!(drawn_of_one_value(), vec![7; 10]);
}

fn drawn_of_one_value() -> Vec<u64> {
    drawn(Latency::micros(7, 7)).into_iter().take(10).collect()
}

#[test]
fn one_in_n_durations_is_an_outlier() {
    let drawn = drawn(Latency::micros(100, 100).slow_one_in(50));
    let slow = drawn.iter().filter(|took| **took > 100).count();
    assert!((130..280).contains(&slow), "{slow}");
    assert!(
        drawn[9_999] <= 1000 && drawn[9_999] >= 800,
        "{}",
        drawn[9_999]
    );
}
