//! A client of etcd's JSON gateway.

use std::net::SocketAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use raftlab_api::{Code, ErrorDocument};
use raftlab_client::client::{Client, HttpRequest, Options, Reason, RequestError};
use raftlab_client::load::Target;
use raftlab_common::Failure;
use raftlab_judge::history::{Action, Outcome};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The errors in etcd's `api/v3rpc/rpctypes/error.go` that it returns before it proposes a request, or for a change of
/// members that it does not apply. After any other error, a write may have taken effect. That includes "database space
/// exceeded": etcd applies a put, and only then looks whether there was room (`quotaApplierV3.Put`).
const WITHOUT_EFFECT: [&str; 15] = [
    "key is not provided",
    "request is too large",
    "too many operations in txn request",
    "duplicate key given in txn request",
    "rpc not supported for learner",
    "not capable",
    "unhealthy cluster",
    "bad leader transferee",
    "member ID already exist",
    "Peer URLs already exists",
    "not enough started members",
    "given member URLs are invalid",
    "member not found",
    "can only promote a learner member",
    "too many learner members",
];

/// A client of an etcd cluster.
#[derive(Debug)]
pub struct EtcdClient(Client);

#[derive(Deserialize)]
struct Range {
    #[serde(default)]
    kvs: Vec<Pair>,
}

#[derive(Deserialize)]
struct Pair {
    /// Missing if the value is empty.
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
struct Transaction {
    #[serde(default)]
    succeeded: bool,
    #[serde(default)]
    responses: Vec<Response>,
}

#[derive(Deserialize)]
struct Response {
    response_range: Option<Range>,
}

/// Error of the gateway. Its versions use different names for the message.
#[derive(Deserialize)]
struct GatewayError {
    error: Option<String>,
    message: Option<String>,
}

impl EtcdClient {
    /// Creates a client that knows these servers.
    ///
    /// # Errors
    ///
    /// If there are no servers.
    pub fn new(endpoints: &[SocketAddr], options: Options) -> Result<EtcdClient, Failure> {
        let client = Client::new(endpoints, options);
        client
            .map(EtcdClient)
            .map_err(|error| Failure::internal(error.to_string()))
    }

    /// Sends a request that changes nothing, and can therefore be retried.
    pub(super) async fn query<T: DeserializeOwned>(
        &mut self,
        path: &'static str,
        body: &Value,
    ) -> Result<T, RequestError> {
        let is_change = false;
        self.send(path, body, is_change).await
    }

    /// Sends a request that changes something. It is never retried if it may have taken effect.
    pub(super) async fn write<T: DeserializeOwned>(
        &mut self,
        path: &'static str,
        body: &Value,
    ) -> Result<T, RequestError> {
        let is_change = true;
        self.send(path, body, is_change).await
    }

    async fn send<T: DeserializeOwned>(
        &mut self,
        path: &'static str,
        body: &Value,
        is_change: bool,
    ) -> Result<T, RequestError> {
        let answer = self
            .0
            .request(HttpRequest::post(path, body), is_change)
            .await?;
        let invalid = |_| Reason::InvalidResponse {
            server: self.0.server(),
            status: 200,
        };
        serde_json::from_slice(&answer)
            .map_err(invalid)
            .map_err(RequestError::Unknown)
    }

    /// Reads a key, either linearizably, or from the state machine of the server that answers.
    pub(super) async fn get(
        &mut self,
        key: &str,
        is_local: bool,
    ) -> Result<Option<String>, RequestError> {
        let body = json!({"key": encode(key), "serializable": is_local});
        self.query("/v3/kv/range", &body).await.map(Range::value)
    }

    /// Writes `value`, or deletes the key, if the key has the `expected` value. `None` stands for a missing key.
    async fn compare_and_swap(
        &mut self,
        key: &str,
        expected: Option<&str>,
        value: Option<&str>,
    ) -> Result<Outcome, RequestError> {
        let key = encode(key);
        let compare = match expected {
            Some(expected) => json!({"target": "VALUE", "key": key, "value": encode(expected)}),
            // A key that does not exist has the creation revision 0.
            None => json!({"target": "CREATE", "key": key, "create_revision": "0"}),
        };
        let swap = match value {
            Some(value) => json!({"request_put": {"key": key, "value": encode(value)}}),
            None => json!({"request_delete_range": {"key": key}}),
        };
        let read = json!({"request_range": {"key": key}});

        let body = json!({"compare": [compare], "success": [swap], "failure": [read]});
        let transaction: Transaction = self.write("/v3/kv/txn", &body).await?;
        if transaction.succeeded {
            return Ok(Outcome::Swapped);
        }

        let mut responses = transaction.responses.into_iter();
        let current = responses.find_map(|response| response.response_range);
        Ok(Outcome::Unequal(current.and_then(Range::value)))
    }
}

impl Target for EtcdClient {
    async fn operate(&mut self, key: &str, action: &Action) -> Result<Outcome, RequestError> {
        match action {
            Action::Get => match self.get(key, /* is_local */ false).await {
                Ok(value) => Ok(Outcome::Read(value)),
                // A read has no effect, so its outcome is never unknown.
                Err(failure) => Err(RequestError::NotDone(failure.reason().clone())),
            },
            Action::Put(value) => {
                let body = json!({"key": encode(key), "value": encode(value)});
                self.write::<Value>("/v3/kv/put", &body).await?;
                Ok(Outcome::Done)
            }
            Action::Delete => {
                let body = json!({"key": encode(key)});
                self.write::<Value>("/v3/kv/deleterange", &body).await?;
                Ok(Outcome::Done)
            }
            Action::Cas { expected, value } => {
                self.compare_and_swap(key, expected.as_deref(), value.as_deref())
                    .await
            }
        }
    }
}

impl Range {
    fn value(self) -> Option<String> {
        let pair = self.kvs.into_iter().next()?;
        let bytes = BASE64_STANDARD.decode(pair.value).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }
}

fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// Parses an error of the gateway. Only its text tells whether a write may have taken effect, and not its HTTP status.
pub fn read_error(body: &[u8]) -> Option<ErrorDocument> {
    let GatewayError { error, message } = serde_json::from_slice(body).ok()?;
    let error = error.or(message)?;

    let is_about = |text: &str| error.contains(text);
    let code = if is_about("not leader") {
        Code::NotLeader
    } else if is_about("too many requests") {
        Code::Busy
    } else if WITHOUT_EFFECT.into_iter().any(is_about) {
        Code::Refused
    } else {
        Code::Unknown
    };
    Some(ErrorDocument {
        code,
        error,
        leader: None,
        leader_http: None,
    })
}
