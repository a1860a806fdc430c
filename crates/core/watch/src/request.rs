//! Requests of clients on a watch stream.

use bytes::Bytes;
use proto::etcdserverpb::{
    WatchCreateRequest, WatchRequest, watch_create_request::FilterType, watch_request,
};
use types::KeyRange;

/// Identifies a client stream. Numbers must not be reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

/// A message from a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Creates a watcher.
    Create(Create),
    /// Cancels a watcher.
    Cancel {
        /// Its id on this stream.
        watch_id: i64,
    },
    /// Requests a progress reply for the whole stream.
    Progress,
}

/// The options of a new watcher.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Create {
    /// The range as sent. An empty key means the smallest one.
    pub range: KeyRange,
    /// The first revision. 0 means the next one. Negative values are refused.
    pub start_revision: i64,
    /// Whether to send progress replies regularly when there are no events.
    pub progress_notify: bool,
    /// Whether to omit puts.
    pub no_put: bool,
    /// Whether to omit deletes.
    pub no_delete: bool,
    /// Whether to include the pairs before each change.
    pub prev_kv: bool,
    /// The requested id; 0 lets the server choose.
    pub watch_id: i64,
    /// Whether large replies may be split.
    pub fragment: bool,
}

/// The key that an empty key stands for.
const SMALLEST_KEY: &[u8] = &[0];

impl Request {
    /// Converts a message. Returns `None` if it is empty or unknown, because such messages are ignored
    /// (5.17).
    pub fn from_wire(message: WatchRequest) -> Option<Request> {
        match message.request_union? {
            watch_request::RequestUnion::CreateRequest(create) => {
                Some(Request::Create(Create::from_wire(create)))
            }
            watch_request::RequestUnion::CancelRequest(cancel) => {
                Some(Request::Cancel { watch_id: cancel.watch_id })
            }
            watch_request::RequestUnion::ProgressRequest(_) => Some(Request::Progress),
        }
    }
}

impl Create {
    /// Converts a message. Unknown filters are ignored.
    pub fn from_wire(message: WatchCreateRequest) -> Create {
        let filtered = |filter: FilterType| message.filters.contains(&(filter as i32));
        let no_put = filtered(FilterType::Noput);
        let no_delete = filtered(FilterType::Nodelete);
        Create {
            range: KeyRange::new(message.key, message.range_end),
            start_revision: message.start_revision,
            progress_notify: message.progress_notify,
            no_put,
            no_delete,
            prev_kv: message.prev_kv,
            watch_id: message.watch_id,
            fragment: message.fragment,
        }
    }

    /// The watched keys. An empty key is replaced by the smallest one, and the range end is used as sent. The
    /// client needs READ permission for this range (5.15).
    pub fn range_wanted(&self) -> KeyRange {
        if self.range.key.is_empty() {
            KeyRange::new(SMALLEST_KEY, self.range.end.clone())
        } else {
            self.range.clone()
        }
    }

    /// Like `range_wanted`, but copied, because watchers outlive the network buffer.
    pub(crate) fn range_owned(&self) -> KeyRange {
        let range = self.range_wanted();
        KeyRange::new(Bytes::copy_from_slice(&range.key), Bytes::copy_from_slice(&range.end))
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{WatchCancelRequest, WatchProgressRequest};

    use super::*;

    #[test]
    fn reads_the_wire_form() {
        let wire = |union| WatchRequest { request_union: Some(union) };
        let create = WatchCreateRequest {
            key: Bytes::new(),
            range_end: Bytes::from_static(b"z"),
            start_revision: -3,
            filters: vec![1, 77],
            watch_id: 9,
            ..WatchCreateRequest::default()
        };
        let Some(Request::Create(create)) =
            Request::from_wire(wire(watch_request::RequestUnion::CreateRequest(create)))
        else {
            panic!("a create request")
        };
        assert!(create.no_delete && !create.no_put, "unknown filters are ignored");
        assert_eq!((create.start_revision, create.watch_id), (-3, 9));
        assert_eq!(create.range_wanted(), KeyRange::new(SMALLEST_KEY, "z"));
        let cancel = watch_request::RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 4 });
        assert_eq!(Request::from_wire(wire(cancel)), Some(Request::Cancel { watch_id: 4 }));
        let progress = watch_request::RequestUnion::ProgressRequest(WatchProgressRequest {});
        assert_eq!(Request::from_wire(wire(progress)), Some(Request::Progress));
        assert_eq!(Request::from_wire(WatchRequest { request_union: None }), None);
    }
}
