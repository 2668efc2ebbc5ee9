//! Steps held servers, one input at a time. Each step has ended, with its writes, before the next begins.

use std::time::Duration;

use raftlab_api::hold::{HeldDocument, Step};
use raftlab_common::{Failure, exit};
use raftlab_core::ServerId;

use crate::backend::Backend;
use crate::recording::Recording;

/// Time for a datagram, a request or a write of a held server, also on a busy machine.
const DONE_WITHIN: Duration = Duration::from_secs(10);

/// Interval at which a held server is asked again.
const POLL: Duration = Duration::from_millis(1);

/// The held servers of a run.
pub struct Held<'a> {
    /// Recording of the run.
    pub run: &'a Recording,
    /// Simulator or real processes.
    pub backend: &'a dyn Backend,
}

impl Held<'_> {
    /// Lets a server take a step. A message may still be on its way, so its delivery is tried until it has arrived.
    ///
    /// # Errors
    ///
    /// If the step is not possible, or the server does not finish it.
    pub async fn take(&self, server: ServerId, step: &Step) -> Result<(), Failure> {
        let began = self.run.now();
        while let Some(refusal) = self.backend.step(server, Some(step)).await?.refusal {
            if !matches!(step, Step::Deliver { .. }) || self.run.since(began) >= DONE_WITHIN {
                return Err(Failure::data(format!("at {server}, {refusal}")));
            }
            self.backend.sleep(POLL).await;
        }
        self.settled(server).await.map(drop)
    }

    /// Describes a server when nothing waits for its disk.
    ///
    /// # Errors
    ///
    /// If that takes too long, or the server does not answer.
    pub async fn settled(&self, server: ServerId) -> Result<HeldDocument, Failure> {
        self.wait(server, "finished its write", |held| held.is_settled)
            .await
    }

    /// Waits until a server has handled more than this many requests of clients.
    ///
    /// # Errors
    ///
    /// If that takes too long, or the server does not answer.
    pub async fn await_request(&self, server: ServerId, handled: u64) -> Result<(), Failure> {
        let is_handled = |held: &HeldDocument| held.requests > handled && held.is_settled;
        self.wait(server, "handled the request", is_handled)
            .await
            .map(drop)
    }

    /// Waits until these servers have greeted each other. No timer would repeat a message that is dropped before that.
    ///
    /// # Errors
    ///
    /// If that takes too long, or a server does not answer.
    pub async fn await_greetings(&self, servers: &[ServerId]) -> Result<(), Failure> {
        for server in servers {
            let incarnations = self.backend.step(*server, None).await?.incarnations;
            let is_known =
                |held: &HeldDocument| held.incarnations.get(server) == incarnations.get(server);
            for other in servers {
                self.wait(*other, &format!("heard of {server}"), is_known)
                    .await?;
            }
        }
        Ok(())
    }

    /// Looks at a server until it `has_done` what these words say.
    async fn wait(
        &self,
        server: ServerId,
        done: &str,
        has_done: impl Fn(&HeldDocument) -> bool,
    ) -> Result<HeldDocument, Failure> {
        let began = self.run.now();
        loop {
            let held = self.backend.step(server, None).await?;
            if has_done(&held) {
                return Ok(held);
            }
            if self.run.since(began) >= DONE_WITHIN {
                return Err(Failure {
                    exit: exit::UNREACHABLE,
                    message: format!("{server} has not {done} within {} s", DONE_WITHIN.as_secs()),
                });
            }
            self.backend.sleep(POLL).await;
        }
    }
}
