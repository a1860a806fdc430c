//! Service accounts.

use kube_model::api::core_v1::{ServiceAccount, ServiceAccountMut};

use crate::prelude::*;

const MOUNTABLE_SECRETS: &str = "kubernetes.io/enforce-mountable-secrets";

pub(super) struct ServiceAccounts;

impl Strategy for ServiceAccounts {
    type Object<'a> = ServiceAccount<'a>;
    type Mut<'a> = ServiceAccountMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers().returned();

    fn prepare_create(account: ServiceAccountMut<'_>, _: &Context<'_>) {
        keep_names_of_secrets(account);
    }

    fn prepare_update(account: ServiceAccountMut<'_>, _: ServiceAccount<'_>, _: &Context<'_>) {
        keep_names_of_secrets(account);
    }

    fn validate_create(_: ServiceAccount<'_>, _: &Context<'_>, _: &mut Errors) {}

    fn validate_update(_: ServiceAccount<'_>, _: ServiceAccount<'_>, _: &Context<'_>, _: &mut Errors) {}

    fn warnings(
        account: ServiceAccount<'_>,
        old: Option<ServiceAccount<'_>>,
        _: &Context<'_>,
        w: &mut Warnings,
    ) {
        let annotation = account.metadata().annotations().get(MOUNTABLE_SECRETS);
        if annotation.is_set()
            && !old.is_some_and(|old| old.metadata().annotations().contains(MOUNTABLE_SECRETS))
        {
            w.at(
                annotation,
                "deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets",
            );
        }
    }
}

/// The secrets are in the account's own namespace, so only the name of a reference matters.
fn keep_names_of_secrets(mut account: ServiceAccountMut<'_>) {
    for mut secret in account.secrets() {
        let name = secret.read().name().get().to_owned();
        secret.set_json(kube_json::json!({}));
        secret.name().set(&name);
    }
}
