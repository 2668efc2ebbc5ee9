//! Interface to the system under test.

use raftlab_api::{Code, Consistency};
use raftlab_workload::operation::{Action, Operation, Outcome};

use crate::client::{Client, Reason, RequestError};

/// One client of a key-value store, with its own connection. It handles one request at a time, and has its own
/// timeout.
pub trait Target: Send + 'static {
    /// Sends an operation, and waits for its outcome. A write is never repeated if it may have taken effect, unless the
    /// system executes it only once. A read has no effect, so its error is always [`RequestError::NotDone`].
    fn operate(
        &mut self,
        key: &str,
        action: &Action,
    ) -> impl Future<Output = Result<Outcome, RequestError>> + Send;
}

/// Returns the outcome of a request for a history, and why it failed or why its outcome is unknown.
pub fn outcome(result: Result<Outcome, RequestError>) -> (Outcome, Option<String>) {
    match result {
        Ok(outcome) => (outcome, None),
        Err(RequestError::NotDone(reason)) => (Outcome::Failed, Some(in_words(reason))),
        Err(RequestError::Unknown(reason)) => (Outcome::Unknown, Some(reason.to_string())),
    }
}

/// Says why a request has failed, without the address of the server, in the words that a simulated client uses.
fn in_words(reason: Reason) -> String {
    match reason {
        Reason::Unreachable { .. } => Operation::SERVER_DOWN.into(),
        Reason::ErrorResponse {
            code: Code::NotLeader,
            ..
        } => Operation::NOT_LEADER.into(),
        // The write has certainly failed, so it is the request before it whose outcome is unknown.
        Reason::ErrorResponse {
            code: Code::Unknown,
            ..
        } => Operation::NO_SESSION.into(),
        Reason::ErrorResponse { error, .. } => error,
        Reason::ConnectionLost { .. } | Reason::NoResponse { .. } => {
            "the server did not answer".into()
        }
        Reason::InvalidResponse { .. } => reason.to_string(),
    }
}

impl Target for Client {
    async fn operate(&mut self, key: &str, action: &Action) -> Result<Outcome, RequestError> {
        match action {
            Action::Get => {
                let read = self
                    .get(key, Consistency::Linearizable)
                    .await
                    .map_err(RequestError::NotDone)?;
                Ok(Outcome::Read(read.value))
            }
            Action::Put(value) => self.put(key, value).await.map(|_| Outcome::Done),
            Action::Delete => self.delete(key).await.map(|_| Outcome::Done),
            Action::Cas { expected, value } => {
                let cas = self.cas(key, expected.as_deref(), value.as_deref()).await?;
                Ok(match cas.value {
                    _ if cas.swapped => Outcome::Swapped,
                    // The operation had no effect, and the client saw no value.
                    _ if cas.value_omitted => Outcome::Failed,
                    value => Outcome::Unequal(value),
                })
            }
        }
    }
}
