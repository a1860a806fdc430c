//! Decides which clusters may write to a target: the first cluster that wrote to it, and clusters created from its
//! data.
//!
//! The first cluster gets an etcd key with a random name, which is recorded in a document in the target. The key's
//! value is a secret that is never stored in the target unencrypted. A cluster that is restored from a backup, or
//! recovered from one member, inherits the key with the data. If the data is older than the key, the cluster is
//! recognised by its rows. Other clusters never have the key, even if the first cluster stopped writing long ago.

use bytes::Bytes;
use os::IgnorePoison;
use proto::etcdserverpb as pb;

use super::rival;
use crate::{
    Cause, Full, age,
    archive::{Archive, document},
    decide::{
        catalogue::{FORMAT, History, Owner},
        follow::Mask,
        names::Name,
        stamp::Origin,
    },
    error::{Error, Result},
    full::{create_document, write_document},
    location::{SeenKey, Target, packing::hexadecimal},
    source::{Now, Source},
    task::blocking,
};

/// Prefix of the keys that allow a cluster to write to targets.
pub(crate) const KEYS: &str = "mainstay/backup/owner/";
/// An operator creates this file to give a target to the next cluster that starts a backup.
const FREE: &str = "owner/free";
/// The number of deltas before which a deleted key is looked for in the cluster's history.
const DELTAS_BACK: usize = 8;

/// Whether a cluster may write to a target.
pub(crate) struct Claim {
    /// `None` if the target has no owner, and this cluster cannot claim the target because the cluster rejects writes.
    owner: Option<Owner>,
    /// The value of the key; `None` when this cluster does not have it.
    secret: Option<Bytes>,
}

pub(crate) fn key(owner: &Owner) -> String {
    format!("{KEYS}{}", owner.key)
}

impl Claim {
    /// Reads the owner of a target. If there is none, this cluster becomes the owner. `remembered` is the name
    /// of the key that the cluster has seen there. It is used again, so that vanished objects fit in when they return.
    ///
    /// # Errors
    /// If the target or the cluster does not answer, or the newest backups in the target belong to another cluster.
    pub(crate) async fn new(
        source: &Source,
        archive: &Archive,
        at: &Now,
        remembered: Option<String>,
    ) -> Result<Claim> {
        let target = &archive.target;
        let known = {
            let target = target.clone();
            match blocking(move || read(&target)).await {
                Err(error) if error.is_caused_by(Cause::Archived) => {
                    Some(replace_archived(source, archive).await?.ok_or(error)?)
                }
                known => known?,
            }
        };
        let owner = match known {
            Some(owner) => owner,
            None => {
                check_unowned(source, archive, at).await?;
                let cluster = format!("{:x}", at.cluster.0);
                let key_name = random()?;
                // All attempts use the same name. Otherwise every attempt would leave a new key behind while the target
                // is not writable.
                let mut key_name =
                    remembered.unwrap_or_else(|| target.claim.get_or_init(|| key_name).clone());
                if rival::is_barred(source, &key_name).await? {
                    // An operator has taken the location from the other cluster, which has the old key too.
                    key_name = random()?;
                }
                let owner = Owner { format: FORMAT, time: at.time, cluster, key: key_name };
                // The key is written first: an owner document without the key would lock this cluster out.
                if source.value(&key(&owner)).await?.is_none()
                    && !source.put(&key(&owner), &random()?).await?
                {
                    return Ok(Claim { owner: None, secret: None });
                }
                let (target, cluster) = (target.clone(), at.cluster);
                let take = move || {
                    let created = create(&target, owner.clone())?;
                    // To hand the location over is to name the successor.
                    if created == owner && target.read(FREE).is_ok() {
                        crate::confirm_successor(&target, cluster, None)?;
                    }
                    Ok(created)
                };
                blocking(take).await?
            }
        };
        let secret = secret(source, archive, &key(&owner), at).await?;
        Ok(Claim { owner: Some(owner), secret })
    }

