//! A client for two calls of etcd's key-value service over gRPC. The messages are written by hand from etcd's
//! `rpc.proto` (API version 3), so that the build needs no protobuf compiler.

use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

/// The used fields of `etcdserverpb.PutRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `etcdserverpb.PutResponse`, whose fields are not used.
#[derive(Clone, PartialEq, prost::Message)]
struct PutResponse {}

/// The used fields of `etcdserverpb.RangeRequest`. Without `serializable`, a read is linearizable.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

/// The used fields of `etcdserverpb.RangeResponse`.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(int64, tag = "4")]
    count: i64,
}

/// A client. Its clones share one connection.
#[derive(Clone)]
pub struct Etcd(Grpc<Channel>);

impl Etcd {
    /// Connects to one member.
    pub async fn connect(endpoint: &str) -> Result<Etcd, tonic::transport::Error> {
        let channel = Endpoint::from_shared(format!("http://{endpoint}"))?
            .tcp_nodelay(true)
            .connect()
            .await?;
        Ok(Etcd(Grpc::new(channel)))
    }

    /// Writes a value.
    pub async fn put(&mut self, key: &str, value: &str) -> Result<(), tonic::Status> {
        let request = PutRequest {
            key: key.into(),
            value: value.into(),
        };
        self.ready().await?;
        let codec = ProstCodec::<PutRequest, PutResponse>::default();
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
        self.0
            .unary(tonic::Request::new(request), path, codec)
            .await
            .map(|_| ())
    }

    /// Performs a linearizable read. Returns whether the key has a value.
    pub async fn get(&mut self, key: &str) -> Result<bool, tonic::Status> {
        let request = RangeRequest { key: key.into() };
        self.ready().await?;
        let codec = ProstCodec::<RangeRequest, RangeResponse>::default();
        let path = PathAndQuery::from_static("/etcdserverpb.KV/Range");
        let response = self
            .0
            .unary(tonic::Request::new(request), path, codec)
            .await?;
        Ok(response.get_ref().count > 0)
    }

    async fn ready(&mut self) -> Result<(), tonic::Status> {
        self.0
            .ready()
            .await
            .map_err(|error| tonic::Status::unavailable(error.to_string()))
    }
}
