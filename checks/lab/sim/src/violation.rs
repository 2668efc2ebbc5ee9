//! Wrong behaviour that only the simulator sees, because it is neither in the journals nor in the clients' history.

/// Something that a correct server never does. The text says what happened, in one sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A server's derived state differs from its definition.
    Audit(String),
    /// A server gave a reply that the protocol cannot give, or gave none in time.
    Reply(String),
    /// A server named the wrong leader or none, or was wrong about its readiness.
    Status(String),
    /// A snapshot is missing, incomplete or arrived damaged, or a server sent one whose damage it had to notice.
    Snapshot(String),
    /// A server could not start from its disk after a power cut, or would not find there what it has confirmed.
    Recovery(String),
}