    /// Stamps new objects as the owner's, and masks checksums with the secret, if this cluster has it.
    pub(crate) fn mask(&self, mut target: Target) -> Target {
        target.origin = self.owner.as_ref().map(|owner| Origin::of_owner(&owner.key));
        self.secret.as_ref().map_or(target.clone(), |secret| target.masked(Mask::new(secret)))
    }

    /// Writes the owner's key if it is missing. Must only be called if the cluster continues its own history in the
    /// target, or was created from the target's data.
    pub(crate) async fn renew(mut self, source: &Source, target: Target) -> Result<Target> {
        if self.secret.is_none()
            && let Some(owner) = &self.owner
        {
            let secret = random()?;
            if source.put(&key(owner), &secret).await? {
                self.secret = Some(secret.into());
            }
        }
        Ok(self.mask(target))
    }

    /// Returns the target if the cluster may begin a new lineage there.
    ///
    /// # Errors
    /// If the target belongs to another cluster, or if the target or the cluster does not answer.
    pub(crate) async fn begin(self, source: &Source, archive: Archive, at: &Now) -> Result<Target> {
        let Err(refused) = self.check(&archive.target) else { return Ok(archive.target) };
        if !is_descendant(source, family(&archive, self.owner.as_ref()), at).await? {
            return Err(refused);
        }
        self.renew(source, archive.target).await
    }

    /// Fails if the cluster does not have the owner's key.
    fn check(&self, target: &Target) -> Result<()> {
        let (Some(Owner { cluster, time, .. }), None) = (&self.owner, &self.secret) else { return Ok(()) };
        Err(Error::Foreign {
            url: target.url().to_owned(),
            action: "it belongs to another cluster".to_owned(),
            reason: format!(
                "cluster {cluster} has written there since {time}, and each cluster needs its own location. If this cluster has replaced it permanently, rename {} there to {FREE}",
                Name::Owner
            ),
        })
    }
}

/// Whether a location belongs to a cluster, so that a new, empty one could not write there.
///
/// # Errors
/// `Target`.
pub fn is_owned(target: &Target) -> Result<bool> {
    let objects = target.list()?;
    let has = |name: &str| objects.iter().any(|object| object.name == name);
    let has_backup = objects.iter().any(|object| matches!(Name::parse(&object.name), Some(Name::Seal(_))));
    Ok(has(&Name::Owner.to_string()) || has_backup && !has(FREE))
}

/// Fails if a target without an owner belongs to another cluster, unless this cluster was created from its data.
async fn check_unowned(source: &Source, archive: &Archive, at: &Now) -> Result<()> {
    let checked = {
        let archive = archive.clone();
        let at = *at;
        blocking(move || check_free(&archive, at)).await
    };
    if checked.is_err() && is_descendant(source, family(archive, None), at).await? {
        return Ok(());
    }
    checked
}

/// The backups of the owner, and of clusters that were restored from those backups. An operator may have reassigned the
/// target, so earlier backups can belong to other clusters. If there is no owner, the cluster that wrote last counts as
/// the owner.
fn family(archive: &Archive, owner: Option<&Owner>) -> Archive {
    let mut archive = archive.clone();
    let lineages = &mut archive.catalogue.lineages;
    let cluster = |history: &History| format!("{:x}", history.lineage.cluster.0);
    let owner = owner.map(|owner| owner.cluster.clone()).or_else(|| lineages.last().map(cluster));
    let others = lineages.iter().take_while(|history| owner != Some(cluster(history))).count();
    lineages.drain(..others);
    archive
}

/// Whether a cluster without the owner's key was restored from these backups, which may predate the key.
async fn is_descendant(source: &Source, archive: Archive, at: &Now) -> Result<bool> {
    let keys = {
        let archive = archive.clone();
        let revision = at.revision;
        blocking(move || Ok(archive.changed_keys(revision))).await?
    };
    let mut rows = Vec::new();
    for key in &keys {
        rows.extend(source.row(key).await?);
    }
    blocking(move || Ok(archive.has_rows(&rows, keys.len()))).await
}

