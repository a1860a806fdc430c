//! Cluster trust bundles.

use std::collections::BTreeMap;

use kube_model::api::certificates_v1::{ClusterTrustBundle, ClusterTrustBundleMut};
use pem::Pem;

use crate::{
    kinds::core::signer_name,
    prelude::*,
    x509::{self, Certificate},
};

const BUNDLE_BYTES_MAX: usize = 1 << 20;

pub(super) struct TrustBundles;

impl Strategy for TrustBundles {
    type Object<'a> = ClusterTrustBundle<'a>;
    type Mut<'a> = ClusterTrustBundleMut<'a>;
    const RULES: Rules = Rules::named(Format::PathSegment).standard_finalizers().conditional();

    fn validate_create(bundle: ClusterTrustBundle<'_>, _: &Context<'_>, e: &mut Errors) {
        validate_names(bundle, e);
        anchors(bundle.spec().trust_bundle(), e);
    }

    fn validate_update(
        bundle: ClusterTrustBundle<'_>,
        old: ClusterTrustBundle<'_>,
        _: &Context<'_>,
        e: &mut Errors,
    ) {
        validate_names(bundle, e);
        if !bundle.spec().trust_bundle().same(old.spec().trust_bundle()) {
            anchors(bundle.spec().trust_bundle(), e);
        }
        e.check(bundle.spec().signer_name()).immutable(old.spec().signer_name());
    }
}

/// A bundle's name begins with its signer's name, so that no other signer can take it.
fn validate_names(bundle: ClusterTrustBundle<'_>, e: &mut Errors) {
    let meta = bundle.metadata();
    let signer = bundle.spec().signer_name();
    let prefix = signer.opt().map(|signer| format!("{}:", signer.replace('/', ":"))).unwrap_or_default();
    // Characters will be appended to `generateName`, so it can end with a dash.
    let start = meta.generate_name().get();
    let start = start.strip_suffix('-').map_or(start.to_owned(), |rest| format!("{rest}a"));
    for (field, name) in [(meta.generate_name(), start.as_str()), (meta.name(), meta.name().get())] {
        let problems = match name.strip_prefix(&prefix) {
            _ if name.is_empty() => continue,
            None => {
                vec![format!("ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}")]
            }
            Some(rest) if rest.contains(':') && !signer.is_set() => {
                vec!["ClusterTrustBundle without signer name must not have \":\" in its name".to_owned()]
            }
            Some(rest) => Format::DnsSubdomain.problems(rest),
        };
        problems.into_iter().for_each(|why| e.invalid(field, why));
    }
    if signer.is_set() {
        signer_name::validate(signer, e);
    }
}

fn anchors(text: Text<'_>, e: &mut Errors) {
    if !e.check(text).max_bytes(BUNDLE_BYTES_MAX).ok() {
        return;
    }
    let blocks = x509::blocks(text.get().as_bytes());
    let mut refuse = |why: String| e.invalid_value(text, "<value omitted>", why);
    let mut indexes: BTreeMap<&[u8], Vec<String>> = BTreeMap::new();
    for (index, block) in blocks.iter().enumerate() {
        match problem(block) {
            Some(why) => refuse(format!("entry {index} {why}")),
            None => indexes.entry(block.contents()).or_default().push(index.to_string()),
        }
    }
    if blocks.is_empty() {
        refuse("at least one trust anchor must be provided".to_owned());
    }
    for indices in indexes.values().filter(|indices| indices.len() > 1) {
        refuse(format!("duplicate trust anchor (indices [{}])", indices.join(" ")));
    }
}

fn problem(block: &Pem) -> Option<String> {
    if block.tag() != "CERTIFICATE" {
        return Some(format!("has bad block type: {}", block.tag()));
    }
    let why = match Certificate::parse(block.contents()) {
        _ if block.headers().iter().next().is_some() => "has PEM block headers",
        Err(_) => "does not parse as X.509",
        Ok(certificate) if !certificate.is_authority => "does not have the CA bit set",
        Ok(_) => return None,
    };
    Some(why.to_owned())
}
