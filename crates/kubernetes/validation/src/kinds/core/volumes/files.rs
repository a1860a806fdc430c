//! Volumes whose files the kubelet writes: secrets, config maps, the downward API, tokens and certificates.

use std::collections::BTreeSet;

use kube_model::api::core_v1::{
    ClusterTrustBundleProjection, ConfigMapVolumeSource, DownwardAPIVolumeFile, DownwardAPIVolumeSource,
    KeyToPath, PodCertificateProjection, ProjectedVolumeSource, SecretVolumeSource, VolumeProjection,
};

use crate::{
    kinds::core::{internal, pod_spec::environment, signer_name},
    prelude::*,
};

const KEY_TYPES: [&str; 6] = ["RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"];
const HOUR_SECS: i64 = 3600;
const DAY_SECS: i64 = 24 * HOUR_SECS;
const ANNOTATION_BYTES_MAX: usize = 256 * 1024;

pub(super) fn secret(secret: SecretVolumeSource<'_>, e: &mut Errors) {
    e.check(secret.secret_name()).required();
    mode(secret.default_mode(), e);
    items(secret.items(), e);
}

pub(super) fn config_map(map: ConfigMapVolumeSource<'_>, e: &mut Errors) {
    e.check(map.name()).required();
    mode(map.default_mode(), e);
    items(map.items(), e);
}

pub(super) fn downward_api(source: DownwardAPIVolumeSource<'_>, e: &mut Errors) {
    mode(source.default_mode(), e);
    for file in source.items() {
        about_pod(file.at(&source.field_path()), e);
    }
}

fn mode(mode: Int<'_>, e: &mut Errors) {
    e.check(mode).that(
        (0..=0o777).contains(&mode.get()),
        "must be a number between 0 and 0777 (octal), both inclusive",
    );
}

/// Validates the path of a file within its volume. The kubelet keeps its own files under names that start with `..`.
fn file_path(path: Text<'_>, e: &mut Errors) {
    e.check(path).required();
    e.descending_path(path);
    let is_reserved = path.get().starts_with("..") && !path.get().starts_with("../");
    e.check(path).that(!is_reserved, "must not start with '..'");
}

fn items(items: List<'_, KeyToPath<'_>>, e: &mut Errors) {
    for item in items {
        e.check(item.key()).required();
        file_path(item.path(), e);
        mode(item.mode(), e);
    }
}

fn about_pod(file: DownwardAPIVolumeFile<'_>, e: &mut Errors) {
    file_path(file.path(), e);
    if let Some(field) = file.field_ref().given() {
        environment::field(field, &environment::FILE_FIELDS, e);
        if file.resource_field_ref().is_set() {
            e.invalid_value(
                file,
                "resource",
                "fieldRef and resourceFieldRef can not be specified simultaneously",
            );
        }
    } else if let Some(resource) = file.resource_field_ref().given() {
        if e.check(resource.container_name()).required().ok() {
            environment::resource(resource, e);
        }
    } else {
        e.required(file, "one of fieldRef and resourceFieldRef is required");
    }
    mode(file.mode(), e);
}

pub(super) fn projected(volume: ProjectedVolumeSource<'_>, e: &mut Errors) {
    mode(volume.default_mode(), e);
    let mut paths = BTreeSet::new();
    for source in volume.sources() {
        projection(source, volume, e);
        for (path, shown) in exclusive_paths(source) {
            if !paths.insert(path.get()) {
                e.invalid_value(volume, shown, "conflicting duplicate paths");
            }
        }
        if source.members().count() > 1 {
            e.forbidden(source, "may not specify more than 1 volume type per source");
        }
    }
}

fn projection<'a>(source: VolumeProjection<'a>, volume: ProjectedVolumeSource<'a>, e: &mut Errors) {
    let secret = source.secret().given().map(|secret| (secret.name(), secret.items()));
    let map = source.config_map().given().map(|map| (map.name(), map.items()));
    for (name, keys) in secret.into_iter().chain(map) {
        e.check(name).required();
        items(keys, e);
    }
    for file in source.downward_api().items() {
        about_pod(file.at(&source.downward_api().field_path()), e);
    }
    if let Some(token) = source.service_account_token().given() {
        token_lifetime(token.expiration_seconds(), e);
        file_path(token.at(&volume.field_path()).path(), e);
    }
    if let Some(bundle) = source.cluster_trust_bundle().given() {
        trust_bundle(bundle, e);
    }
    if let Some(certificate) = source.pod_certificate().given() {
        pod_certificate(certificate, e);
    }
}

