//! Secrets. No error or warning shows a value.

mod key_pair;

use kube_model::api::core_v1::{Secret, SecretMut};

use super::{
    config_map::{DATA_BYTES_MAX, keep_if_immutable},
    embedded_json,
};
use crate::prelude::*;

const TLS: &str = "kubernetes.io/tls";
const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";

pub(super) struct Secrets;

impl Strategy for Secrets {
    type Object<'a> = Secret<'a>;
    type Mut<'a> = SecretMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers();

    /// `stringData` is only a way to write `data`.
    fn defaults(mut secret: SecretMut<'_>) {
        let texts = secret.read().string_data().iter();
        let texts: Vec<(String, String)> =
            texts.map(|(key, text)| (key.to_owned(), text.get().to_owned())).collect();
        secret.string_data().clear();
        for (key, text) in texts {
            secret.data().entry(&key).set(text.as_bytes());
        }
    }

    fn validate_create(secret: Secret<'_>, _: &Context<'_>, e: &mut Errors) {
        for (key, value) in secret.data() {
            e.format(value, key, Format::ConfigKey);
        }
        if secret.data().iter().map(|(_, value)| value.len()).sum::<usize>() > DATA_BYTES_MAX {
            e.too_long(secret.data(), DATA_BYTES_MAX);
        }
        contents_of_type(secret, e);
    }

    fn validate_update(secret: Secret<'_>, old: Secret<'_>, cx: &Context<'_>, e: &mut Errors) {
        e.check(secret.r#type()).immutable(old.r#type());
        keep_if_immutable(
            secret.immutable(),
            old.immutable(),
            &[(secret.data().node(), old.data().node())],
            e,
        );
        Self::validate_create(secret, cx, e);
    }

    fn warnings(secret: Secret<'_>, _: Option<Secret<'_>>, _: &Context<'_>, w: &mut Warnings) {
        if secret.r#type() == TLS
            && let Err(why) =
                key_pair::check(&secret.data().get(CERTIFICATE).get(), &secret.data().get(KEY).get())
        {
            w.add(why);
        }
    }
}

/// Kubernetes' built-in secret types require certain keys.
fn contents_of_type(secret: Secret<'_>, e: &mut Errors) {
    let data = secret.data();
    let mut require = |keys: &[&'static str]| {
        keys.iter().filter(|key| !data.contains(key)).for_each(|key| e.required(data.get(key), ""));
    };
    match secret.r#type().get() {
        TLS => require(&[CERTIFICATE, KEY]),
        "kubernetes.io/basic-auth" if !data.contains("username") && !data.contains("password") => {
            require(&["username", "password"]);
        }
        "kubernetes.io/ssh-auth" => {
            e.check(data.get("ssh-privatekey")).not_empty();
        }
        "kubernetes.io/service-account-token" => {
            e.check(secret.metadata().annotations().get("kubernetes.io/service-account.name")).not_empty();
        }
        "kubernetes.io/dockercfg" => registry_settings(data.get(".dockercfg"), e),
        "kubernetes.io/dockerconfigjson" => registry_settings(data.get(".dockerconfigjson"), e),
        _ => {}
    }
}

fn registry_settings(value: Bytes<'_>, e: &mut Errors) {
    if value.is_nil() {
        e.required(value, "");
    } else if let Err(why) = embedded_json::parse(&value.get(), "object", "map[string]interface {}") {
        e.invalid_value(value, "<secret contents redacted>", why);
    }
}
