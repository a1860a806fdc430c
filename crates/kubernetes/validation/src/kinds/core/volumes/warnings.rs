//! Warnings about volumes: sources that no kubelet mounts any more, and conflicting file paths.

use golang::quote;
use kube_model::api::core_v1::{KeyToPath, Volume, VolumeProjection};

use crate::{
    kinds::core::{claim, union::sibling},
    prelude::*,
};

/// How many files of a volume are compared with each other.
const FILES_COMPARED_MAX: usize = 256;
const OVERLAPS_MAX: usize = 32;

/// Warns about the sources that were removed from both pods and persistent volumes. The fields have the same names in
/// both kinds.
pub(crate) fn removed_disks(source: Volume<'_>, w: &mut Warnings) {
    removed(source.photon_persistent_disk().node(), 11, 16, w);
    removed(source.scale_io().node(), 16, 22, w);
    if let Some(disk) = source.storageos().given() {
        removed(disk.node().at(&sibling(disk, "storageOS")), 22, 25, w);
    }
    removed(source.glusterfs().node(), 25, 26, w);
    removed(source.cephfs().node(), 28, 31, w);
    removed(source.rbd().node(), 28, 31, w);
}

fn removed(source: Node<'_>, deprecated: u8, removed: u8, w: &mut Warnings) {
    if source.is_set() {
        w.at(source, format!("deprecated in v1.{deprecated}, non-functional in v1.{removed}+"));
    }
}

pub(crate) fn warn(volume: Volume<'_>, w: &mut Warnings) {
    removed_disks(volume, w);
    removed(volume.flocker().node(), 22, 25, w);
    removed(volume.quobyte().node(), 22, 25, w);
    if volume.git_repo().is_set() {
        w.at(volume.git_repo(), "deprecated in v1.11, and disabled by default in v1.33+");
    }
    claim::warn_of_fractions(volume.ephemeral().volume_claim_template().spec(), w);

    let name = volume.name().get();
    let plain =
        |items: List<'_, KeyToPath<'_>>| items.iter().map(|item| File::new(item.path(), "")).collect();
    let (what, files): (String, Vec<File>) = if let Some(secret) = volume.secret().given() {
        (format!("Secret {}", quote(secret.secret_name().get())), plain(secret.items()))
    } else if let Some(map) = volume.config_map().given() {
        (format!("ConfigMap {}", quote(map.name().get())), plain(map.items()))
    } else if let Some(facts) = volume.downward_api().given() {
        ("DownwardAPI".to_owned(), facts.items().iter().map(|file| File::new(file.path(), "")).collect())
    } else {
        let sources = volume.projected().sources();
        if sources.iter().any(|source| source.members().next().is_none()) {
            w.add(format!("volume {} (Projected) has no sources provided", quote(name)));
        }
        ("Projected".to_owned(), sources.iter().flat_map(projected_files).take(FILES_COMPARED_MAX).collect())
    };
    let files = &files[..files.len().min(FILES_COMPARED_MAX)];
    let pairs = files
        .iter()
        .enumerate()
        .flat_map(|(index, file)| files[..index].iter().map(move |other| (file, other)));
    for (file, other) in
        pairs.filter(|(file, other)| file.contains(other) || other.contains(file)).take(OVERLAPS_MAX)
    {
        w.add(format!(
            "volume {} ({what}): overlapping paths: {} with {}",
            quote(name),
            file.shown,
            other.shown
        ));
    }
}

struct File {
    path: String,
    shown: String,
}

impl File {
    fn new(path: Text<'_>, source: &str) -> File {
        let path = path.get().trim_end_matches('/').to_owned();
        let shown = if source.is_empty() { quote(&path) } else { format!("{} ({source})", quote(&path)) };
        File { path, shown }
    }

    fn contains(&self, other: &File) -> bool {
        other.path.strip_prefix(&self.path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

fn projected_files(source: VolumeProjection<'_>) -> Vec<File> {
    let secret = source.secret();
    let map = source.config_map();
    let bundle = source.cluster_trust_bundle();
    let certificate = source.pod_certificate();
    let mut files = Vec::new();
    let mut add = |path: Text<'_>, source: &str| {
        if path.is_set() && files.len() < FILES_COMPARED_MAX {
            files.push(File::new(path, source));
        }
    };
    let of_secret = format!("Secret {}", quote(secret.name().get()));
    let of_map = format!("ConfigMap {}", quote(map.name().get()));
    secret.items().iter().for_each(|item| add(item.path(), &of_secret));
    map.items().iter().for_each(|item| add(item.path(), &of_map));
    source.downward_api().items().iter().for_each(|file| add(file.path(), "DownwardAPI"));
    add(source.service_account_token().path(), "ServiceAccountToken");
    add(
        bundle.path(),
        &format!("ClusterTrustBundle {}", quote(bundle.name().opt().unwrap_or(bundle.signer_name().get()))),
    );
    add(certificate.certificate_chain_path(), "PodCertificate chain");
    add(certificate.key_path(), "PodCertificate key");
    add(certificate.credential_bundle_path(), "PodCertificate credential bundle");
    files
}
