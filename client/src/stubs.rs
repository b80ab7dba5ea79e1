//! The generated clients with their message limits, for streams and for calls to one certain node. All other calls go
//! through [`crate::unary`]. Which node is asked, and how often, is [`crate::client`]'s.

use tonic::Request;
use tonic::transport::Channel;

use crate::proto::bills_client::BillsClient;
use crate::proto::cluster_client::ClusterClient;
use crate::proto::founding_client::FoundingClient;
use crate::proto::usage_client::UsageClient;

/// Largest message in either direction: a bill of two million lines fits in its canonical form.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// gRPC's header of a call's timeout.
const TIMEOUT_KEY: &str = "grpc-timeout";

/// The request without its timeout, for answers that go on for longer.
pub fn lasting<T>(mut request: Request<T>) -> Request<T> {
    request.metadata_mut().remove(TIMEOUT_KEY);
    request
}

macro_rules! stub {
    ($name:ident, $client:ident) => {
        pub fn $name(channel: Channel) -> $client<Channel> {
            $client::new(channel)
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX)
        }
    };
}
stub!(usage, UsageClient);
stub!(bills, BillsClient);
stub!(founding, FoundingClient);
stub!(cluster, ClusterClient);
