//! Defaults of a pod spec that depend on other fields, and the fields of disabled features.

use kube_model::api::core_v1::{ContainerMut, PodSpec, PodSpecMut, ProbeMut, VolumeMut};

use crate::{
    kinds::core::{claim, resources},
    prelude::*,
};

/// Changes the containers of all three kinds.
pub(crate) fn each_container(mut spec: PodSpecMut<'_>, mut change: impl FnMut(ContainerMut<'_>)) {
    spec.init_containers().into_iter().for_each(&mut change);
    spec.containers().into_iter().for_each(&mut change);
    spec.ephemeral_containers().into_iter().for_each(|container| change(container.cast()));
}

/// An image with the tag `latest`, or without tag and digest, is always pulled.
fn pull_policy(image: &str) -> &'static str {
    let (name, digest) = image.split_once('@').map_or((image, None), |(name, digest)| (name, Some(digest)));
    let (repository, tag) = match name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')) {
        Some((repository, tag)) => (repository, Some(tag)),
        None => (name, None),
    };
    let is_latest = tag.map_or(digest.is_none(), |tag| tag == "latest");
    if is_latest && is_repository(repository) && digest.is_none_or(is_digest) {
        "Always"
    } else {
        "IfNotPresent"
    }
}

fn is_digest(digest: &str) -> bool {
    let (algorithm, sum) = digest.split_once(':').unwrap_or_default();
    matches!((algorithm, sum.len()), ("sha256", 64) | ("sha384", 96) | ("sha512", 128))
        && sum.bytes().all(|c| c.is_ascii_hexdigit())
}

/// Whether an image name is well-formed. A malformed name counts as having no tag.
fn is_repository(name: &str) -> bool {
    const BYTES_MAX: usize = 255;
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_component = |part: &str| {
        part.starts_with(is_plain)
            && part.ends_with(is_plain)
            && part
                .split(is_plain)
                .all(|joint| matches!(joint, "." | "_" | "__") || joint.bytes().all(|c| c == b'-'))
    };
    let is_registry = |host: &str| {
        let (host, port) = host.rsplit_once(':').unwrap_or((host, "0"));
        let is_host = host.starts_with('[') || Format::DnsSubdomain.fits(&host.to_ascii_lowercase());
        is_host && !port.is_empty() && port.bytes().all(|c| c.is_ascii_digit())
    };
    let path = name.split_once('/').filter(|(host, _)| is_registry(host)).map_or(name, |(_, path)| path);
    // 64 hexadecimal digits would be the ID of an image.
    let is_id = name.len() == 64 && name.bytes().all(|c| c.is_ascii_hexdigit());
    let implied = if name.contains('/') { "" } else { "library/" };
    !is_id && implied.len() + path.len() <= BYTES_MAX && path.split('/').all(is_component)
}

pub(crate) fn fill_in(mut spec: PodSpecMut<'_>) {
    let read = spec.read();
    if let Some(account) =
        read.service_account_name().opt().or(read.service_account().opt()).map(str::to_owned)
    {
        spec.service_account_name().set(&account);
        spec.service_account().set(&account);
    }
    each_container(spec.reborrow(), |mut container| {
        if !container.image_pull_policy().is_set() {
            let policy = pull_policy(container.read().image().get());
            container.image_pull_policy().set(policy);
        }
        resources::round_up_requirements(container.resources());
    });
    resources::round_up_requirements(spec.resources());
    resources::round_up(spec.overhead());
    for mut volume in spec.volumes() {
        if volume.read().as_volume_source().members().next().is_none() {
            volume.empty_dir().ensure();
        }
        if volume.image().is_set() {
            let policy = pull_policy(volume.read().image().reference().get());
            volume.image().pull_policy().set_default(policy);
        }
        claim::round_up(volume.ephemeral().volume_claim_template().spec());
    }
}

