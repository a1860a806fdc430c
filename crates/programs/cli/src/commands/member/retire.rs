//! Takes the permissions of root from the certificate of a member that is removed.

use client::Client;
use doctor::Authorities;
use keyspace::Own;
use proto::etcdserverpb as pb;
use routes::Route;

use crate::{commands::reports, fail::Done, output::quoted};

/// Writes the key that members read, if they have `--certs-dir` and certificates with their own names. Returns whether it
/// did. The key has no effect while the cluster lists the member, so it may be written before a removal that fails.
pub(super) async fn mark(client: &Client, member: &pb::Member, members: &[pb::Member]) -> Done<bool> {
    if member.name.is_empty() || member.peer_ur_ls.iter().all(|url| !url.starts_with("https://")) {
        return Ok(false);
    }
    let reports = reports::ask_endpoints::<Authorities>(client.settings(), Route::Authorities).await;
    let mut names = reports.into_iter().filter_map(|report| report.member_name);
    if !names.any(|name| members.iter().any(|one| one.name == name)) {
        return Ok(false);
    }
    client.put(pb::PutRequest { key: key(&member.name).into(), ..Default::default() }).await?;
    Ok(true)
}

/// Takes the mark back.
pub(super) async fn unmark(client: &Client, name: &str) -> Done {
    client.delete(pb::DeleteRangeRequest { key: key(name).into(), ..Default::default() }).await?;
    Ok(())
}

/// The command that takes the mark back.
pub(super) fn undo(name: &str) -> String {
    format!("`mainstay del {}`", quoted(&key(name)))
}

fn key(name: &str) -> String {
    format!("{}{name}", Own::Removal.prefix())
}

pub(super) fn advice(name: &str) -> String {
    format!(
        "its certificate is no longer a member's. If the machine is given away, also run `mainstay cert revoke {}`;\n\
         to let it join again, run {}\n",
        quoted(name),
        undo(name)
    )
}
