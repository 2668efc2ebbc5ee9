//! A clock that faults distort.

use proptest::prelude::*;
use raftlab_core::{Span, Time};
use raftlab_replica::faults::clock::Clock;

#[test]
fn a_clock_without_faults_shows_real_time() {
    let clock = Clock::default();
    assert_eq!(clock.now(Time(1_234)), Time(1_234));
    assert_eq!(clock.until(Time(2_000), Time(500)), Some(Span(1_500)));
    assert_eq!(clock.until(Time(400), Time(500)), Some(Span(0)));
}

#[test]
fn a_new_rate_applies_from_then_on() {
    let mut clock = Clock::default();
    clock.set_rate(500_000, Time(1_000));
    assert_eq!(clock.now(Time(3_000)), Time(2_000));
    clock.set_rate(0, Time(3_000));
    assert_eq!(clock.now(Time(1_000_000)), Time(2_000));
    assert_eq!(clock.until(Time(2_001), Time(3_000)), None);
    clock.set_rate(2_000_000, Time(1_000_000));
    assert_eq!(clock.now(Time(1_000_010)), Time(2_020));
}

#[test]
fn after_a_negative_jump_the_clock_stands_still_for_that_long() {
    let mut clock = Clock::default();
    clock.jump(-300, Time(1_000));
    assert_eq!(clock.now(Time(1_300)), Time(1_000));
    assert_eq!(clock.now(Time(1_400)), Time(1_100));
    clock.jump(500, Time(1_100));
    assert_eq!(
        clock.now(Time(1_100)),
        Time(1_300),
        "200 of the negative jump remained"
    );
}

proptest! {
    #[test]
    fn the_clock_never_goes_back_and_until_is_exact(
        faults in prop::collection::vec((0u64..3_000_000, -5_000i64..5_000, 0u64..10_000), 0..8),
        ahead in 0u64..20_000,
    ) {
        let mut clock = Clock::default();
        let mut real = Time(0);
        let mut reading = Time(0);
        for (rate, jump, elapsed) in faults {
            real = real.after(Span(elapsed));
            clock.set_rate(rate, real);
            clock.jump(jump, real);
            prop_assert!(clock.now(real) >= reading);
            reading = clock.now(real);
        }
        let due = reading.after(Span(ahead));
        let Some(span) = clock.until(due, real) else {
            prop_assert_eq!(clock.rate_ppm(), 0);
            return Ok(());
        };
        prop_assert!(clock.now(real.after(span)) >= due);
        prop_assert!(span.0 == 0 || clock.now(Time(real.0 + span.0 - 1)) < due);
    }
}
