//! The status of a gRPC call.

use std::{borrow::Cow, fmt::Display};

/// gRPC's status codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "named as in gRPC's specification")]
pub enum Code {
    Ok = 0,
    Canceled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

impl Code {
    /// All codes in numeric order.
    pub const ALL: [Code; 17] = [
        Code::Ok,
        Code::Canceled,
        Code::Unknown,
        Code::InvalidArgument,
        Code::DeadlineExceeded,
        Code::NotFound,
        Code::AlreadyExists,
        Code::PermissionDenied,
        Code::ResourceExhausted,
        Code::FailedPrecondition,
        Code::Aborted,
        Code::OutOfRange,
        Code::Unimplemented,
        Code::Internal,
        Code::Unavailable,
        Code::DataLoss,
        Code::Unauthenticated,
    ];

    /// The value of the `grpc_code` metric label.
    pub fn name(self) -> &'static str {
        match self {
            Code::Ok => "OK",
            Code::Canceled => "Canceled",
            Code::Unknown => "Unknown",
            Code::InvalidArgument => "InvalidArgument",
            Code::DeadlineExceeded => "DeadlineExceeded",
            Code::NotFound => "NotFound",
            Code::AlreadyExists => "AlreadyExists",
            Code::PermissionDenied => "PermissionDenied",
            Code::ResourceExhausted => "ResourceExhausted",
            Code::FailedPrecondition => "FailedPrecondition",
            Code::Aborted => "Aborted",
            Code::OutOfRange => "OutOfRange",
            Code::Unimplemented => "Unimplemented",
            Code::Internal => "Internal",
            Code::Unavailable => "Unavailable",
            Code::DataLoss => "DataLoss",
            Code::Unauthenticated => "Unauthenticated",
        }
    }

    /// The value of the `grpc-status` header.
    pub fn digits(self) -> &'static str {
        const DIGITS: [&str; 17] =
            ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15", "16"];
        DIGITS[self as usize]
    }
}

/// The result of a call, as the client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The gRPC status code.
    pub code: Code,
    /// The text, not percent-encoded.
    pub message: Cow<'static, str>,
}

impl Status {
    /// Success.
    pub const OK: Status = Status { code: Code::Ok, message: Cow::Borrowed("") };

    /// A status with this code and text.
    pub fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Status {
        Status { code, message: message.into() }
    }

    /// The request message is longer than the limit; both are in bytes.
    pub fn message_too_large(len: usize, limit: usize) -> Status {
        let text = format!("grpc: received message larger than max ({len} vs. {limit})");
        Status::new(Code::ResourceExhausted, text)
    }

    /// The server has no such service.
    pub fn unknown_service(service: &str) -> Status {
        Status::new(Code::Unimplemented, format!("unknown service {service}"))
    }

    /// The service has no such method.
    pub fn unknown_method(method: &str, service: &str) -> Status {
        Status::new(Code::Unimplemented, format!("unknown method {method} for service {service}"))
    }

    /// A path that is not `/SERVICE/METHOD`.
    pub fn malformed_method(path: &str) -> Status {
        Status::new(Code::Unimplemented, format!("malformed method name: {path:?}"))
    }

    /// The request of a unary call is not a valid protobuf message (upstream: grpc-go server.go).
    pub fn unary_not_protobuf(why: impl Display) -> Status {
        Status::new(Code::Internal, format!("grpc: error unmarshalling request: {why}"))
    }

    /// A message of a stream is not a valid protobuf message (upstream: grpc-go rpc_util.go).
    pub fn stream_not_protobuf(why: impl Display) -> Status {
        Status::new(Code::Internal, format!("grpc: failed to unmarshal the received message: {why}"))
    }

    /// The client's deadline has passed.
    pub fn deadline_exceeded() -> Status {
        Status::new(Code::DeadlineExceeded, "context deadline exceeded")
    }

    /// The memory budget is exhausted. etcd has no such limit, but its clients know this text. They take it to mean
    /// that the request was not executed, so it must not be sent once a write is proposed.
    pub fn over_budget() -> Status {
        Status::new(Code::ResourceExhausted, "etcdserver: too many requests")
    }

    /// A write was executed, but its reply cannot be sent. Clients do not repeat a write after this code.
    pub fn reply_lost() -> Status {
        let text = "mainstay: the write was executed, but the server has no memory left for its reply, or the client \
                    read it too slowly; read the current state before you repeat the write";
        Status::new(Code::Unavailable, text)
    }

    /// The rest of a message did not arrive in time. etcd waits without a limit.
    pub fn unfinished() -> Status {
        Status::new(Code::DeadlineExceeded, "the request message was not finished in time")
    }
}
