//! Collects the data of a call for the audit log and for traces.

mod spans;

use std::{cell::RefCell, sync::Arc};

use node::Caller;
use telemetry::span::Tracer;

use crate::{
    audit::{AuditLog, Record},
    errors::Code,
    method::Method,
    origin::Origin,
    port::Summary,
};

/// The collected data of one call. Only created when the audit log or traces need it.
pub(crate) struct Trail {
    record: Option<Record>,
    trace: Option<RefCell<spans::Trace>>,
}

/// The receivers of the data.
#[derive(Clone, Copy)]
pub(crate) struct Observers<'a> {
    pub(crate) audit: Option<&'a Arc<AuditLog>>,
    pub(crate) tracer: Option<&'a Arc<Tracer>>,
    pub(crate) summary: &'a Summary,
}

impl Trail {
    /// Begins to collect data for a call. Returns `None` if neither the audit log nor a trace needs it.
    pub(crate) fn new(
        observers: Observers<'_>,
        method: Method,
        caller: Option<&mut Caller>,
        origin: &Origin<'_>,
    ) -> Option<Box<Trail>> {
        if observers.audit.is_none() && observers.tracer.is_none() {
            return None;
        }
        let record =
            observers.audit.and_then(|log| Record::new(log, observers.summary, method, caller, origin));
        let trace = observers.tracer.and_then(|tracer| spans::Trace::begin(tracer, method, origin));
        let wanted = record.is_some() || trace.is_some();
        wanted.then(|| Box::new(Trail { record, trace: trace.map(RefCell::new) }))
    }

    /// The record for the audit log, if that is enabled.
    pub(crate) fn record(&self) -> Option<&Record> {
        self.record.as_ref()
    }

    /// Records that a message from the client has arrived.
    pub(crate) fn asked(&self, message: &[u8]) {
        if let Some(record) = &self.record {
            record.count_message();
        }
        if let Some(trace) = &self.trace {
            trace.borrow_mut().asked(message);
        }
    }

    /// A reply, or the beginning of one.
    pub(crate) fn answered(&self, reply: &[u8]) {
        if let Some(record) = &self.record {
            record.answered(reply);
        }
        if let Some(trace) = &self.trace {
            trace.borrow_mut().answered();
        }
    }

    /// Completes the data, because the call has ended. Dropping the returned record writes its line.
    pub(crate) fn ended(mut self, code: Code, error: Option<&str>) -> Option<Record> {
        if let Some(record) = &mut self.record {
            record.ended(code, error);
        }
        if let Some(trace) = self.trace {
            trace.into_inner().ended(code, error);
        }
        self.record
    }
}
