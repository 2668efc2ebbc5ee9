//! Timeouts of a server.

use raftlab_core::{Span, Time, Timer};
use raftlab_node::timers::{Timers, Timing, TimingError};

use crate::wording::wording;

const MS: u64 = 1000;

fn timing() -> Timing {
    Timing::new(Span(10 * MS), Span(100 * MS)).unwrap()
}

#[test]
fn election_timeouts_are_uniform_between_one_and_two() {
    let mut timers = Timers::new(timing(), 7);
    let mut draw = || {
        timers.restart(Timer::Election, Span(0), Time(0));
        timers.next(&[Timer::Election]).unwrap().0
    };
    let mut drawn: Vec<u64> = (0..1000).map(|_| draw()).collect();
    drawn.sort_unstable();
    assert!(drawn[0] >= 100 * MS && drawn[999] < 200 * MS, "{} {}", drawn[0], drawn[999]);
    assert!(drawn[100] < 120 * MS && drawn[900] > 180 * MS, "not spread out: {} {}", drawn[100], drawn[900]);
}

#[test]
fn a_timer_fires_once_and_only_in_its_role() {
    let mut timers = Timers::new(timing(), 7);
    timers.restart(Timer::Heartbeat, Span(0), Time(0));
    timers.restart(Timer::LeaderContact, Span(0), Time(0));
    let leader_timers = [Timer::Heartbeat, Timer::Retry];
    assert_eq!(timers.pop(Time(10 * MS - 1), &leader_timers), None);
    assert_eq!(timers.next(&leader_timers), Some(Time(10 * MS)));
    assert_eq!(timers.pop(Time(10 * MS), &leader_timers), Some(Timer::Heartbeat));
    assert_eq!(timers.pop(Time(10 * MS), &leader_timers), None);
    assert_eq!(timers.pop(Time(100 * MS), &leader_timers), None, "a leader does not use this timer");
    assert_eq!(timers.pop(Time(100 * MS), &[Timer::LeaderContact]), None, "the timer was stopped");
}

#[test]
fn contact_lasts_as_long_as_the_promise_and_fires_before_a_later_election() {
    let mut timers = Timers::new(timing(), 7);
    let follower_timers = [Timer::Election, Timer::LeaderContact];
    timers.restart(Timer::LeaderContact, Span(500 * MS), Time(0));
    assert_eq!(timers.next(&follower_timers), Some(Time(500 * MS)));
    timers.restart(Timer::LeaderContact, Span(50 * MS), Time(0));
    timers.restart(Timer::Election, Span(50 * MS), Time(0));
    let late = [timers.pop(Time(300 * MS), &follower_timers), timers.pop(Time(300 * MS), &follower_timers)];
    assert_eq!(late, [Some(Timer::LeaderContact), Some(Timer::Election)]);
    assert_eq!(timers.pop(Time(300 * MS), &follower_timers), None);
}

#[test]
fn an_invalid_timing_is_rejected() {
    let refused = Timing::new(Span(100 * MS), Span(100 * MS)).unwrap_err();
    wording(refused);
    assert_eq!(Timing::new(Span(0), Span(1)), Err(TimingError::Zero));
    assert!(Timing::new(Span(60), Span(100)).unwrap().is_tight());
    assert!(!timing().is_tight());
}