/// Fails if a target without an owner belongs to another cluster, namely the last cluster that wrote there. Earlier
/// releases recorded no owner, and the last writer's cluster may still exist even if it has stopped writing. An empty
/// cluster with the old addresses has the same id, but not the same revisions.
fn check_free(archive: &Archive, at: Now) -> Result<()> {
    let is_same = |newest: &History| {
        let mut revisions =
            newest.fulls.iter().map(Full::revision).chain(newest.deltas.iter().map(|delta| delta.last));
        newest.lineage.cluster == at.cluster && revisions.all(|revision| revision <= at.revision)
    };
    let newest = archive.catalogue.lineages.last();
    let target = &archive.target;
    let Some(newest) = newest.filter(|newest| !is_same(newest)) else { return Ok(()) };
    match target.read(FREE) {
        Err(Error::Gone { .. }) => Err(Error::Foreign {
            url: target.url().to_owned(),
            action: "it belongs to another cluster".to_owned(),
            reason: format!(
                "cluster {:x} has written there, with data that this cluster does not have, and each cluster needs its own location. If this cluster has replaced it permanently, create the empty file {FREE} there",
                newest.lineage.cluster.0
            ),
        }),
        free => free.map(|_| ()),
    }
}

/// The owner of a target, if there is one.
pub(crate) fn read(target: &Target) -> Result<Option<Owner>> {
    match document(target, &Name::Owner) {
        Err(Error::Gone { .. }) => Ok(None),
        known => known.map(Some),
    }
}

/// The value of the owner's key, which is put back if a deletion of all keys has taken it. The checksums of an encrypted
/// backup are masked with it, so no other value lets the cluster continue.
async fn secret(source: &Source, archive: &Archive, key: &str, at: &Now) -> Result<Option<Bytes>> {
    let seen_key = || archive.target.seen_key.lock().ignore_poison();
    let mut secret = source.value(key).await?;
    if secret.is_none() {
        let own = archive.catalogue.all().rfind(|history| history.lineage.cluster == at.cluster);
        let newest = own.and_then(History::newest).unwrap_or(0);
        // An empty cluster with the old addresses has the same id, but not the same revisions.
        let is_same = |seen: &SeenKey| {
            seen.key == key && seen.cluster == at.cluster && at.revision >= seen.revision.max(newest)
        };
        secret = seen_key().clone().filter(is_same).map(|seen| seen.secret);
        // The deletion has also taken the writer's lock, so it is in one of the last deltas, or after them.
        let earlier = own
            .into_iter()
            .flat_map(|own| own.deltas.iter().rev().take(DELTAS_BACK).map(|delta| delta.first - 1));
        for revision in [newest].into_iter().chain(earlier).filter(|revision| *revision > 0) {
            if secret.is_none() {
                secret = source.value_at(key, revision).await?;
            }
        }
        if let Some(secret) = &secret {
            source.put(key, &String::from_utf8_lossy(secret)).await?;
        }
    }
    *seen_key() = secret.clone().map(|secret| SeenKey {
        key: key.to_owned(),
        secret,
        cluster: at.cluster,
        revision: at.revision,
    });
    Ok(secret)
}

