//! Records the clients' common history, and their figures for every second.
//!
//! Each client sends one request at a time, in a session. Every value is written only once and names its client, so a
//! read shows which write it has seen. The history contains everything that was sent, whatever the outcome.

use raftlab_api::Consistency;
use raftlab_common::Failure;
use raftlab_scenario::Load;
use raftlab_workload::load::{Mix, Plan, Report};
use raftlab_workload::operation::{Action, Operation, Outcome};

use super::Recording;
use super::clients::{InProgress, Invocation, LoadListener};
use crate::backend::{Answer, Request};
use crate::monitoring::Second;
use crate::record::{Fact, measured};

impl Recording {
    /// Returns the number of operations that have succeeded.
    pub fn done(&self) -> u64 {
        self.clients.lock().done
    }

    /// Returns the latest start of an operation that has succeeded, in microseconds.
    pub(crate) fn last_done_start_us(&self) -> u64 {
        self.clients.lock().last_done_start_us
    }

    /// Returns the plan of a load whose clients get the next unused numbers.
    pub fn plan(&self, load: &Load) -> Plan {
        let first_client = self.reserve_clients(load.clients.into());
        let mut plan = load.plan(first_client, self.setup.seed);

        let is_measurement = self.clients.lock().window.is_some();
        if is_measurement {
            plan.key_prefix = measured::KEY_PREFIX;
            plan.mix = Mix::Puts;
            plan.value_bytes = measured::VALUE_BYTES;
        }
        plan
    }

    /// Opens or closes the window of a measurement, and returns the previous one. While one is open, the operations of
    /// a load are counted in it, and not recorded.
    pub(crate) fn swap_window(&self, window: Option<Report>) -> Option<Report> {
        std::mem::replace(&mut self.clients.lock().window, window)
    }

    /// Reserves consecutive numbers for this many new clients. Returns the first number.
    fn reserve_clients(&self, count: u64) -> u64 {
        let mut clients = self.clients.lock();
        clients.count += count;
        clients.count - count
    }

    /// Records an operation of a load that has ended.
    pub fn add_operation(&self, operation: Operation) {
        if let Some(window) = &mut self.clients.lock().window {
            return window.count(&operation, None);
        }
        self.add_to_history(operation);
    }

    fn add_to_history(&self, mut operation: Operation) {
        operation.abridge();
        if operation.is_done() {
            let mut clients = self.clients.lock();
            clients.last_done_start_us = clients.last_done_start_us.max(operation.start_us);
            clients.done += 1;
        }
        self.add(Fact::Operation(operation));
    }

    /// Returns whether the clients of a load are working.
    pub fn has_load(&self) -> bool {
        self.clients.lock().load.is_some()
    }

    /// Notes that a load starts.
    ///
    /// # Errors
    ///
    /// If clients are already working.
    pub(crate) fn begin_load(&self, load: &Load, listener: LoadListener) -> Result<(), Failure> {
        let mut clients = self.clients.lock();
        if clients.load.is_some() {
            return Err(Failure::data(
                "clients are already working: `stop-load` first",
            ));
        }
        clients.load = Some(listener);
        self.add(Fact::Load(load.clone()));
        Ok(())
    }

    /// Records the counts of one second of a load.
    pub fn add_second(&self, second: Second) {
        let clients = &mut *self.clients.lock();
        if let (Some(listener), None) = (&mut clients.load, &clients.window) {
            listener(&second);
            self.add(Fact::Second(second));
        }
    }

    /// Notes that all clients of the load have stopped.
    pub fn end_load(&self) {
        let clients = &mut *self.clients.lock();
        self.add(Fact::LoadEnded);
        clients.load = None;
    }

    /// Notes that a single request is sent now. Returns the number of the request.
    pub fn begin_request(&self, name: &str, request: &Request) -> u64 {
        // A stale read need not be linearizable, so it does not belong to the history.
        let mut operation = None;
        if let Request::Operation {
            key,
            action,
            consistency,
            to,
        } = request
            && *consistency != Consistency::Stale
        {
            let client = self.reserve_clients(1);
            self.add(Fact::Request(name.into(), client, *to));
            operation = Some(Invocation {
                client,
                key: key.clone(),
                action: action.clone(),
                to: *to,
                start_us: self.now(),
            });
        }

        // The name now stands for this request. Take the name away from earlier requests that are still in progress, so
        // that their answers are not mistaken for the answer to this one.
        let clients = &mut *self.clients.lock();
        clients.answers.remove(name);
        for earlier in clients.in_progress.values_mut() {
            if earlier.name == name {
                earlier.name.clear();
            }
        }

        clients.sent += 1;
        clients.invocations.extend(operation.clone());
        let in_progress = InProgress {
            name: name.into(),
            operation,
            proposal: match request {
                Request::Change(proposal) => Some(*proposal),
                Request::Operation { .. } => None,
            },
        };
        clients.in_progress.insert(clients.sent, in_progress);
        clients.sent
    }

    /// Records the answer to a single request, which ended at `end_us`.
    pub fn end_request(&self, number: u64, end_us: u64, answer: Answer) {
        let mut clients = self.clients.lock();
        let Some(request) = clients.in_progress.remove(&number) else {
            return;
        };
        clients.answers.insert(request.name, answer.clone());
        drop(clients);

        if let (Some(proposal), (Outcome::Failed | Outcome::Unknown, Some(reason))) =
            (request.proposal, &answer)
            && !self.is_ending()
        {
            self.add_refusal(proposal, reason.clone(), answer.0 == Outcome::Failed);
        }
        if let Some(Invocation {
            client,
            key,
            action,
            start_us,
            ..
        }) = request.operation
        {
            let (outcome, reason) = answer;
            let period_us = (start_us, end_us);
            let mut operation = Operation::new(client, key, action, period_us, outcome);
            operation.reason = reason;
            self.add_to_history(operation);
        }
    }

    /// Returns the single requests that belong to the history, without the first `skipped` ones.
    pub fn invocations(&self, skipped: usize) -> Vec<Invocation> {
        let clients = self.clients.lock();
        clients.invocations.iter().skip(skipped).cloned().collect()
    }

    /// Returns the answer to the request with this name, if it has ended.
    pub fn answer(&self, name: &str) -> Option<Answer> {
        self.clients.lock().answers.get(name).cloned()
    }

    /// Ends all single requests in progress: reads as failed, and others with an unknown outcome.
    pub(crate) fn abandon_requests(&self) {
        let mut outcomes = Vec::new();
        for (number, request) in &self.clients.lock().in_progress {
            // A read changes nothing, so without a response it counts as failed, not as unknown.
            let outcome = match &request.operation {
                Some(operation) if operation.action == Action::Get => Outcome::Failed,
                _ => Outcome::Unknown,
            };
            outcomes.push((*number, outcome));
        }

        for (number, outcome) in outcomes {
            let reason = "the run ended before the response".to_string();
            self.end_request(number, self.now(), (outcome, Some(reason)));
        }
    }
}
