//! What happens while virtual time passes: clients receive responses, servers are sampled, and events are recorded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use raftlab_api::event::EventKind;
use raftlab_api::peers::server_name;
use raftlab_core::{ServerId, Time};
use raftlab_replica::telemetry::metrics::{self, Metrics};
use raftlab_scenario::Proposal;
use raftlab_sim::{ClientId, ClientResponse, FinishedRequest, Simulation, Violation};
use raftlab_workload::operation::Outcome;

use super::clients::RunningLoad;
use super::journals::Inputs;
use super::workers::{outcome, reason};
use crate::backend::Request;
use crate::monitoring::{EventLine, SAMPLES_EVERY_US, Sample};
use crate::record::{Fact, Samples, ServerFailure};
use crate::recording::Recording;
use crate::spec::Settings;

/// Limits of a simulation whose scenario may be hostile.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum [work](Simulation::work) of the simulator, and maximum size of the journals.
    pub steps_max: u64,
    /// Flag that stops the simulation when another thread sets it.
    pub cancel: Arc<AtomicBool>,
}

/// A simulation and its clients.
#[derive(Debug)]
pub struct Inner {
    pub simulation: Simulation,
    /// Clients of the current load.
    pub load: Option<RunningLoad>,
    /// Requests that a scenario sent one by one, with their numbers.
    pub requests: BTreeMap<ClientId, (u64, Request)>,
    /// Client that changes the membership.
    pub operator: ClientId,
    /// That client's last request whose reply is not awaited.
    pub proposed: Option<Proposal>,
    /// Time of the next samples.
    pub sample_at: u64,
    /// Metrics that were last read of each server. They remain when the server ends.
    pub last_metrics: BTreeMap<ServerId, Metrics>,
    /// Number of times that the simulation was stopped to look at it. That takes time even if it has no events.
    pub stops: u64,
    /// Limits. Each stop counts as a step.
    pub limits: Limits,
    /// Inputs of all cores.
    pub inputs: Inputs,
    /// Settings at the start.
    pub settings: Settings,
}

impl Inner {
    /// Returns whether the simulation has reached its limit.
    pub fn is_exhausted(&self) -> bool {
        let journal_size = self.inputs.size();
        let steps = self.stops + self.simulation.work();
        journal_size.max(steps) >= self.limits.steps_max
            || journal_size > self.settings.inputs_max
            || self.limits.cancel.load(Ordering::Relaxed)
    }

    /// Ends the current load at once, if there is one.
    pub fn end_load(&mut self, run: &Recording) {
        if let Some(load) = self.load.take() {
            load.end(self.simulation.now().0, run);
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
                let reason = "the simulation has reached its limit";
                return awaited.map(|_| ClientResponse::Unknown(reason.into()));
            }

            // Run the simulation until a sample or a request of the load is due, or until a request ends.
            let finished = self.simulation.run(self.next_stop(until));
            self.record_events(run);
            if let Some(finished) = finished {
                if Some(finished.client) == awaited {
                    return Some(finished.response);
                }
                self.record_response(run, &finished);
                continue;
            }

            let now = self.simulation.now().0;
            self.do_what_is_due(run, now);
            if now >= until {
                return None;
            }
        }
    }

    /// Returns when the next sample or the next work of the load is due, but at most `until`.
    fn next_stop(&self, until: u64) -> Time {
        let load_due = self.load.as_ref().map_or(u64::MAX, RunningLoad::next_at);
        let earliest = until.min(self.sample_at).min(load_due);
        Time(earliest).max(self.simulation.now())
    }

    /// Records the end of a single request, or of one of the load.
    fn record_response(&mut self, run: &Recording, finished: &FinishedRequest) {
        if let Some((number, request)) = self.requests.remove(&finished.client) {
            end_request(run, number, &request, finished);
        } else if finished.client == self.operator {
            if let Some((proposal, reason)) = self.proposed.zip(reason(&finished.response)) {
                let is_certain = matches!(finished.response, ClientResponse::NotDone(_));
                run.add_refusal(proposal, reason, is_certain);
            }
        } else if let Some(load) = &mut self.load {
            load.receive(&mut self.simulation, run, finished);
        }
    }

    /// Takes samples if it is time for them, and lets the load go on or end.
    fn do_what_is_due(&mut self, run: &Recording, now: u64) {
        if now >= self.sample_at {
            self.sample_at = now + SAMPLES_EVERY_US;
            self.sample(run);
        }
        if let Some(load) = &mut self.load {
            load.tick(&mut self.simulation, run);
            if load.is_over() {
                self.end_load(run);
            }
        }
    }

    /// Records a sample of each server, if the run asks for samples. Samples of only the status are taken once a second.
    fn sample(&mut self, run: &Recording) {
        let samples = run.setup.samples;
        let now = self.simulation.now();
        // Calls are at least `SAMPLES_EVERY_US` apart, so at most one falls into the first such interval of a second.
        let is_new_second = now.0 % 1_000_000 < SAMPLES_EVERY_US;
        if samples == Samples::None || (samples == Samples::Status && !is_new_second) {
            return;
        }

        for name in run.servers() {
            let server = self.simulation.server(name);
            let sample = match server.and_then(|server| server.metrics(now)) {
                None => Sample::silent(run.now(), name.to_string()),
                Some(metrics) => {
                    let sample = Sample::of(run.now(), metrics.document(), "");
                    self.last_metrics.insert(name, metrics);
                    sample
                }
            };
            run.add(Fact::Sample(Box::new(sample)));
        }
    }

    /// Records the current metrics of a server.
    pub fn read_metrics(&mut self, run: &Recording, name: ServerId) {
        let Some(server) = self.simulation.server(name) else {
            return;
        };
        // The counters of a simulated server outlast its restarts, so they all count as those of incarnation 1.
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
                Violation::Audit(message) => Fact::FailedAudit(message),
                Violation::Reply(message) => Fact::ImpossibleReply(message),
                Violation::Status(message) => Fact::FalseStatus(message),
                Violation::Snapshot(message) => Fact::DamagedSnapshot(message),
                Violation::Recovery(message) => Fact::FailedRecovery(message),
            });
        }
    }

    /// Records what has happened at the servers since the last call.
    fn record_events(&mut self, run: &Recording) {
        self.record_violations(run);
        for event in self.simulation.take_events() {
            if let EventKind::Ended { .. } = event.kind
                && let Ok(name) = server_name(&event.server)
            {
                let server = self.simulation.server(name);
                let incarnation = server.map(|server| server.incarnations);
                let text = format!("{name} ended by itself: {event}");
                run.add_failure(run.now(), name, ServerFailure::Ended, text, incarnation);
            }
            run.add(Fact::Event(EventLine {
                at_us: event.unix_us,
                process: None,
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
        (Request::Change(_), _) => Outcome::Done,
    };
    run.end_request(number, finished.at.0, (outcome, reason(&finished.response)));
}