/// Drops the fields of features that Kubernetes disables by default. They are kept if the stored spec has them, because
/// dropping them would either be refused or replace all pods of a workload.
pub(crate) fn drop_disabled(spec: PodSpecMut<'_>, old: Option<PodSpec<'_>>) {
    let is_in_use = old.is_some_and(|old| {
        let mut stored = old.json().clone();
        drop_from_spec(PodSpecMut::of(&mut stored));
        stored != *old.json()
    });
    if !is_in_use {
        drop_from_spec(spec);
    }
}

/// Their mounts go with them.
fn drop_image_volumes(mut spec: PodSpecMut<'_>) {
    let images = spec.read().volumes().iter().filter(|volume| volume.image().is_set());
    let names: Vec<String> = images.map(|volume| volume.name().get().to_owned()).collect();
    if names.is_empty() {
        return;
    }
    spec.volumes().retain(|volume| !volume.image().is_set());
    let is_kept = |name: &str| !names.iter().any(|image| image == name);
    for mut container in spec.containers() {
        container.volume_mounts().retain(|mount| is_kept(mount.name().get()));
    }
    for mut container in spec.init_containers() {
        container.volume_mounts().retain(|mount| is_kept(mount.name().get()));
    }
    for mut container in spec.ephemeral_containers() {
        container.volume_mounts().retain(|mount| is_kept(mount.name().get()));
    }
}

/// Only the policy that makes a sidecar is older than the gate.
fn drop_restart_policies(mut spec: PodSpecMut<'_>) {
    for mut container in spec.containers() {
        container.restart_policy().clear();
    }
    for mut container in spec.init_containers() {
        if container.read().restart_policy() != "Always" {
            container.restart_policy().clear();
        }
    }
    for mut container in spec.ephemeral_containers() {
        container.restart_policy().clear();
    }
}

fn drop_from_spec(mut spec: PodSpecMut<'_>) {
    spec.scheduling_group().clear();
    spec.eviction_responders().clear();
    if !release::is_on("ImageVolume") {
        drop_image_volumes(spec.reborrow());
    }
    if !release::is_on("ContainerRestartRules") {
        drop_restart_policies(spec.reborrow());
    }
    spec.volumes().into_iter().for_each(drop_from_volume);
    each_container(spec, |mut container| {
        if container.lifecycle().stop_signal().is_set() {
            container.lifecycle().stop_signal().clear();
            if container.read().lifecycle().members().next().is_none() {
                container.lifecycle().clear();
            }
        }
        container.lifecycle().post_start().http_get().protocol().clear();
        container.lifecycle().pre_stop().http_get().protocol().clear();
        drop_from_probe(container.liveness_probe());
        drop_from_probe(container.readiness_probe());
        drop_from_probe(container.startup_probe());
        container.volume_mounts().into_iter().for_each(|mut mount| mount.bind_mount_options().clear());
    });
}

fn drop_from_probe(mut probe: ProbeMut<'_>) {
    probe.http_get().protocol().clear();
    probe.grpc().mode().clear();
}

fn drop_from_volume(mut volume: VolumeMut<'_>) {
    volume.empty_dir().mode().clear();
    volume.secret().default_user().clear();
    volume.secret().items().into_iter().for_each(|mut item| item.user().clear());
    volume.config_map().default_user().clear();
    volume.config_map().items().into_iter().for_each(|mut item| item.user().clear());
    volume.downward_api().default_user().clear();
    volume.downward_api().items().into_iter().for_each(|mut item| item.user().clear());
    volume.projected().default_user().clear();
    for mut source in volume.projected().sources() {
        source.secret().items().into_iter().for_each(|mut item| item.user().clear());
        source.config_map().items().into_iter().for_each(|mut item| item.user().clear());
        source.downward_api().items().into_iter().for_each(|mut item| item.user().clear());
        source.service_account_token().user().clear();
        source.cluster_trust_bundle().user().clear();
        source.pod_certificate().user().clear();
    }
}
