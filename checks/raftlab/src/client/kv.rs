//! `put`, `get`, `cas` and `del`: the contents of the store.

use raftlab_api::Consistency;
use raftlab_common::Failure;
use raftlab_common::untrusted::printable;

use super::Context;

impl Context<'_> {
    pub async fn put(&mut self, key: &str, value: &str) -> Result<(), Failure> {
        let written = self.client()?.put(key, value).await?;
        self.print(written, "OK")
    }

    pub async fn get(&mut self, key: &str, consistency: Consistency) -> Result<(), Failure> {
        let read = self.client()?.get(key, consistency).await?;
        let text = read.value.as_deref().unwrap_or_default();
        if read.value.is_none() && !self.is_json() {
            self.note(&format!("key `{key}` does not exist"));
            return Ok(());
        }
        if printable(text) != text && !self.is_json() {
            self.note("control characters are shown as \\uXXXX; `-w json` gives the exact value");
        }
        self.print(&read, text)
    }

    /// Writes or deletes a key if it has the expected value.
    pub async fn cas(
        &mut self,
        key: &str,
        expected: Option<String>,
        new: Option<String>,
    ) -> Result<(), Failure> {
        let result = self
            .client()?
            .cas(key, expected.as_deref(), new.as_deref())
            .await?;
        let text = match &result.value {
            _ if result.swapped => "swapped".to_string(),
            _ if result.value_omitted => {
                "not swapped: the key had another value; `get` reads the current one".to_string()
            }
            Some(value) => format!("not swapped: the value is {value}"),
            None => "not swapped: the key does not exist".to_string(),
        };
        self.print(result, &text)
    }

    /// Deletes a key, and prints the number of deleted keys, as `etcdctl` does.
    pub async fn delete(&mut self, key: &str) -> Result<(), Failure> {
        let written = self.client()?.delete(key).await?;
        let deleted_keys = u8::from(written.existed);
        self.print(&written, &deleted_keys.to_string())
    }
}
