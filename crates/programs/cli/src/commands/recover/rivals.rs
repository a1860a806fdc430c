//! Refuses a recovery while the old cluster, or another one made from it, still runs.

use advice::{advice, mainstay};
use etcdutl::{Peer, Survivor};
use proto::etcdserverpb as pb;
use survey::remains::{self, Trace};

use super::judge::label;
use crate::{
    context::Context,
    fail::{Done, Failed},
    output::{self, quoted},
};

/// Returns what `plan` only warns of, and `apply` must not ignore: a process that may be a member with newer data.
///
/// # Errors
/// When the old cluster works, or another survivor has become a new cluster.
pub(super) async fn check(context: &Context, survivor: &Survivor) -> Done<Option<Failed>> {
    let id = |text: &str| u64::from_str_radix(text, 16).unwrap_or_default();

    let listed = |member: &Peer| pb::Member {
        id: id(&member.id),
        name: member.name.clone(),
        peer_ur_ls: member.peer_urls.clone(),
        client_ur_ls: member.client_urls.clone(),
        is_learner: member.learner,
    };
    let members: Vec<_> = survivor.members.iter().map(listed).collect();
    let traces = remains::find(id(&survivor.cluster), &members, &context.settings()?).await;
    let mut found: Vec<_> = survivor.members.iter().zip(traces).collect();
    // The directory may be a copy of a member that runs. Whatever else has taken the survivor's own addresses is no rival.
    found.retain(|(member, trace)| {
        member.id != survivor.id || matches!(trace, Trace::Led { .. } | Trace::Peer { .. })
    });
    let doubt = judge(&found, survivor.members.iter().filter(|member| !member.learner).count())?;
    let silent = found.iter().filter(|(_, trace)| *trace == Trace::Silent);
    let silent: Vec<String> = silent.map(|(member, _)| label(&member.name, &member.id)).collect();
    if !silent.is_empty() {
        output::eprint_text(&format!(
            "Warning: no answer from {} at any address. Make sure that they are down, and not only cut off from this machine\n",
            silent.join(", ")
        ));
    }
    Ok(doubt)
}

fn judge(found: &[(&Peer, Trace)], voters: usize) -> Done<Option<Failed>> {
    let works = |what: String| {
        Failed::new(what)
            .next(advice!("`{}`; start this member again, and it catches up", mainstay!("status")))
    };
    let at_peer_urls =
        found.iter().filter(|(member, trace)| !member.learner && matches!(trace, Trace::Peer { .. }));
    let is_majority = at_peer_urls.count() > voters / 2;
    let mut doubt = None;
    for (member, trace) in found {
        let name = label(&member.name, &member.id);
        doubt = Some(match trace {
            Trace::Silent => continue,
            Trace::Led { url } => return Err(works(format!("{name} answers at {url} and has a leader: the cluster works"))),
            Trace::Peer { url } if is_majority => {
                return Err(works(format!("{name} answers at {url}, and a majority of the members runs: the cluster needs no recovery")));
            }
            Trace::Successor { url } => {
                return Err(Failed::new(format!(
                    "{name} answers at {url} in a new cluster, perhaps made from that member's data"
                ))
                .next(format!(
                    "`--join {}` with an empty directory; or stop the new cluster, if this data is to replace it",
                    quoted(url)
                )));
            }
            Trace::Peer { url } => Failed::new(format!("{name} runs at {url}, and may have a quorum or newer data"))
                .next("stop it if it has no quorum, and make the plan with its data directory, too"),
            Trace::Leaderless { url } => {
                let what = format!(
                    "{name} runs at {url} without a leader, and may have newer data: pass {url} to `recover plan`, too"
                );
                Failed::new(what).next("do what that plan says; it may need this member stopped")
            }
            Trace::Unknown { url, why } => Failed::new(format!(
                "a process listens at {url}, the address of {name}, but does not report whether it has a quorum: {why}"
            ))
            .next("--cacert, --cert and --key with the files of this cluster; or stop what runs there"),
        });
    }
    Ok(doubt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_silence_lets_a_recovery_go_on() {
        let member = Peer::default();
        let peer = || Trace::Peer { url: String::new() };
        for (traces, expected) in [
            ([Trace::Silent, Trace::Silent], Ok(false)),
            ([peer(), Trace::Silent], Ok(true)),
            ([Trace::Unknown { url: String::new(), why: String::new() }, Trace::Silent], Ok(true)),
            ([peer(), peer()], Err(())),
            ([Trace::Silent, Trace::Led { url: String::new() }], Err(())),
        ] {
            let found = traces.clone().map(|trace| (&member, trace));
            assert_eq!(judge(&found, 3).map(|doubt| doubt.is_some()).map_err(drop), expected, "{traces:?}");
        }
    }
}
