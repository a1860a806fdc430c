//! Publishes the member's name and client URLs in the cluster. Client listeners open only after that.

use std::sync::mpsc::SyncSender;

use proto::{
    Operation,
    membershippb::{Attributes, ClusterMemberAttrSetRequest},
};
use telemetry::log;
use types::Moment;

use super::local::Local;

/// Publishes the attributes once after each start.
#[derive(Debug)]
pub(super) struct Publisher {
    /// Signalled when the attributes are applied; `None` afterwards.
    published: Option<SyncSender<()>>,
    /// The id and time of the last proposal.
    proposed: Option<(u64, Moment)>,
}

impl Publisher {
    pub(super) fn new(published: SyncSender<()>) -> Publisher {
        Publisher { published: Some(published), proposed: None }
    }

    /// Whether everything is published.
    pub(super) fn is_done(&self) -> bool {
        self.published.is_none()
    }

    /// Allows another proposal, because earlier ones may be lost.
    pub(super) fn retry(&mut self) {
        self.proposed = None;
    }

    /// The attributes to propose, unless a proposal is still pending.
    pub(super) fn due(&self, local: &Local) -> Option<Operation> {
        let timeout = local.config.request_timeout();
        match self.proposed {
            Some((_, at)) if local.now.since(at) < timeout => return None,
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
        self.proposed = id.map(|id| (id, now));
    }

    /// A proposal was applied. If it was the one with this member's attributes, client listeners may open.
    pub(super) fn applied(&mut self, request_id: u64, local: &Local) {
        if self.proposed.is_none_or(|(id, _)| id != request_id) {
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
