//! The protobuf messages in etcd's log, with only the fields that we read.

use prost::Message;

/// `walpb.Record`.
#[derive(Message)]
pub struct Record {
    /// One of the constants below. It says which message `data` is.
    #[prost(uint64, tag = "1")]
    pub kind: u64,
    #[prost(bytes, tag = "3")]
    pub data: Vec<u8>,
}

impl Record {
    pub const ENTRY: u64 = 2;
    pub(crate) const HARD_STATE: u64 = 3;
    pub(crate) const SNAPSHOT: u64 = 5;
}

/// `raftpb.Entry`.
#[derive(Message)]
pub struct Entry {
    /// 0 if `data` is a [`Request`], and higher if it is a [`ConfChange`].
    #[prost(uint64, tag = "1")]
    pub kind: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    #[prost(bytes, tag = "4")]
    pub data: Vec<u8>,
}

/// `raftpb.HardState`.
#[derive(Message)]
pub struct HardState {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(uint64, tag = "2")]
    pub vote: u64,
    #[prost(uint64, tag = "3")]
    pub commit: u64,
}

/// `walpb.Snapshot`.
#[derive(Message)]
pub struct Snapshot {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
}

/// `raftpb.ConfChange`.
#[derive(Message)]
pub struct ConfChange {
    #[prost(uint64, tag = "2")]
    pub kind: u64,
    #[prost(uint64, tag = "3")]
    pub node_id: u64,
}

/// `etcdserverpb.InternalRaftRequest`.
#[derive(Message)]
pub struct Request {
    /// A request of the old API, which etcd uses for the names and versions of members.
    #[prost(bytes, tag = "2")]
    pub v2: Vec<u8>,
    #[prost(message, optional, tag = "4")]
    pub put: Option<Put>,
    #[prost(message, optional, tag = "5")]
    pub delete: Option<Delete>,
    #[prost(message, optional, tag = "6")]
    pub transaction: Option<Transaction>,
    #[prost(bytes, optional, tag = "10")]
    pub alarm: Option<Vec<u8>>,
    #[prost(bytes, optional, tag = "1000")]
    pub auth_enable: Option<Vec<u8>>,
}

/// `etcdserverpb.PutRequest`.
#[derive(Message)]
pub struct Put {
    #[prost(bytes, tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes, tag = "2")]
    pub value: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub lease: u64,
    #[prost(bool, tag = "5")]
    pub ignore_value: bool,
}

/// `etcdserverpb.DeleteRangeRequest`.
#[derive(Message)]
pub struct Delete {
    #[prost(bytes, tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes, tag = "2")]
    pub range_end: Vec<u8>,
}

/// `etcdserverpb.TxnRequest`.
#[derive(Message)]
pub struct Transaction {
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<Operation>,
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<Operation>,
}

/// `etcdserverpb.RequestOp`.
#[derive(Message)]
pub struct Operation {
    #[prost(message, optional, tag = "2")]
    pub put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    pub delete: Option<Delete>,
    #[prost(message, optional, tag = "4")]
    pub transaction: Option<Transaction>,
}
