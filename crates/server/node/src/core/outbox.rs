//! Collects the answers of one turn of the core, which are delivered together at its end.

use crate::api::{
    Error,
    call::Reply,
    port::{Delivery, PortId, ReplyBox, ReplyTo},
    watch::{StreamId, WatchFrame},
};

/// Outgoing messages for each port. There are only as many ports as network threads, so a list is fastest.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    ports: Vec<OpenPort>,
}

#[derive(Debug)]
struct OpenPort {
    id: PortId,
    mailbox: ReplyBox,
    deliveries: Vec<Delivery>,
}

impl Outbox {
    /// Registers a port. Must be called before any call from that port is handled.
    pub(super) fn register(&mut self, id: PortId, mailbox: ReplyBox) {
        self.ports.push(OpenPort { id, mailbox, deliveries: Vec::new() });
    }

    /// Answers a call.
    pub(super) fn reply(&mut self, to: ReplyTo, answer: Result<Reply, Error>) {
        self.deliveries(to.port).push(Delivery::Reply(to.slot, answer));
    }

    /// Sends on a watch stream.
    pub(super) fn watch(&mut self, port: PortId, stream: StreamId, frame: WatchFrame) {
        self.deliveries(port).push(Delivery::Watch(stream, frame));
    }

    /// Ends a watch stream.
    pub(super) fn end_watch(&mut self, port: PortId, stream: StreamId, why: Error) {
        self.deliveries(port).push(Delivery::WatchEnded(stream, why));
    }

    /// Sends the same events on several watch streams of a port.
    pub(super) fn fan_out(&mut self, port: PortId, events: watch::FanOut) {
        self.deliveries(port).push(Delivery::FanOut(events));
    }

    fn deliveries(&mut self, port: PortId) -> &mut Vec<Delivery> {
        let open = self.ports.iter_mut().find(|open| open.id == port);
        &mut open.expect("ports are registered before they are used").deliveries
    }

    /// Delivers everything, with one wake-up per network thread.
    pub(super) fn flush(&mut self) {
        for open in &mut self.ports {
            open.mailbox.deliver(&mut open.deliveries);
        }
    }

    /// Delivers everything and closes the mailboxes.
    pub(super) fn close(&mut self) {
        self.flush();
        for open in self.ports.drain(..) {
            open.mailbox.close();
        }
    }
}
