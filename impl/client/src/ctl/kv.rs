//! `ctl put`, `get`, `cas` and `del`.

use raftlab_units::untrusted::printable;
use serde::Serialize;

use super::args::{CasArgs, Common, DelArgs, GetArgs, PutArgs};
use super::failure::Failure;
use super::output::Output;
use crate::client::{Swapped, Value, Written};

/// JSON output of `put` and `del`.
#[derive(Serialize)]
struct WrittenDocument {
    revision: u64,
    existed: bool,
    repeated: bool,
}

/// JSON output of `get`.
#[derive(Serialize)]
struct ValueDocument<'a> {
    key: &'a str,
    value: Option<String>,
    revision: u64,
}

/// JSON output of `cas`.
#[derive(Serialize)]
struct SwappedDocument {
    swapped: bool,
    revision: u64,
    value: Option<String>,
    repeated: bool,
}

/// Writes a value.
pub async fn put(args: &PutArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let mut client = super::client(common, !args.session.no_session)?;
    let Written { revision, existed, repeated } = client.put(&args.key, &args.value).await?;
    output.text("raftlab-put/1", WrittenDocument { revision, existed, repeated }, "OK")
}

/// Reads a value.
pub async fn get(args: &GetArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let mut client = super::client(common, false)?;
    let Value { value, revision } = client.get(&args.key, args.consistency.into()).await?;
    let (key, text) = (args.key.as_str(), value.clone());
    match text {
        _ if output.is_json() => output.json("raftlab-get/1", ValueDocument { key, value, revision }),
        Some(text) => {
            if printable(&text) != text {
                output.note("control characters are shown as \\uXXXX; `-w json` gives the exact value");
            }
            output.bytes(format!("{text}\n").as_bytes())
        }
        None => {
            output.note(&format!("key `{key}` does not exist"));
            Ok(())
        }
    }
}

/// Writes or deletes a key if it has the expected value.
pub async fn cas(args: &CasArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let mut client = super::client(common, !args.session.no_session)?;
    let swapped = client.cas(&args.key, args.expected.as_deref(), args.value.as_deref()).await?;
    let Swapped { swapped, revision, value, repeated } = swapped;
    let text = match &value {
        _ if swapped => "swapped".to_string(),
        Some(value) => format!("not swapped: the value is {value}"),
        None => "not swapped: the key does not exist".to_string(),
    };
    output.text("raftlab-cas/1", SwappedDocument { swapped, revision, value, repeated }, &text)
}

/// Deletes a key.
pub async fn delete(args: &DelArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let mut client = super::client(common, !args.session.no_session)?;
    let Written { revision, existed, repeated } = client.delete(&args.key).await?;
    // The output is the number of deleted keys, as in `etcdctl`.
    let text = u8::from(existed).to_string();
    output.text("raftlab-del/1", WrittenDocument { revision, existed, repeated }, &text)
}
