//! Reads and decodes the requests of a call, within the memory budget.

use std::pin::pin;

use bytes::Bytes;
use prost::{Message, Name};
use proto::{
    EncodedPut, Malformed,
    etcdserverpb::{RangeRequest, TxnRequest},
};
use serve::{exchange::End, message::ReadError};

use super::Call;
use crate::{
    audit::Record,
    errors::{Code, Status},
    method::Method,
    slow,
    thread::Thread,
    trail::Trail,
    validate,
};

/// Messages longer than this may need much more memory when decoded, so their decoded size is estimated first.
const WEIGHED_BYTES_MIN: usize = 512;
/// If a decoded transaction would need more memory than this, its operations are counted before decoding.
const COUNTED_WEIGHT_MIN: usize = 4 << 20;

/// A parsed request, and its encoded message if that should be kept for the log of slow calls. With `None`, the handler
/// must pass the message to [`Call::keep_request`] itself.
type Read<Q> = (Q, Option<Bytes>);

/// How a request is parsed for its handler.
pub(crate) struct Form<Q> {
    /// Adds the parsed request to the call's record for the audit log.
    audit: fn(&Record, &Q),
    /// Estimates the memory of the parsed request, on top of the encoded message, in bytes.
    weigh: fn(&[u8]) -> usize,
    read: fn(Bytes) -> Result<Read<Q>, Malformed>,
}

impl<Q: Message + Name + Default> Form<Q> {
    /// The decoded message.
    pub(crate) fn decoded() -> Form<Q> {
        Form {
            audit: Record::message,
            weigh: weight_of::<Q>,
            read: |message| Ok((proto::decode(message.clone())?, Some(message))),
        }
    }
}

impl Form<RangeRequest> {
    /// A range request, which has a specialized, faster decoder.
    pub(crate) fn range() -> Form<RangeRequest> {
        Form { read: |message| Ok((RangeRequest::read(&message)?, Some(message))), ..Form::decoded() }
    }
}

impl Form<TxnRequest> {
    /// A transaction, which has a specialized, faster memory estimate. Even a short one is weighed, because four
    /// bytes can stand for a nested transaction of several hundred.
    pub(crate) fn txn() -> Form<TxnRequest> {
        Form { audit: Record::txn, weigh: proto::txn_weight, ..Form::decoded() }
    }
}

impl Form<EncodedPut> {
    /// A put that is copied into the raft log without being decoded.
    pub(crate) fn encoded_put() -> Form<EncodedPut> {
        Form { audit: Record::put, weigh: |_| 0, read: |message| Ok((EncodedPut::new(message)?, None)) }
    }
}

