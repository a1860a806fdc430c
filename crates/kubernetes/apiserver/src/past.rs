//! A server that shows an earlier state of a cluster. It writes nothing, and connects to no address in the objects:
//! by now, such an address may belong to anything.

use kube_model::{
    request::{Target, Verb},
    status::{Result, Status},
};
use kube_storage::Frozen;

use crate::settings::Settings;

/// The groups of the reviews. They are created by POST, but only ask a question.
const REVIEWS: [&str; 2] = ["authentication.k8s.io", "authorization.k8s.io"];
const WEBHOOKS: [&str; 2] = ["MutatingAdmissionWebhook", "ValidatingAdmissionWebhook"];

impl Settings {
    /// Serves these keys instead of a store, read-only and without background tasks that write.
    pub fn serve_past(&mut self, keys: Frozen) {
        self.past = Some(keys);
        // The roles of that time may have granted rights to anonymous users, who are now all users of this machine.
        self.anonymous = false;
        self.controllers = false;
        self.has_flow_control = false;
        self.plugins_off.extend(WEBHOOKS.map(str::to_owned));
    }
}

/// Refuses a request that would write, or that would be passed on to a node.
pub(crate) fn check(keys: &Frozen, target: &Target, is_passed_on: bool) -> Result<()> {
    let is_read = matches!(target.verb, Verb::Get | Verb::List | Verb::Watch);
    let limit = match is_passed_on {
        true => "connects to no node or pod",
        false if is_read || REVIEWS.contains(&target.group.as_str()) => return Ok(()),
        false => "is read-only",
    };
    let message =
        format!("this server shows the cluster as it was at revision {}, and {limit}", keys.revision());
    Err(Status { message, ..Status::method_not_allowed() })
}
