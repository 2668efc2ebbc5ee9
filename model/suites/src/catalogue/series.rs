//! Narrow and long executions: a world for each kind of event, in which it happens again and again.
//!
//! The [mixes](super::mixes) are wide and short, and so miss a bug that waits for the fourth change of membership. These
//! worlds are generated from the same [table of features](raftlab_actors::features), and also start from a stable leader.
//! From each state, the cluster must serve once all faults stop.

use raftlab_actors::Bounds;
use raftlab_actors::features::{MixEvent, mix_events};

use super::liveness::SERVES;
use super::{Scope, Suite};

/// Name of the suite.
pub const NAME: &str = "series";

/// Returns the suite with all its worlds.
pub(super) fn suite() -> Suite {
    let of_event = |event: &'static MixEvent| {
        let series = event.series.iter();
        series.map(|(setting, times)| world(event, setting, *times))
    };
    let scopes = mix_events().flat_map(of_event).collect::<Vec<_>>().leak();

    Suite {
        name: NAME,
        explores: "one kind of event happens up to eight times, on one or two servers",
        why: "a bug shows only after several changes, crashes or reads",
        quick: scopes,
        deep: scopes,
    }
}

/// Returns the world with this `setting`, in which an `event` happens so many `times`.
fn world(event: &MixEvent, setting: &str, times: u32) -> Scope {
    let stable = Bounds {
        has_stable_leader: true,
        max_timeouts: Some(0),
        ..Bounds::default()
    };
    let mut bounds = stable
        .changed_by(setting)
        .expect("the table has valid bounds");
    for _ in 0..times {
        (event.add)(&mut bounds);
    }
    super::live_world(bounds.to_string().leak(), event.witnesses, &[SERVES])
}
