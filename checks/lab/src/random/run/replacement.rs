//! The last check of a run: a follower loses data that a commit depends on, and is replaced.
//!
//! The loss comes at the worst moment. Only a bare majority has the last write, and of that majority only the server
//! without its data returns. If the others count its vote, they elect a leader without the write.
//!
//! A peer can prove a loss only if it has heard of the lost data ([`amnesia`](raftlab_node::amnesia)). So this check
//! begins with a healthy cluster, and is not one of the random faults.

use raftlab_core::{Change, NodeId, Span};
use raftlab_node::kv::Operation;
use raftlab_sim::{ClientRequest, ClientResponse, JoinMode};

use super::recovery::{Before, Violation};
use super::{LOOKS_EVERY_US, RECOVERS_WITHIN_US, Recovery, Run};
use crate::scenario::{DataFault, Fault, Target};

/// Key and value of the write that only a bare majority has.
const KEPT: &str = "kept";

impl Run<'_> {
    /// Injects `loss`, and replaces the server. Does nothing unless there are three voters or more, and all are running.
    pub(super) fn check_replacement(&mut self, loss: DataFault) -> Result<(), Recovery> {
        self.are_clients_done = true;
        self.recover()?;
        let Some(Before { leader, followers, .. }) = self.before() else { return Ok(()) };
        let (victim, behind) = (followers[0], &followers[followers.len() - followers.len() / 2..]);
        self.inject(&Fault::Data(Target::Server(victim), DataFault::Copy));
        self.recover()?;
        self.pass_timeouts(4);
        if self.before().is_none_or(|now| (now.leader, &now.followers) != (leader, &followers)) {
            return Ok(());
        }
        for server in behind {
            self.inject(&Fault::Kill(Target::Server(*server)));
        }
        let put = ClientRequest::Execute(Operation::Put { key: KEPT.into(), value: KEPT.into() });
        let response = self.ask(put);
        self.require(matches!(response, ClientResponse::Done(_)), "liveness", &response)?;

        self.inject(&Fault::CutPower(None));
        self.inject(&Fault::Data(Target::Server(victim), loss));
        for server in behind.iter().chain([&victim]) {
            // The server records whether an injected fault explains an error.
            let _ = self.world.start(*server);
        }
        self.pass_timeouts(6);
        self.require(self.is_lost(victim), "a server that has lost data does not run", &victim)?;
        self.replace(victim)
    }

    /// Replaces a server as its error message says. The write must have survived.
    fn replace(&mut self, victim: NodeId) -> Result<(), Recovery> {
        // The old process would exit again at every start.
        self.world.remove(victim);
        self.start_all();
        let read = self.ask(ClientRequest::Get(KEPT.into()));
        self.require(
            read == ClientResponse::Value(Some(KEPT.into())),
            "an acknowledged write survives",
            &read,
        )?;
        self.change(&Change::Remove(victim))?;
        let again = self.ask(ClientRequest::Change(Change::AddLearner(victim)));
        self.require(
            matches!(again, ClientResponse::NotDone(_)),
            "a removed server is not added again",
            &again,
        )?;
        let highest = self.world.servers().map(|server| server.id).max().unwrap_or(victim).max(victim);
        let new = NodeId(highest.0 + 1);
        self.world.add(new, JoinMode::Joining);
        self.start_all();
        self.change(&Change::AddLearner(new))?;
        // With one entry per message, a long log takes longer than a recovery may. It only has to keep growing.
        let mut last = None;
        while last < self.world.status(new).map(|status| status.last) {
            last = self.world.status(new).map(|status| status.last);
            self.pass_timeouts(1);
        }
        self.recover()
    }

    /// Requests a change until it is committed. A new leader refuses changes at first.
    fn change(&mut self, change: &Change) -> Result<(), Recovery> {
        let deadline = self.world.now().0 + RECOVERS_WITHIN_US;
        loop {
            let response = self.ask(ClientRequest::Change(change.clone()));
            if response == ClientResponse::Changed || self.world.now().0 >= deadline {
                return self.require(response == ClientResponse::Changed, "liveness", &(change, &response));
            }
        }
    }

    /// Sends a request from a new client, and waits for the response.
    fn ask(&mut self, request: ClientRequest) -> ClientResponse {
        let client = self.world.client(None);
        self.world.request_with_timeout(client, request, Span(RECOVERS_WITHIN_US));
        while !self.is_flooded() {
            if let Some(response) = self.pass_for(self.world.now().0 + LOOKS_EVERY_US, client) {
                return response;
            }
        }
        ClientResponse::Unknown("servers exchange messages without end".into())
    }

    fn require(
        &self,
        holds: bool,
        property: &'static str,
        found: &impl std::fmt::Debug,
    ) -> Result<(), Recovery> {
        if holds {
            return Ok(());
        }
        let why = format!("{found:?}, after a server had lost data: {}", self.describe());
        Err(Recovery::Violated(Violation { property, why }))
    }
}