/// The file paths that must be unique across all sources, each with the value that an error shows. The path of a
/// service account token is exempt.
fn exclusive_paths<'a>(source: VolumeProjection<'a>) -> Vec<(Text<'a>, Text<'a>)> {
    let secret = source.secret();
    let map = source.config_map();
    let certificate = source.pod_certificate();
    let of_secret = secret.items().iter().map(|item| (item.path(), secret.name()));
    let of_map = map.items().iter().map(|item| (item.path(), map.name()));
    let others = source.downward_api().items().iter().map(|file| file.path()).chain([
        certificate.credential_bundle_path(),
        certificate.key_path(),
        certificate.certificate_chain_path(),
    ]);
    let bundle = source.cluster_trust_bundle().given().map(|bundle| (bundle.path(), bundle.path()));
    let given =
        of_secret.chain(of_map).chain(others.map(|path| (path, path))).filter(|(path, _)| path.is_set());
    given.chain(bundle).collect()
}

/// Validates how long a token of a service account is valid.
pub(crate) fn token_lifetime(seconds: Int<'_>, e: &mut Errors) {
    e.check(seconds)
        .that(seconds.get() >= 600, "may not specify a duration less than 10 minutes")
        .that(seconds.get() <= 1 << 32, "may not specify a duration larger than 2^32 seconds");
}

fn trust_bundle(bundle: ClusterTrustBundleProjection<'_>, e: &mut Errors) {
    let name = bundle.name();
    let signer = bundle.signer_name();
    match (name.is_set(), signer.is_set()) {
        (true, true) => internal::invalid(e, bundle, "only one of name and signerName may be used"),
        (false, false) => e.required(bundle, "either name or signerName must be specified"),
        (true, false) => {
            if name.is_empty() {
                e.required(name, "must be a valid object name");
            }
            // The name of a signer's bundle starts with the signer's name, with colons in place of slashes.
            for problem in Format::DnsSubdomain.problems(name.get().rsplit(':').next().unwrap_or_default()) {
                e.invalid(name, format!("not a valid clustertrustbundlename: {problem}"));
            }
            e.check(bundle.label_selector()).that(false, "labelSelector must be unset if name is specified");
        }
        (false, true) => {
            if signer.is_empty() {
                e.required(signer, "must be a valid signer name");
            }
            signer_name::validate(signer, e);
            e.label_selector(bundle.label_selector());
        }
    }
    file_path(bundle.path(), e);
}

fn pod_certificate(certificate: PodCertificateProjection<'_>, e: &mut Errors) {
    signer_name::validate(certificate.signer_name(), e);
    let annotations = certificate.user_annotations();
    for key in annotations.keys().map(str::to_lowercase) {
        let problems = Format::QualifiedName.problems(&key);
        if problems.is_empty() && !key.contains('/') {
            e.invalid_value(
                annotations,
                key.as_str(),
                r#"must be a domain-prefixed key (such as "acme.io/foo")"#,
            );
        }
        for problem in problems {
            e.invalid_value(annotations, key.as_str(), problem);
        }
    }
    if annotations.iter().map(|(key, value)| key.len() + value.get().len()).sum::<usize>()
        > ANNOTATION_BYTES_MAX
    {
        e.too_long(annotations, ANNOTATION_BYTES_MAX);
    }
    e.check(certificate.key_type()).one_of(&KEY_TYPES);
    let domain = certificate.signer_name().get().split('/').next().unwrap_or_default();
    let is_of_kubernetes = domain == "kubernetes.io" || domain.ends_with(".kubernetes.io");
    let lifetime = certificate.max_expiration_seconds();
    let longest = if is_of_kubernetes { DAY_SECS } else { 91 * DAY_SECS };
    e.check(lifetime)
        .that(
            lifetime.get() >= HOUR_SECS,
            format!("if provided, maxExpirationSeconds must be >= {HOUR_SECS}"),
        )
        .that(lifetime.get() <= longest, format!("if provided, maxExpirationSeconds must be <= {longest}"));
    let paths =
        [certificate.credential_bundle_path(), certificate.key_path(), certificate.certificate_chain_path()];
    for path in paths.into_iter().filter(|path| path.is_set()) {
        file_path(path, e);
    }
    if paths.iter().all(|path| !path.is_set()) {
        e.required(
            certificate,
            "specify at least one of credentialBundlePath, keyPath, and certificateChainPath",
        );
    }
}
