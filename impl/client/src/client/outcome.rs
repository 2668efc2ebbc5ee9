//! Errors of a client, which tell whether a request may have taken effect.

use std::net::SocketAddr;
use std::time::Duration;

use raftlab_api::Code;
use raftlab_api::peers::HostPort;
use raftlab_common::{Failure, exit};

/// Error of a request that may change something. Together with success, these are all possible outcomes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The request had no effect, and never will.
    #[error("the request failed and had no effect: {0}")]
    NotDone(Reason),
    /// The request may have taken effect, or may still do so.
    #[error("the outcome is unknown, the request may have taken effect or may still do so: {0}")]
    Unknown(Reason),
}

/// Reason why an attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// There was no connection, so nothing was sent.
    #[error("cannot reach {server}: {error}")]
    Unreachable {
        /// Address of the server.
        server: SocketAddr,
        /// Error of the operating system.
        error: String,
    },
    /// The request was sent, but the connection ended before a response arrived.
    #[error("lost the connection to {server} before it responded: {error}")]
    ConnectionLost {
        /// Address of the server.
        server: SocketAddr,
        /// Error of the connection.
        error: String,
    },
    /// The request was sent, but no response arrived in time.
    #[error("{server} did not respond within {} ms", waited.as_millis())]
    NoResponse {
        /// Address of the server.
        server: SocketAddr,
        /// Time that the client waited.
        waited: Duration,
    },
    /// The server responded with an error.
    #[error("{server} responded: {error}")]
    ErrorResponse {
        /// Address of the server.
        server: SocketAddr,
        /// Error code, for programs.
        code: Code,
        /// Error message, for people.
        error: String,
        /// Client address of the leader, if the server named it.
        leader: Option<HostPort>,
    },
    /// The response is not one of the server's API.
    #[error(
        "{server} sent an invalid response with status {status}: check that this is the client address of a server"
    )]
    InvalidResponse {
        /// Address of the server.
        server: SocketAddr,
        /// HTTP status.
        status: u16,
    },
}

impl RequestError {
    /// Returns why the request failed. After several attempts, this is the reason of the most relevant one.
    pub fn reason(&self) -> &Reason {
        match self {
            RequestError::NotDone(reason) | RequestError::Unknown(reason) => reason,
        }
    }

    /// Returns only the reason. For a request that changes nothing, `NotDone` and `Unknown` mean the same.
    pub fn into_reason(self) -> Reason {
        match self {
            RequestError::NotDone(reason) | RequestError::Unknown(reason) => reason,
        }
    }
}

impl Reason {
    /// Returns whether this attempt may have taken effect, or may still do so, if the request changes something.
    pub fn may_be_done(&self) -> bool {
        match self {
            Reason::Unreachable { .. } => false,
            Reason::ConnectionLost { .. } | Reason::NoResponse { .. } => true,
            Reason::ErrorResponse { code, .. } => code.may_be_done(),
            Reason::InvalidResponse { status, .. } => !(400..500).contains(status),
        }
    }

    /// Returns the error code of the server, if it responded with an error.
    pub fn code(&self) -> Option<Code> {
        match self {
            Reason::ErrorResponse { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Returns a short name for counting errors: `unreachable`, for instance, or the server's error code as in JSON.
    pub fn kind(&self) -> &'static str {
        match self {
            Reason::Unreachable { .. } => "unreachable",
            Reason::ConnectionLost { .. } => "broken",
            Reason::NoResponse { .. } => "silent",
            Reason::InvalidResponse { .. } => "unreadable",
            Reason::ErrorResponse { code, .. } => code.into(),
        }
    }

    /// Returns whether a retry is pointless, because every server would respond with the same error at any time.
    pub(crate) fn is_final(&self) -> bool {
        let temporary = [
            Code::NotLeader,
            Code::Busy,
            Code::Stopping,
            Code::Replaced,
            Code::Unknown,
            Code::TimedOut,
        ];
        self.code().is_some_and(|code| !temporary.contains(&code))
    }

    /// Returns the priority of this reason if several attempts failed. Attempts that may have taken effect come
    /// first, then errors from servers, then servers that did not respond.
    pub(crate) fn rank(&self) -> u8 {
        match self {
            reason if reason.may_be_done() => 2,
            Reason::ErrorResponse { .. } => 1,
            _ => 0,
        }
    }
}

impl From<Reason> for Failure {
    fn from(reason: Reason) -> Failure {
        let exit = match reason.code() {
            None | Some(Code::NotLeader) => exit::UNREACHABLE,
            Some(Code::Expired | Code::Discarded | Code::Refused) => exit::TRY_AGAIN,
            Some(_) if reason.is_final() => exit::DATA,
            Some(_) => exit::TRY_AGAIN,
        };
        Failure {
            exit,
            message: reason.to_string(),
        }
    }
}

impl From<RequestError> for Failure {
    fn from(failure: RequestError) -> Failure {
        let message = failure.to_string();
        match failure {
            RequestError::NotDone(reason) => Failure {
                message,
                ..reason.into()
            },
            RequestError::Unknown(_) => Failure {
                exit: exit::TRY_AGAIN,
                message,
            },
        }
    }
}
