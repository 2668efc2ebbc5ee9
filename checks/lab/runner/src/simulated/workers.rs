//! Connects the workers of the load generator to a simulation.

use raftlab_common::micros;
use raftlab_core::{ServerId, Span};
use raftlab_judge::history::{Action, Operation, Outcome};
use raftlab_replica::store::{Bytes, Operation as Write, Response};
use raftlab_scenario::Load;
use raftlab_sim::{
    ClientId, ClientOptions, ClientRequest, ClientResponse, FinishedRequest, Simulation,
};
use raftlab_workload::load::{Plan, Worker};

/// Timeout of a request from a client that uses only one server.
const PINNED_TIMEOUT: Span = Span(200_000);

/// Timeout of a request from a patient client: longer than most faults last.
const PATIENT_TIMEOUT: Span = Span(10_000_000);

/// Sizes in bytes that the values of some clients have with `--buggify`: more than a sector, and more than a message.
const UNUSUAL_VALUE_BYTES: [usize; 2] = [600, 1500];

/// The clients of one or more loads.
#[derive(Debug, Default)]
pub struct Workers(Vec<Connected>);

/// A worker and its client in the simulation.
#[derive(Debug)]
struct Connected {
    worker: Worker,
    client: ClientId,
    /// Timeout of its requests.
    timeout: Span,
    /// False if it writes without a session. A server that is leader for a moment has no time to open one, and a retry in
    /// a session would hide a wrong answer to the first attempt.
    has_session: bool,
}

impl Workers {
    /// Starts the clients of a load, as `plan` says. There are two special kinds of load:
    ///
    /// - With `--pin-clients`, `pinned_servers` is not empty. Each client then uses only one of these servers, so that
    ///   a deposed leader still gets requests. A client either writes or reads, because one that waits for a write at a
    ///   deposed leader would send it no reads. The last client is not pinned, in case a server that joins later
    ///   becomes leader.
    /// - Otherwise, with `--buggify`, which injects rare events, some clients have unusual options or values.
    pub fn add(
        &mut self,
        simulation: &mut Simulation,
        load: &Load,
        plan: &Plan,
        pinned_servers: &[ServerId],
    ) {
        let now = simulation.now().0;
        let mut workers: Vec<_> = if pinned_servers.is_empty() {
            plan.workers(now).collect()
        } else {
            writers_and_readers(plan, now)
        };

        let is_buggified = pinned_servers.is_empty() && simulation.physics().buggify.until.0 > 0;
        if is_buggified {
            for (worker, bytes) in workers.iter_mut().zip(UNUSUAL_VALUE_BYTES) {
                worker.set_value_bytes(bytes);
            }
        }

        // Assign the pinned servers, if there are any, in turn to all clients but the last.
        let pinned_count = plan.clients.clone().count().saturating_sub(1);
        let mut assignments = pinned_servers.iter().copied().cycle().take(pinned_count);
        for (index, worker) in workers.into_iter().enumerate() {
            let pinned_to = assignments.next();

            // With `--buggify`, one of every four clients is patient: it waits for an answer longer than most faults
            // last. The commands of another one arrive out of order, as 2, 1, 4, 3.
            let is_patient = is_buggified && index % 4 == 3;
            let swaps_commands = is_buggified && index % 4 == 2;

            // An ordinary client has a session, and retries within its request timeout. A pinned or patient client has
            // no session, and one timeout for both an attempt and the whole request.
            let single_timeout = if pinned_to.is_some() {
                Some(PINNED_TIMEOUT)
            } else {
                is_patient.then_some(PATIENT_TIMEOUT)
            };
            let options = ClientOptions {
                only: pinned_to,
                // During a backoff, a pinned client would miss the moment in which its server leads.
                never_retries: pinned_to.is_some(),
                attempt_timeout: single_timeout.or(Some(Span(micros(load.attempt_timeout())))),
                swaps_commands,
            };
            self.0.push(Connected {
                worker,
                client: simulation.client_with(options),
                timeout: single_timeout.unwrap_or(Span(micros(load.request_timeout()))),
                has_session: single_timeout.is_none(),
            });
        }
    }

    /// Returns the time of the next request, or `u64::MAX` while all clients wait for responses.
    pub fn next_at(&self) -> u64 {
        self.0
            .iter()
            .filter_map(|connected| connected.worker.due_at_us())
            .min()
            .unwrap_or(u64::MAX)
    }