impl Call {
    /// Reads the request of a unary call. This is the first step of a unary handler.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn unary_request<Q: Message + Name + Default>(
        &mut self,
    ) -> impl Future<Output = Result<Q, End>> {
        self.unary_request_as(Form::decoded())
    }

    /// Like [`Call::unary_request`], for a request in another form.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn unary_request_as<Q>(&mut self, form: Form<Q>) -> Result<Q, End> {
        let next = match self.messages.first() {
            Ok(None) => self.exchange.wait(pin!(self.messages.next())).await?,
            arrived => arrived,
        };
        let bytes = match next {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Err(Status::new(Code::Unknown, "EOF").into()),
            Err(ReadError::Truncated) => return Err(Status::new(Code::Unknown, "unexpected EOF").into()),
            Err(ReadError::Gone) => return Err(End::Gone),
            Err(ReadError::Refused(status)) => return Err(status.into()),
        };
        // The call may wait a long time for the raft log or for a lock. Meanwhile, its request must not take
        // up the flow-control window of the connection.
        self.messages.release();
        if let Some(trail) = &self.trail {
            trail.asked(&bytes);
        }
        if let Some(queue) = self.queue_of_write() {
            // Boxed, because this future would otherwise enlarge the future of every call.
            Box::pin(self.wait_to_write(queue, bytes.len())).await?;
        }
        let weight = (form.weigh)(&bytes);
        if weight > 0 {
            if weight > COUNTED_WEIGHT_MIN && self.method == Method::Txn {
                validate::encoded_txn(&bytes, self.thread.common.limits.txn_ops_max)?;
            }
            self.hold_bytes(weight)?;
        }
        self.sample(&bytes);
        self.thread.shard.received_bytes.add(bytes.len() as u64);
        let (request, kept) = (form.read)(bytes).map_err(Status::unary_not_protobuf)?;
        if let Some(record) = self.record() {
            (form.audit)(record, &request);
        }
        if let Some(message) = kept {
            self.keep_request(message);
        }
        self.begin();
        Ok(request)
    }

    /// The call's record for the audit log, if that is enabled.
    pub(crate) fn record(&self) -> Option<&Record> {
        self.trail.as_deref().and_then(Trail::record)
    }

    /// Keeps the request of a unary call until the call ends, for the log of slow calls.
    pub(crate) fn keep_request(&mut self, message: Bytes) {
        self.asked = Some(slow::Asked::new(self.method, message));
    }

    /// Begins the handler of a stream, with the checks before the first message.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) fn begin_stream(&mut self) -> Result<(), End> {
        self.begin();
        self.admit(self.method == Method::Snapshot)?;
        let renews = self.method == Method::LeaseKeepAlive;
        self.exchange.set_cut(self.thread.stream_cut(self.needs_leader, renews));
        Ok(())
    }

    /// The next message of a stream; `None` after the last one.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn next_request<Q: Message + Name + Default>(&mut self) -> Result<Option<Q>, End> {
        self.receiving = true;
        let next = self.exchange.wait(pin!(self.messages.next())).await?;
        let request = decode_next(&self.thread, self.trail.as_deref(), self.method, next)?;
        self.receiving = request.is_none();
        self.messages.release();
        Ok(request)
    }

    /// Reads the only message of a server-streaming call.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn stream_request<Q: Message + Name + Default>(&mut self) -> Result<Q, End> {
        match self.next_request().await? {
            Some(request) => Ok(request),
            None => Err(Status::new(Code::Unknown, "EOF").into()),
        }
    }
}

/// Decodes a result of [`crate::messages::Messages::next`] for a stream.
///
/// # Errors
/// Returns why the call must end.
pub(crate) fn decode_next<Q: Message + Name + Default>(
    thread: &Thread,
    trail: Option<&Trail>,
    method: Method,
    next: Result<Option<Bytes>, ReadError>,
) -> Result<Option<Q>, End> {
    if let (Some(trail), Ok(Some(message))) = (trail, &next) {
        trail.asked(message);
    }
    let refused = match next {
        Ok(Some(bytes)) if thread.net.share.hold(weight_of::<Q>(&bytes)).is_none() => Status::over_budget(),
        Ok(Some(bytes)) => match decode(thread, bytes) {
            Ok(request) => {
                thread.shard.method(method).received.add(1);
                if let Some(record) = trail.and_then(Trail::record) {
                    record.message::<Q>(&request);
                }
                return Ok(Some(request));
            }
            Err(why) => Status::stream_not_protobuf(why),
        },
        Ok(None) => return Ok(None),
        Err(ReadError::Gone) => return Err(End::Gone),
        Err(ReadError::Truncated) => Status::new(Code::Internal, "unexpected EOF"),
        Err(ReadError::Refused(status)) => status,
    };
    thread.shard.count_receive_failure(method);
    Err(refused.into())
}

/// The additional memory that a message needs when it is decoded. For small messages it is negligible and
/// counts as zero.
fn weight_of<Q: Name>(bytes: &[u8]) -> usize {
    if bytes.len() > WEIGHED_BYTES_MIN { proto::weight(&Q::full_name(), bytes) } else { 0 }
}

fn decode<Q: Message + Name + Default>(thread: &Thread, bytes: Bytes) -> Result<Q, Malformed> {
    thread.shard.received_bytes.add(bytes.len() as u64);
    proto::decode(bytes)
}
