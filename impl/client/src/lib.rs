//! Clients of a raftlab cluster: a library, a load generator, and the commands of `raftlab client`.
//!
//! All of them use the HTTP API of the servers, which [`raftlab_api`] defines.
//!
//! | module | subject |
//! |---|---|
//! | [`client`] | finds the leader, retries safely, and reports when an outcome is unknown |
//! | [`load`] | simulates many clients, measures throughput and latency, and records a history |
//!
//! A write and a read, with any server of the cluster as the first address:
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use raftlab_client::client::{Client, Options};
//! use raftlab_api::Consistency;
//!
//! let mut client = Client::new(&["127.0.0.1:9001".parse()?], Options::default())?;
//! client.put("color", "blue").await?;
//! let value = client.get("color", Consistency::Linearizable).await?.value;
//! assert_eq!(value.as_deref(), Some("blue"));
//! # Ok(())
//! # }
//! ```

pub mod client;
pub mod load;