    /// Returns whether no client waits for a response.
    pub(crate) fn are_idle(&self) -> bool {
        self.0
            .iter()
            .all(|connected| connected.worker.due_at_us().is_some())
    }

    /// Sends the requests that are due.
    pub fn tick(&mut self, simulation: &mut Simulation) {
        let now = simulation.now().0;
        for connected in &mut self.0 {
            if connected.worker.due_at_us().is_none_or(|due| due > now) {
                continue;
            }

            let (key, action) = connected.worker.begin(now);
            let request = match request(key, action) {
                ClientRequest::Execute(operation) if !connected.has_session => {
                    ClientRequest::ExecuteOnce(operation)
                }
                request => request,
            };
            simulation.request_with_timeout(connected.client, request, connected.timeout);
        }
    }

    /// Returns the operation that has ended, if the response is for one of these clients.
    pub fn receive(&mut self, finished: &FinishedRequest) -> Option<Operation> {
        let is_addressee = |connected: &&mut Connected| connected.client == finished.client;
        let worker = &mut self.0.iter_mut().find(is_addressee)?.worker;
        let outcome = outcome(worker.action()?, &finished.response);
        worker.end(finished.at.0, outcome, reason(&finished.response))
    }

    /// Ends the clients. Returns their requests in progress, reads as failed and others with an unknown outcome.
    pub fn end(self, now_us: u64) -> Vec<Operation> {
        self.0
            .into_iter()
            .filter_map(|mut connected| connected.worker.end(now_us, Outcome::Unknown, None))
            .collect()
    }
}

/// Returns workers that only write, and then workers that only read, in the ratio of the plan.
fn writers_and_readers(plan: &Plan, now_us: u64) -> Vec<Worker> {
    let (reads, writes) = plan.reads;
    let clients = plan.clients.clone().count();
    let writer_count = clients * writes as usize / (reads as usize + writes as usize);

    let only_writes = Plan {
        reads: (0, 1),
        ..plan.clone()
    };
    let only_reads = Plan {
        reads: (1, 0),
        ..plan.clone()
    };
    let writing = only_writes.workers(now_us).take(writer_count);
    let reading = only_reads.workers(now_us).skip(writer_count);
    writing.chain(reading).collect()
}

/// Returns the request for an action.
pub fn request(key: &str, action: &Action) -> ClientRequest {
    let key = || Bytes::from(key);
    let bytes = |text: &Option<String>| text.as_deref().map(Bytes::from);
    match action {
        Action::Get => ClientRequest::Get(key()),
        Action::Put(value) => ClientRequest::Execute(Write::Put {
            key: key(),
            value: value.as_str().into(),
        }),
        Action::Delete => ClientRequest::Execute(Write::Delete { key: key() }),
        Action::Cas { expected, value } => ClientRequest::Execute(Write::CompareAndSwap {
            key: key(),
            expected: bytes(expected),
            value: bytes(value),
        }),
    }
}

/// Returns why a request failed, or why its outcome is unknown.
pub fn reason(response: &ClientResponse) -> Option<String> {
    match response {
        ClientResponse::NotDone(why) | ClientResponse::Unknown(why) => Some(why.clone()),
        ClientResponse::Done(Response::MismatchValueOmitted) => {
            Some("not swapped, and the session did not keep the value".into())
        }
        ClientResponse::Done(_) | ClientResponse::Value(_) | ClientResponse::Changed => None,
    }
}

/// Returns the outcome of an action from its response.
pub fn outcome(action: &Action, response: &ClientResponse) -> Outcome {
    let text = |bytes: &Option<Bytes>| {
        bytes
            .as_ref()
            .map(|bytes| String::from_utf8_lossy(&bytes.0).into_owned())
    };
    match (response, action) {
        (ClientResponse::Value(value), _) => Outcome::Read(text(value)),
        // A read changes nothing, so without a value it counts as failed, not as unknown.
        (_, Action::Get)
        | (ClientResponse::NotDone(_) | ClientResponse::Done(Response::MismatchValueOmitted), _) => {
            Outcome::Failed
        }
        (ClientResponse::Done(Response::Mismatch { value }), _) => Outcome::Unequal(text(value)),
        (ClientResponse::Done(Response::Done { .. }), Action::Cas { .. }) => Outcome::Swapped,
        (ClientResponse::Done(Response::Done { .. }) | ClientResponse::Changed, _) => Outcome::Done,
        (ClientResponse::Unknown(_), _) => Outcome::Unknown,
    }
}
