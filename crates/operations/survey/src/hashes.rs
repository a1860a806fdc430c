//! Compares the data of the members. Each reads all its keys for that, so only `doctor` does it without a suspicion.

use client::{Client, Reason, Settings};
use doctor::{DataHash, Finding, Kind, Seen, Weight, states};
use proto::etcdserverpb as pb;

use crate::{error::describe, roll};

/// Whether an alarm, or two looks at the revisions, suggest that members differ.
pub(crate) async fn is_suspect(client: &Client, seen: &[Seen], found: &[Finding]) -> bool {
    found.iter().any(|finding| finding.kind == Kind::Corrupt)
        || (doctor::revisions_differ(seen)
            && roll::members(client).await.is_ok_and(|again| doctor::revisions_differ(&again)))
}

/// Adds the result to `found`, in place of what an alarm says.
pub(crate) async fn compare(settings: &Settings, seen: &[Seen], found: &mut Vec<Finding>) {
    let Some(result) = hashes(settings, seen).await else { return };
    if result.kind == Kind::Corrupt {
        found.retain(|finding| finding.kind != Kind::Corrupt);
    }
    found.push(result);
}

/// Compares the data of the members at one revision.
async fn hashes(settings: &Settings, seen: &[Seen]) -> Option<Finding> {
    let revision = states(seen).map(|(_, report)| report.revision).min()?;
    let mut hashes = Vec::new();
    let mut unchecked = None;
    // Learners refuse the call.
    for (one, _) in states(seen).filter(|(one, _)| !one.learner && seen.len() > 1) {
        let asked = async {
            Client::open(&settings.only(&one.endpoint)).await?.hash_kv(pb::HashKvRequest { revision }).await
        };
        match asked.await {
            Ok(reply) => {
                hashes.push(DataHash { member: one.id, compacted: reply.compact_revision, hash: reply.hash });
            }
            // Right after a compaction there is nothing to hash.
            Err(error) if error.reason() == Some(Reason::Compacted) => {}
            Err(error) => {
                let what = format!("the data was not compared: {}", describe(&error));
                let finding = Finding::unchecked(
                    what,
                    one.label(),
                    "run the command as root, with a longer `--timeout`",
                );
                unchecked = Some(Finding { weight: Weight::Note, ..finding });
            }
        }
    }
    doctor::of_hashes(revision, &hashes, seen)
        .filter(|_| !hashes.is_empty() || unchecked.is_none())
        .or(unchecked)
}
