//! Finds out what a cluster that is made from a survivor lacks. The survivor is never taken for current: it may have stopped
//! long before the others.

use advice::{Advice, Cluster, advice, mainstay};
use backup::{Archive, Beyond, Survived, Time};
use etcdutl::Survivor;

use super::{judge::label, steps};
use crate::{
    commands::{
        backup::doubts::{Doubts, in_backup},
        encryption,
    },
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, quoted, shown},
};

/// What a survivor's files and its backups show.
pub(super) struct Comparison {
    /// Sentences about the writes that a recovery is known to lose.
    pub(super) losses: Vec<String>,
    /// The locations that have newer data.
    newer: Vec<String>,
    /// The highest known revision, and when it was written.
    pub(super) newest: (i64, Option<Time>),
}

impl Comparison {
    /// # Errors
    /// When writes would be lost, and the operator has not chosen that.
    pub(super) fn check_accepted(&self, context: &Context, survivor: &Survivor) -> Done {
        if self.losses.is_empty() || context.flags.get(flag::ACCEPT_LOSS) {
            self.losses.iter().for_each(|loss| output::eprint_text(&format!("Warning: {loss}\n")));
            return Ok(());
        }
        let name = if survivor.name.is_empty() { "default" } else { &survivor.name };
        let urls = survivor.itself().into_iter().flat_map(|own| &own.peer_urls);
        let cluster = quoted(&urls.map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(","));
        let dir = quoted(&format!("{}.restored", survivor.data_dir.trim_end_matches('/')));
        let (name, key) = (quoted(name), encryption::key_flags(context));
        // A context has the key of its backup. Any other flag of the connection would only change the member's name.
        let named = context.named().map(|entry| Cluster::default().with_flag(flag::CONTEXT.0, &entry.name));
        let restore = |location: &String| {
            let from = quoted(location);
            let command = mainstay!(
                "restore --from {from} --data-dir {dir} --name {name} --initial-cluster {cluster}{key}"
            );
            ("to restore the backup instead", command.render(&named.clone().unwrap_or_default()))
        };
        let accept = context.retyped("recover apply", &[(flag::ACCEPT_LOSS.0, "true")]);
        let choices = self.newer.iter().map(restore).chain([("to do without those writes", accept)]);
        Err(Failed::in_doubt(&self.losses.join("; "), choices))
    }
}

/// Says what the new cluster may lack, or should not have, and returns what it is known to lack.
pub(super) async fn report(context: &Context, survivor: &Survivor) -> Comparison {
    let now = backup::clock().0 / 1000;
    let name = label(&survivor.name, &survivor.id);
    output::eprint_text(&format!("{}\n", steps::age(survivor, now)));
    let written = Some(Time(survivor.written.saturating_mul(1000))).filter(|time| time.0 > 0);
    let mut found =
        Comparison { losses: Vec::new(), newer: Vec::new(), newest: (survivor.revision, written) };
    let mut damage = steps::damage_warning(survivor);
    found.losses.extend(damage.take_if(|_| survivor.dropped > 0));
    // The context's location is the one that is right for this machine.
    let mut locations = Vec::from_iter(context.named().and_then(|entry| entry.backup.clone()));
    locations.extend(survivor.backups.locations.iter().cloned());
    let mut failures = Vec::new();
    let mut compared = Vec::new();
    for url in locations {
        match in_backup(context, &url, comparing(survivor)).await {
            Ok(one) if compared.contains(&one) => {}
            Ok(one) => compared.push(one),
            Err(failed) => failures.push(format!("{}: {}", shown(url.as_bytes()), failed.what)),
        }
    }
    for (url, (beyond, newest)) in &compared {
        let location = shown(url.as_bytes());
        // A restore counts from the backup's time, and the later of the two attempts must begin higher.
        if let Some((revision, time)) = newest.filter(|_| *beyond != Beyond::Unrelated) {
            found.newest = (found.newest.0.max(revision), time.or(found.newest.1));
        }
        let what = match *beyond {
            Beyond::Nothing(last) => {
                output::eprint_text(&format!(
                    "The backup at {location} ends at revision {last}, and has nothing that {name} lacks.\n"
                ));
                continue;
            }
            Beyond::Unrelated => {
                failures.push(format!("{location}: it holds no backup of this cluster"));
                continue;
            }
            Beyond::Writes(last, time) => {
                let until = time.map(|time| format!(", until {time}")).unwrap_or_default();
                format!("revisions {} to {last}{until}", survivor.revision + 1)
            }
            Beyond::Users => "a later change of users, roles or permissions".to_owned(),
            Beyond::Successor => "the writes of a later cluster (unless that was a practice copy)".to_owned(),
        };
        found.losses.push(format!(
            "the backup at {location} is newer than {name}: it has {what}, which this recovery loses"
        ));
        found.newer.push(url.clone());
    }
    if compared.iter().all(|(_, (beyond, _))| *beyond == Beyond::Unrelated) || !failures.is_empty() {
        let why = if failures.is_empty() { "its data names none".to_owned() } else { failures.join("; ") };
        context.tell(advice!(
            "Not checked: whether a backup is newer than {name}: {why}. `{}` has its last revision\n",
            mainstay!("backup show --from BACKUP")
        ));
    }
    let is_secure = |url: &String| url.starts_with("https://");
    let mut urls =
        survivor.members.iter().flat_map(|member| member.peer_urls.iter().chain(&member.client_urls));
    // The first revocation may be among the lost writes.
    let may_lack_revocations = survivor.uses.revocations || !found.losses.is_empty() && urls.any(is_secure);
    Doubts {
        newer: Vec::from_iter(damage.map(Advice::from)),
        leased: Some((survivor.claims, format!("and nothing is known after revision {}", survivor.revision))),
        revoked_after: may_lack_revocations.then(|| format!("the last write of {name}")),
    }
    .print(context);
    found
}

/// Finds what a backup has beyond the survivor, and its [`Archive::newest_revision`].
fn comparing(survivor: &Survivor) -> impl FnOnce(&Archive) -> (Beyond, Option<(i64, Option<Time>)>) + use<> {
    let Survivor { cluster, revision, backups, .. } = survivor.clone();
    move |archive| {
        let users = (backups.auth_revision, backups.auth_enabled);
        let member = Survived { cluster: &cluster, owners: &backups.owners, revision, users };
        (archive.beyond(member), archive.newest_revision())
    }
}
