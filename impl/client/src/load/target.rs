//! Interface to the system under test.

use std::borrow::Cow;
use std::future::Future;

use raftlab_node::api::Consistency;

use crate::client::{Client, Failure};

/// One client of a key-value store, with its own connection. It handles one request at a time, and has its own
/// timeout.
pub trait Target: Send + 'static {
    /// Writes a value.
    fn put(&mut self, key: &str, value: &str) -> impl Future<Output = Answer<()>> + Send;

    /// Reads a value.
    fn get(&mut self, key: &str) -> impl Future<Output = Answer<Option<String>>> + Send;
}

/// Outcome of a request. Errors have short names, by which they are counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer<T> {
    /// The request took effect.
    Done(T),
    /// The request had no effect, and never will.
    NotDone(Cow<'static, str>),
    /// The outcome is unknown.
    Unknown(Cow<'static, str>),
}

/// Adapter through which the load generator sends requests to a raftlab cluster.
#[derive(Debug)]
pub struct ClusterTarget {
    /// Client that sends the requests.
    pub client: Client,
    /// Consistency of reads.
    pub consistency: Consistency,
}

impl Target for ClusterTarget {
    async fn put(&mut self, key: &str, value: &str) -> Answer<()> {
        match self.client.put(key, value).await {
            Ok(_) => Answer::Done(()),
            Err(Failure::NotDone(reason)) => Answer::NotDone(reason.kind()),
            Err(Failure::Unknown(reason)) => Answer::Unknown(reason.kind()),
        }
    }

    async fn get(&mut self, key: &str) -> Answer<Option<String>> {
        match self.client.get(key, self.consistency).await {
            Ok(value) => Answer::Done(value.value),
            Err(reason) => Answer::NotDone(reason.kind()),
        }
    }
}
