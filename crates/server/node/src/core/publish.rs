//! Publishes the member's name and client URLs in the cluster. Client listeners open only after that.

use std::sync::mpsc::SyncSender;

use proto::{
    Operation,
    membershippb::{Attributes, ClusterMemberAttrSetRequest},
};
use telemetry::log;
use types::Moment;

use super::local::Local;

/// The attributes are proposed again after this many receipts of the leader without their entry. A receipt is read at
/// most once per tick, and only when the leader's log up to it is applied. The first two may be older than the proposal.
const RECEIPTS_MAX: u32 = 5;

/// Publishes the attributes once after each start.
#[derive(Debug)]
pub(super) struct Publisher {
    /// Signalled when the attributes are applied; `None` afterwards.
    published: Option<SyncSender<()>>,
    /// The ids of all proposals. Any of them will do, because each is newer than this start.
    ids: Vec<u64>,
    /// The time of the pending proposal, and the number of receipts since then.
    proposed: Option<(Moment, u32)>,
}

impl Publisher {
    pub(super) fn new(published: SyncSender<()>) -> Publisher {
        Publisher { published: Some(published), ids: Vec::new(), proposed: None }
    }

    /// Whether everything is published.
    pub(super) fn is_done(&self) -> bool {
        self.published.is_none()
    }

    /// Allows another proposal, because earlier ones may be lost.
    pub(super) fn retry(&mut self) {
        self.proposed = None;
    }

    /// A receipt of the leader was read. A proposal may get lost while the streams are being opened, when it has no number
    /// for receipts yet. Unlike a client's write, it may be repeated on suspicion.
    pub(super) fn receipt_read(&mut self) {
        let counted = self.proposed.map(|(at, receipts)| (at, receipts + 1));
        self.proposed = counted.filter(|(_, receipts)| *receipts < RECEIPTS_MAX);
    }

    /// The attributes to propose, unless a proposal is still pending.
    pub(super) fn due(&self, local: &Local) -> Option<Operation> {
        let timeout = local.config.request_timeout();
        match self.proposed {
            Some((at, _)) if local.now.since(at) < timeout => return None,
            Some(_) => log!(Warn, "failed to publish local member to cluster through raft",
                "local-member-id" => local.member_id.to_string(),
                "local-member-attributes" => attributes_text(local),
                "publish-timeout" => log::duration(timeout),
                "error" => "etcdserver: request timed out"),
            None => {}
        }
        let attributes = Attributes {
            name: local.config.name.clone(),
            client_urls: local.config.advertise_client_urls.clone(),
        };
        let member_id = local.member_id.0;
        Some(ClusterMemberAttrSetRequest { member_id, member_attributes: Some(attributes) }.into())
    }

    /// Records the id of the proposal with the attributes; `None` if they could not be proposed.
    pub(super) fn set_proposed(&mut self, id: Option<u64>, now: Moment) {
        self.ids.extend(id);
        self.proposed = id.map(|_| (now, 0));
    }

    /// A proposal was applied. If it was the one with this member's attributes, client listeners may open.
    pub(super) fn applied(&mut self, request_id: u64, local: &Local) {
        if self.is_done() || !self.ids.contains(&request_id) {
            return;
        }
        if let Some(published) = self.published.take() {
            log!(Info, "published local member to cluster through raft",
                "local-member-id" => local.member_id.to_string(),
                "local-member-attributes" => attributes_text(local),
                "cluster-id" => local.cluster_id.to_string(),
                "publish-timeout" => log::duration(local.config.request_timeout()));
            // The receiver may be gone.
            let _ = published.try_send(());
        }
    }
}

fn attributes_text(local: &Local) -> String {
    let name = &local.config.name;
    let urls = local.config.advertise_client_urls.join(" ");
    format!("{{Name:{name} ClientURLs:[{urls}]}}")
}
