//! Timelines of a run: what monitoring saw, and when processes were stopped and started.

use raftlab_observe::Span;
use raftlab_observe::roles::{Observation, Timeline};

use super::fault_windows::FaultKind;
use super::read::Run;

/// Returns the timelines of all servers of a run.
pub fn timelines(run: &Run) -> Vec<Timeline> {
    let span = Span { from_us: run.start_us, until_us: run.end_us };
    let timeline = |server: String| {
        let faults = run.faults.iter().filter(|fault| fault.server.as_ref() == Some(&server));
        let changes = faults.filter_map(|fault| match FaultKind::of(fault) {
            Some(FaultKind::Down) => Some(Observation::Ended(fault.at_us())),
            _ => (fault.verb == "start").then_some(Observation::Started(fault.at_us())),
        });
        let events = run.events.iter().filter(|own| own.event.server == server).map(Observation::Event);
        let samples = run.samples.iter().filter(|own| own.server == server).map(Observation::Sample);
        Timeline::new(&server, span, changes.chain(events).chain(samples).collect())
    };
    run.servers().into_iter().map(timeline).collect()
}
