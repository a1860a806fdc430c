//! `--rehearse`: connects to the servers that this one would call.

use std::{path::PathBuf, time::Duration};

use kube_access::{files, outbound::concurrently};
use kube_json::Value;
use kube_model::{
    object::{list, name, number, text},
    webhook::{Address, Converter},
    yaml,
};

use super::{cluster::readable, report::Report};
use crate::{
    aggregated::Remote,
    background::{apis::DEFINITIONS, downloads},
    engine::Engine,
    settings::{Authorization, Settings},
};

/// The time to connect, unless a webhook has a timeout of its own.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn check(engine: &Engine, report: &mut Report) {
    let (webhooks, files, remotes) =
        (webhooks(engine), kubeconfigs(&engine.settings), engine.aggregated.all());
    let count = webhooks.len() + files.len() + remotes.len();
    if !engine.settings.rehearses {
        if count > 0 {
            report.note(format!("webhooks and aggregated servers ({count}) were not tried: add --rehearse"));
        }
        return;
    }
    let outbound = &engine.access.outbound;
    let (of_objects, of_files, of_remotes) = tokio::join!(
        concurrently(webhooks.iter().map(|(_, address, time)| outbound.rehearse(
            &engine.cluster,
            address,
            *time
        ))),
        concurrently(files.iter().map(|path| outbound.rehearse_kubeconfig(path))),
        concurrently(remotes.values().map(|remote| rehearse(engine, remote))),
    );
    let names = (webhooks.iter().map(|(name, ..)| name.clone()))
        .chain(files.iter().map(|path| format!("the webhook in {}", path.display())))
        .chain(remotes.values().map(|remote| format!("apiservices/{}", remote.name())));
    for (name, result) in names.zip([of_objects, of_files, of_remotes].concat()) {
        if let Err(why) = result {
            report.difference("calls", format!("{name} could not be called: {why}"));
        }
    }
}

async fn rehearse(engine: &Engine, remote: &Remote) -> Result<(), String> {
    let backend = remote.backend(&engine.cluster, String::new())?;
    backend.client.rehearse(&backend.sockets, TIMEOUT).await?;
    downloads::resources(engine, remote).await.map(drop)
}

/// Each stored admission webhook, with a name that leads to its configuration.
pub(super) fn admission_webhooks(engine: &Engine) -> Vec<(String, Value)> {
    let mut all = Vec::new();
    for plural in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"] {
        for holder in readable(engine, "admissionregistration.k8s.io", plural) {
            let named = |hook: &Value| {
                (format!("{} of {plural}/{}", text(hook, "name"), name(&holder)), hook.clone())
            };
            all.extend(list(&holder, "webhooks").iter().map(named));
        }
    }
    all
}

/// The name, address and timeout of each webhook for admission or conversion.
pub(super) fn webhooks(engine: &Engine) -> Vec<(String, Address, Duration)> {
    let mut all = engine.access.admission.manifest_webhooks();
    for (name, hook) in admission_webhooks(engine) {
        let time = number(&hook, "timeoutSeconds").map(|seconds| Duration::from_secs(seconds.unsigned_abs()));
        all.push((name, Address::read(&hook["clientConfig"]), time.unwrap_or(TIMEOUT)));
    }
    let (group, plural) = DEFINITIONS;
    for definition in readable(engine, group, plural) {
        let name = format!("the conversion webhook of {plural}/{}", name(&definition));
        all.extend(Converter::of(&definition).map(|converter| (name, converter.address, TIMEOUT)));
    }
    all
}

/// The files of the webhooks for tokens, authorization and audit.
fn kubeconfigs(settings: &Settings) -> Vec<PathBuf> {
    let mut all = Vec::from_iter(settings.token_webhook.iter().map(|webhook| webhook.config.clone()));
    all.extend(settings.audit.webhook.iter().map(|webhook| webhook.config.clone()));
    for mode in &settings.authorization {
        if let Authorization::Webhook(webhook) = mode {
            all.push(webhook.config.clone());
        }
    }
    // An invalid file has ended the check already.
    let config = settings.authorization_config.as_ref().and_then(|path| files::text(path).ok());
    let config = config.and_then(|config| yaml::read(config.as_bytes()).ok()).unwrap_or_default();
    let paths =
        list(&config, "authorizers").iter().map(|own| text(own, "webhook.connectionInfo.kubeConfigFile"));
    all.extend(paths.filter(|path| !path.is_empty()).map(PathBuf::from));
    all.sort();
    all.dedup();
    all
}
