//! All targets.

use crate::Target;

mod apply;
mod backup;
mod checkpoint;
mod config;
mod disk;
mod encryption;
mod events;
mod grpc;
mod http;
mod http2;
mod kubernetes;
mod model;
mod peer;
mod raft;
mod secrets;
mod watch;

/// Every decoder.
pub const TARGETS: &[Target] = &[
    grpc::REQUEST,
    grpc::REPLY,
    http::JSON,
    http::HEAD,
    http2::FRAMES,
    http::GUNZIP,
    http::WEBSOCKET,
    secrets::TOKEN,
    secrets::SIGNING_KEYS,
    secrets::CERTIFICATE,
    secrets::TLS_FILE,
    peer::RESPONSE,
    peer::APPENDS,
    peer::MESSAGES,
    peer::MESSAGE,
    peer::ENVELOPE,
    peer::ANSWER,
    peer::REPAIR_QUESTION,
    peer::REPAIR_ANSWER,
    disk::WAL,
    disk::SNAP,
    disk::DB,
    disk::ROWS,
    checkpoint::INDEX,
    events::RECORD,
    encryption::KEY_RING,
    backup::DELTA,
    backup::AGE,
    backup::LISTING,
    raft::STEP,
    apply::ENTRIES,
    model::TXN,
    watch::REQUESTS,
    config::FLAGS,
    config::FILE,
    config::CLUSTER,
    config::DISCOVERY,
    kubernetes::JSON,
    kubernetes::YAML,
    kubernetes::PROTOBUF,
    kubernetes::CEL,
    kubernetes::SELECTOR,
    kubernetes::JSONPATH,
    kubernetes::QUANTITY,
    kubernetes::OPENAPI,
    kubernetes::writes::PATCH,
    kubernetes::writes::APPLY,
    kubernetes::writes::VALIDATION,
    kubernetes::writes::CUSTOM,
    kubernetes::certificates::X509,
];