/// Writes the owner's document again, which a rule of the bucket has archived. `None` unless this cluster has the key with
/// which the newest lineage is stamped.
async fn replace_archived(source: &Source, archive: &Archive) -> Result<Option<Owner>> {
    let lineages = &archive.catalogue.lineages;
    let Some(origin) = lineages.last().and_then(|newest| newest.origin) else { return Ok(None) };
    let request = pb::RangeRequest {
        key: KEYS.as_bytes().into(),
        range_end: client::prefix_end(KEYS.as_bytes()).into(),
        keys_only: true,
        serializable: source.is_without_quorum,
        ..Default::default()
    };
    let pairs = source.client.range(request).await?.kvs;
    let mut names = pairs.iter().filter_map(|pair| std::str::from_utf8(&pair.key).ok()?.strip_prefix(KEYS));
    let name = names.find(|name| Origin::of_owner(name) == origin);
    let first = lineages.iter().find(|history| history.origin == Some(origin));
    let (Some(name), Some(first)) = (name, first) else { return Ok(None) };
    if rival::is_barred(source, name).await? {
        return Ok(None);
    }
    let owner = Owner {
        format: FORMAT,
        time: first.fulls.first().map_or_else(crate::clock, Full::time),
        cluster: format!("{:x}", first.lineage.cluster.0),
        key: name.to_owned(),
    };
    let (target, document) = (archive.target.clone(), owner.clone());
    // If it cannot be replaced, the next writer finds the owner in the same way.
    let _ = blocking(move || write_document(&target, &Name::Owner, &document)).await;
    Ok(Some(owner))
}

/// Records the owner of a target. Returns the existing owner if another process was faster.
fn create(target: &Target, owner: Owner) -> Result<Owner> {
    if create_document(target, &Name::Owner, &owner)? { Ok(owner) } else { document(target, &Name::Owner) }
}

/// A random string that cannot be guessed.
fn random() -> Result<String> {
    let bytes = age::random::<16>().map_err(|error| Error::Misused(error.to_string()))?;
    Ok(hexadecimal(&bytes))
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::{
        Time,
        decide::names::{DeltaName, Lineage},
    };

    #[test]
    fn silence_does_not_free_a_target_of_an_earlier_version() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let check_at = |cluster, revision| {
            let at = Now { time: Time(5), revision, cluster: ClusterId(cluster) };
            check_free(&Archive::read(&target).unwrap(), at)
        };
        let check = |cluster| check_at(cluster, 9);
        check(2).unwrap();
        let lineage = Lineage { number: 1, cluster: ClusterId(1) };
        let name = DeltaName { lineage, first: 8, last: 9, time: Time(5), is_thinned: false };
        target.write(&Name::Delta(name).to_string(), b"").unwrap();
        check(1).unwrap();
        check_at(1, 2).unwrap_err();
        let refused = check(2).unwrap_err().to_string();
        assert!(refused.contains("belongs to another cluster") && refused.contains(FREE), "{refused}");
        // A cluster that was restored from the first cluster has written there since.
        let lineage = Lineage { number: 2, cluster: ClusterId(3) };
        target.write(&Name::Delta(DeltaName { lineage, ..name }).to_string(), b"").unwrap();
        check(3).unwrap();
        check(1).unwrap_err();
        let archive = Archive::read(&target).unwrap();
        let owned = |cluster: &str| {
            let owner =
                Owner { format: FORMAT, time: Time(5), cluster: cluster.to_owned(), key: String::new() };
            family(&archive, Some(&owner)).catalogue.lineages.len()
        };
        assert_eq!((owned("1"), owned("3"), owned("4")), (2, 1, 0));
        assert_eq!(family(&archive, None).catalogue.lineages.len(), 1);
        target.write(FREE, b"").unwrap();
        check(2).unwrap();
    }

    #[test]
    fn a_target_has_one_owner() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let owner = |cluster: &str| Owner {
            format: FORMAT,
            time: Time(5),
            cluster: cluster.to_owned(),
            key: random().unwrap(),
        };
        assert_eq!(read(&target).unwrap(), None);
        let first = create(&target, owner("a")).unwrap();
        assert_eq!((&*first.cluster, first.key.len()), ("a", 32));
        assert_eq!(create(&target, owner("b")).unwrap(), first);
        assert_eq!(read(&target).unwrap(), Some(first));
        // If the owner cannot be read, no cluster may replace it.
        target.write(&Name::Owner.to_string(), b"").unwrap();
        assert!(matches!(read(&target), Err(Error::Object { .. })));
    }
}
