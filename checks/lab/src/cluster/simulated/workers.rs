//! Clients in a simulated world that send one request after another. They choose operations as real clients do.

use raftlab_core::{NodeId, Span};
use raftlab_node::kv::{Bytes, Operation as Done, Response};
use raftlab_sim::{ClientId, ClientRequest, ClientResponse, FinishedRequest, World};
use raftlab_units::micros;

use super::super::load::chooser::Chooser;
use crate::scenario::Load;
use raftlab_judge::history::{Action, Operation, Outcome};

/// Timeout of a request from a client that uses only one server.
const BOUND_TIMEOUT: Span = Span(200_000);

/// The clients of one or more loads.
#[derive(Debug, Default)]
pub struct Workers(Vec<Worker>);

#[derive(Debug)]
struct Worker {
    client: ClientId,
    /// True if the client uses only one server. It then has no session, because a server that is leader for a moment
    /// has no time to open one.
    has_one_server: bool,
    chooser: Chooser,
    /// Interval between two requests in microseconds, if the rate is limited.
    pace: Option<u64>,
    /// Time of the next request, in microseconds of virtual time.
    next_at: u64,
    in_progress: Option<InProgress>,
}

/// A request without a response.
#[derive(Debug)]
struct InProgress {
    key: String,
    action: Action,
    start_us: u64,
}

impl Workers {
    /// Starts more clients. `first` is the number in the history of the first client that was ever started here, and
    /// must be the same in every call. If `only` is not empty, each client uses one of these servers and no other.
    pub fn begin(&mut self, world: &mut World, (first, seed): (u64, u64), load: &Load, only: &[NodeId]) {
        let first = first + self.0.len() as u64;
        let choosers = (0..u64::from(load.clients)).map(|at| Chooser::new(first + at, seed, load.clone()));
        self.add(world, choosers, only);
    }

    /// Starts one client for each chooser. `only` is as in [`begin`](Workers::begin).
    pub fn add(&mut self, world: &mut World, choosers: impl Iterator<Item = Chooser>, only: &[NodeId]) {
        let now = world.now().0;
        for (at, mut chooser) in choosers.enumerate() {
            let pace = chooser.pace().map(|(each, first)| (micros(each), micros(first)));
            let next_at = now + pace.map_or(0, |(each, first)| each + first);
            let only = only.iter().copied().cycle().nth(at);
            let (client, has_one_server) = (world.client(only), only.is_some());
            let pace = pace.map(|(each, _)| each);
            self.0.push(Worker { client, has_one_server, chooser, pace, next_at, in_progress: None });
        }
    }

    /// Returns the time of the next request, or `u64::MAX` while all clients wait for responses.
    pub fn next_at(&self) -> u64 {
        let idle = self.0.iter().filter(|worker| worker.in_progress.is_none());
        idle.map(|worker| worker.next_at).min().unwrap_or(u64::MAX)
    }

    /// Returns the ids of these clients in the world.
    pub fn clients(&self) -> impl Iterator<Item = ClientId> {
        self.0.iter().map(|worker| worker.client)
    }

    /// Returns whether no client waits for a response.
    pub fn are_idle(&self) -> bool {
        self.0.iter().all(|worker| worker.in_progress.is_none())
    }

    /// Sends the requests that are due.
    pub fn tick(&mut self, world: &mut World) {
        let now = world.now().0;
        let due = self.0.iter_mut().filter(|worker| worker.in_progress.is_none() && worker.next_at <= now);
        for worker in due {
            let (key, action) = worker.chooser.choose();
            match request(&key, &action) {
                request if !worker.has_one_server => world.request(worker.client, request),
                ClientRequest::Execute(operation) => {
                    world.request_with_timeout(
                        worker.client,
                        ClientRequest::ExecuteOnce(operation),
                        BOUND_TIMEOUT,
                    );
                }
                request => world.request_with_timeout(worker.client, request, BOUND_TIMEOUT),
            }
            worker.in_progress = Some(InProgress { key, action, start_us: now });
            // After a slow response, a client sends no burst of requests to make up for its rate.
            worker.next_at = worker.pace.map_or(0, |pace| now + pace);
        }
    }

    /// Returns the operation that has ended, if the response is for one of these clients.
    pub fn receive(&mut self, finished: &FinishedRequest) -> Option<Operation> {
        let worker = self.0.iter_mut().find(|worker| worker.client == finished.client)?;
        worker.end(Some(&finished.response), finished.at.0)
    }

    /// Ends the clients. Returns their requests in progress, reads as failed and others with an unknown outcome.
    pub fn end(self, now_us: u64) -> Vec<Operation> {
        self.0.into_iter().filter_map(|mut worker| worker.end(None, now_us)).collect()
    }
}

impl Worker {
    fn end(&mut self, response: Option<&ClientResponse>, at_us: u64) -> Option<Operation> {
        let InProgress { key, action, start_us } = self.in_progress.take()?;
        let outcome = outcome(&action, response);
        self.chooser.learn(&key, &action, &outcome);
        let operation = Operation::new(self.chooser.id, key, action, (start_us, at_us), outcome);
        Some(Operation { reason: response.and_then(reason), ..operation })
    }
}

/// Returns the request for an action.
pub fn request(key: &str, action: &Action) -> ClientRequest {
    let key = || Bytes::from(key);
    let bytes = |text: &Option<String>| text.as_deref().map(Bytes::from);
    match action {
        Action::Get => ClientRequest::Get(key()),
        Action::Put(value) => ClientRequest::Execute(Done::Put { key: key(), value: value.as_str().into() }),
        Action::Delete => ClientRequest::Execute(Done::Delete { key: key() }),
        Action::Cas { expected, value } => ClientRequest::Execute(Done::CompareAndSwap {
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
        ClientResponse::Done(_) | ClientResponse::Value(_) | ClientResponse::Changed => None,
    }
}

/// Returns the outcome of an action from its response, if there was one.
pub fn outcome(action: &Action, response: Option<&ClientResponse>) -> Outcome {
    let text =
        |bytes: &Option<Bytes>| bytes.as_ref().map(|bytes| String::from_utf8_lossy(&bytes.0).into_owned());
    match (response, action) {
        (Some(ClientResponse::Value(value)), _) => Outcome::Read(text(value)),
        // A read changes nothing, so without a value it counts as failed, not as unknown.
        (_, Action::Get) | (Some(ClientResponse::NotDone(_)), _) => Outcome::Failed,
        (Some(ClientResponse::Done(Response::Mismatch { value })), _) => Outcome::Unequal(text(value)),
        (Some(ClientResponse::Done(Response::Done { .. })), Action::Cas { .. }) => Outcome::Swapped,
        (Some(ClientResponse::Done(Response::Done { .. }) | ClientResponse::Changed), _) => Outcome::Done,
        (Some(ClientResponse::Unknown(_)) | None, _) => Outcome::Unknown,
    }
}
