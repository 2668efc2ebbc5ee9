//! What happens while virtual time passes: clients receive responses, servers are sampled, and events are recorded.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use raftlab_core::{NodeId, Time};
use raftlab_judge::journals::{Journals, Recorder};
use raftlab_node::event::EventKind;
use raftlab_node::metrics::{self, Metrics};
use raftlab_node::operation::Outcome;
use raftlab_node::peers::server_name;
use raftlab_observe::{EventLine, Sample};
use raftlab_sim::{ClientId, ClientResponse, FinishedRequest, Simulation, Violation};

use super::Limits;
use super::clients::Crew;
use super::spec::Settings;
use super::workers::{outcome, reason};
use crate::backend::Request;
use crate::record::{Fact, Samples, ServerFailure};
use crate::recording::{Recording, SAMPLES_EVERY_US};

/// A simulation and its clients.
#[derive(Debug)]
pub struct Inner {
    pub simulation: Simulation,
    /// Clients of the current load.
    pub crew: Option<Crew>,
    /// Requests that a scenario sent one by one, with their numbers.
    pub requests: BTreeMap<ClientId, (u64, Request)>,
    /// Client that changes the membership.
    pub operator: ClientId,
    /// Time of the next samples.
    pub sample_at: u64,
    /// Metrics that were last read of each server. They remain when the server ends.
    pub last_metrics: BTreeMap<NodeId, Metrics>,
    /// Number of times that the simulation was stopped to look at it. That takes time even if it has no events.
    pub stops: u64,
    /// Limits. Each stop counts as a step.
    pub limits: Limits,
    /// Inputs of all cores of the present cluster.
    pub recorder: Recorder,
    /// Journals of the clusters before it.
    pub earlier_journals: Vec<Journals>,
    /// Settings at the start.
    pub settings: Settings,
}

impl Inner {
    /// Returns whether the simulation has reached its limit.
    pub fn is_exhausted(&self) -> bool {
        let (Limits { steps_max, cancel }, size) = (&self.limits, self.recorder.size());
        size.max(self.stops + self.simulation.work()) >= *steps_max
            || size > self.settings.inputs_max
            || cancel.load(Ordering::Relaxed)
    }

    /// Ends the current load at once, if there is one.
    pub fn end_load(&mut self, run: &Recording) {
        if let Some(crew) = self.crew.take() {
            crew.end(self.simulation.now().0, run);
        }
    }

    /// Lets time pass until `until`, or until the awaited client has a response, which is returned.
    pub fn advance(
        &mut self,
        run: &Recording,
        until: u64,
        awaited: Option<ClientId>,
    ) -> Option<ClientResponse> {
        loop {
            self.stops += 1;
            if self.is_exhausted() {
                return awaited.map(|_| {
                    ClientResponse::Unknown("the simulation has reached its limit".into())
                });
            }
            let crew = self.crew.as_ref().map_or(u64::MAX, Crew::next_at);
            let stop = until
                .min(self.sample_at)
                .min(crew)
                .max(self.simulation.now().0);
            if let Some(finished) = self.simulation.run(Time(stop)) {
                self.record_events(run);
                if Some(finished.client) == awaited {
                    return Some(finished.response);
                }
                if let Some((number, request)) = self.requests.remove(&finished.client) {
                    end_request(run, number, &request, &finished);
                } else if let Some(crew) = &mut self.crew {
                    crew.receive(&mut self.simulation, run, &finished);
                }
                continue;
            }
            self.record_events(run);
            let now = self.simulation.now().0;
            if now >= self.sample_at {
                self.sample_at = now + SAMPLES_EVERY_US;
                self.sample(run);
            }
            if let Some(crew) = &mut self.crew {
                crew.tick(&mut self.simulation, run);
            }
            if let Some(crew) = self.crew.take_if(|crew| crew.is_over()) {
                crew.end(now, run);
            }
            if now >= until {
                return None;
            }
        }
    }

    fn sample(&mut self, run: &Recording) {
        let samples = run.setup.samples;
        let now = self.simulation.now();
        let is_new_second = now.0 % 1_000_000 < SAMPLES_EVERY_US;
        if samples == Samples::None || (samples == Samples::Status && !is_new_second) {
            return;
        }

        for name in run.servers() {
            let server = self.simulation.server(name);
            let sample = match server.and_then(|server| server.metrics(now)) {
                None => Sample::silent(run.now(), name.to_string()),
                Some(metrics) if samples == Samples::All => {
                    let sample = Sample::of_metrics(run.now(), &metrics);
                    self.last_metrics.insert(name, metrics);
                    sample
                }
                Some(metrics) => Sample::of(run.now(), metrics.document(), ""),
            };
            run.add(Fact::Sample(Box::new(sample)));
        }
    }

    /// Records the current metrics of a server.
    pub fn read_metrics(&mut self, run: &Recording, name: NodeId) {
        let Some(server) = self.simulation.server(name) else {
            return;
        };
        run.fault_counts().update(name, 1, &server.fired.counts());
        if let Some(metrics) = server.metrics(self.simulation.now()) {
            self.last_metrics.insert(name, metrics);
        }
    }

    /// Records the last metrics of each server as text, which is saved with the run.
    pub fn record_pages(&mut self, run: &Recording) {
        for (name, metrics) in std::mem::take(&mut self.last_metrics) {
            if let Ok(page) = metrics::page(metrics) {
                run.pages().insert(name.to_string(), page);
            }
        }
    }

    /// Records the first violation of each kind that the simulator has seen.
    pub fn record_violations(&mut self, run: &Recording) {
        for violation in self.simulation.take_violations() {
            run.add_first(match violation {
                Violation::Reply(message) => Fact::ImpossibleReply(message),
                Violation::Snapshot(message) => Fact::DamagedSnapshot(message),
            });
        }
    }

    fn record_events(&mut self, run: &Recording) {
        self.record_violations(run);
        for event in self.simulation.take_events() {
            if let (EventKind::Ended { .. }, Ok(server)) = (&event.kind, server_name(&event.server))
            {
                let incarnation = self
                    .simulation
                    .server(server)
                    .map(|server| server.incarnations);
                let text = format!("{server} ended by itself: {event}");
                run.add_failure(run.now(), server, ServerFailure::Ended, text, incarnation);
            }
            run.add(Fact::Event(EventLine {
                at_us: event.unix_us,
                event,
            }));
        }
    }
}

fn end_request(run: &Recording, number: u64, request: &Request, finished: &FinishedRequest) {
    let outcome = match (request, &finished.response) {
        (Request::Operation { action, .. }, response) => outcome(action, response),
        (_, ClientResponse::NotDone(_)) => Outcome::Failed,
        (_, ClientResponse::Unknown(_)) => Outcome::Unknown,
        (Request::Change(_) | Request::Backup, _) => Outcome::Done,
    };
    run.end_request(number, finished.at.0, (outcome, reason(&finished.response)));
}
