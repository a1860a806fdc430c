//! Warns if the cluster lists this member at other peer URLs than it advertises. After the first start the flag has no
//! effect, so a member that was restored with the wrong URL runs well until others try to reach it.

use node::{Caller, NodeHandle};
use proto::etcdserverpb as pb;
use telemetry::log;

/// What a member advertises if no flag says otherwise. Many members are restarted without the flag.
const DEFAULT_URL: &str = "http://localhost:2380";

pub(crate) fn check_peer_urls(handle: &NodeHandle, advertised: &[String]) {
    if advertised == [DEFAULT_URL] {
        return;
    }
    let Some(own) = own_entry(handle) else { return };
    if !own.peer_ur_ls.iter().any(|url| advertised.contains(url)) {
        let advertised = advertised.join(",");
        let cure = format!("mainstay etcdctl member update {:x} --peer-urls {advertised}", own.id);
        log!(Warn, "the cluster lists this member at other peer URLs than it advertises",
            "listed" => own.peer_ur_ls.join(","), "advertised" => advertised, "if-the-list-is-wrong" => cure);
    }
}

/// `None` if the member has stopped.
fn own_entry(handle: &NodeHandle) -> Option<pb::Member> {
    let port = handle.port();
    let request = pb::MemberListRequest { linearizable: false };
    let list = port.block_on(port.member_list(Caller::internal(), request)).ok()?;
    list.members.into_iter().find(|member| member.id == handle.summary().member_id.0)
}
