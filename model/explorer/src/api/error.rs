//! Errors that end an exploration without a report.

/// Maximum number of actors in a model.
pub const ACTORS_MAX: usize = 15;

/// Maximum number of properties. Each takes one bit of a `u32`.
pub const PROPERTIES_MAX: usize = 32;

/// Reason why an exploration ended without a report: a problem in the model or in the configuration, or a failure of a
/// disk or of another process.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A property uses `eventually`, which is not supported.
    #[error(
        "property `{0}` uses `eventually`, which is not supported: its verdict depends on cycles in the state \
         space, and this search does not detect them. Use `always` for what must never happen, or `sometimes` \
         for what must be reachable"
    )]
    Eventually(&'static str),
    /// The model has too many properties.
    #[error("the model has {0} properties, but at most {PROPERTIES_MAX} are supported")]
    TooManyProperties(usize),
    /// The model has too many actors.
    #[error("the model has {0} actors, but at most {ACTORS_MAX} are supported")]
    TooManyActors(usize),
    /// Two different actor states have the same hash.
    #[error(
        "two different actor states have the same hash. `Hash`, or for a `Node` the `Debug` text of its view, must \
         cover everything that `PartialEq` compares:\n  {0}\n  {1}"
    )]
    HashLoses(String, String),
    /// Two equal actor states have different hashes.
    #[error(
        "two equal actor states have different hashes. `Hash` must not cover more than `PartialEq` compares:\n  {0}"
    )]
    HashAdds(String),
    /// Two different messages, timers, choices or storages have the same hash.
    #[error(
        "two different values have the same hash. `Hash` of a {0}, or for a `Node` its text, must cover everything \
         that `PartialEq` compares:\n  {1}\n  {2}"
    )]
    PartHashLoses(&'static str, String, String),
    /// An actor reacted differently to the same event in the same state.
    #[error("an actor is not deterministic: {0} had two different results in this state:\n  {1}")]
    NotDeterministic(String, String),
    /// The [view](crate::Node::view) of a node is incomplete.
    #[error("`Node::view` leaves out something that matters later, so that states would be missed: {0}")]
    View(String),
    /// [`Node::is_dead`](crate::Node::is_dead) is wrong.
    #[error("`Node::is_dead` returned true for a message that has an effect later: {0}")]
    NotDead(String),
    /// The system's symmetries are wrong: permuted actors do not behave like the original ones.
    #[error("the declared symmetry is wrong: {0}")]
    NotSymmetric(String),
    /// The system breaks a premise of term order: see [`Terms`](crate::Terms).
    #[error("the system cannot be searched in term order: {0}")]
    NotOrdered(String),
    /// The model's code panicked where no path can be reported: in the initial state, or while a property was
    /// evaluated on a part of a state. Panics in event handlers, and in properties of whole states, are reported as a
    /// [`Discovery`](crate::Discovery).
    #[error("the model's code panicked where no path can be reported: {0}")]
    Panicked(String),
    /// Writing or reading a checkpoint failed.
    #[error("checkpoint {0}: {1}")]
    Checkpoint(String, String),
    /// Moving states to disk failed, or cannot be combined with another option.
    #[error("spill directory {0}: {1}")]
    Spill(String, String),
    /// The processes of a distributed exploration disagree, or lost their connection.
    #[error("distributed exploration: {0}")]
    Cluster(String),
    /// Replaying the path to a discovery with stateright's own model did not confirm it. Either term order has added
    /// that execution, or the explorer's tables are wrong, or two different values have the same 128-bit hash.
    #[error("replaying a discovery with stateright's model did not confirm it: {0}")]
    Unconfirmed(String),
}

impl Error {
    pub(crate) fn checkpoint(directory: &std::path::Path, why: impl std::fmt::Display) -> Error {
        Error::Checkpoint(directory.display().to_string(), why.to_string())
    }

    pub(crate) fn spill(directory: &std::path::Path, error: &std::io::Error) -> Error {
        let what_helps = match error.kind() {
            std::io::ErrorKind::StorageFull => "; use a disk with more space, or allow more memory",
            _ => "",
        };
        Error::Spill(directory.display().to_string(), format!("{error}{what_helps}"))
    }
}
