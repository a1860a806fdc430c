//! The config maps in `kube-system` from which other programs of a cluster learn about its API servers.

use std::{path::Path, sync::Arc, time::Duration};

use kube_access::{Cluster, files};
use kube_json::{Map, Value, json};
use kube_model::clock::Moment;
use telemetry::log;

use super::{cleaning, system};
use crate::engine::Engine;
use kube_model::{
    request::{Target, Verb},
    status::{Result, Status},
};

const NAMESPACE: &str = "kube-system";
const AUTHENTICATION: &str = "extension-apiserver-authentication";
const TRACKING: &str = "kube-apiserver-legacy-service-account-token-tracking";
/// `PAUSE` is the interval between checks of the files and the objects. `SHORT_PAUSE` is the retry delay after a
/// failure.
const PAUSE: Duration = Duration::from_secs(10);
const SHORT_PAUSE: Duration = Duration::from_secs(1);

/// Never returns.
pub(super) async fn run(engine: &Arc<Engine>) {
    loop {
        let written = announce(engine).await;
        if let Err(status) = &written {
            log!(Warn, "cannot publish the authentication settings for extension servers", "error" => status.message.as_str());
        }
        tokio::time::sleep(if written.is_ok() { PAUSE } else { SHORT_PAUSE }).await;
    }
}

async fn announce(engine: &Engine) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource("", "v1", "configmaps").ok_or_else(Status::unknown_path)?;
    let stored = |name| engine.cluster.cached(resource, NAMESPACE, name);
    let map =
        |name: &str, data: Value| json!({"metadata": {"name": name, "namespace": NAMESPACE}, "data": data});
    if stored(TRACKING)?.is_none() {
        system::create(engine, "", "configmaps", map(TRACKING, json!({"since": Moment::now().date()})))
            .await?;
    }
    let Some(old) = stored(AUTHENTICATION)? else {
        return system::create(engine, "", "configmaps", map(AUTHENTICATION, trust(engine, &Value::Null)?))
            .await;
    };
    let data = trust(engine, &old["data"])?;
    if data.as_object().into_iter().flatten().all(|(key, value)| old["data"][key] == *value) {
        return Ok(());
    }
    let mut patch = map(AUTHENTICATION, data);
    patch["metadata"]["resourceVersion"] = old["metadata"]["resourceVersion"].clone();
    let target =
        Target { namespace: NAMESPACE.to_owned(), ..cleaning::target(Verb::Patch, resource, AUTHENTICATION) };
    cleaning::change(engine, resource, &target, &patch).await
}

/// Merges this server's trust settings into the stored data, since servers may trust different CAs during a CA
/// rotation.
fn trust(engine: &Engine, old: &Value) -> Result<Value> {
    let proxy = &engine.settings.front_proxy;
    let mut data = Map::new();
    let stored = |key: &str| old[key].as_str().unwrap_or_default();
    let client_ca = engine.settings.client_ca.as_ref().or(engine.settings.own_ca.as_ref());
    for (key, path) in [("client-ca-file", client_ca), ("requestheader-client-ca-file", proxy.ca.as_ref())] {
        if let Some(path) = path {
            data.insert(key.to_owned(), with_certificates(stored(key), path)?.into());
        }
    }
    let lists = [
        ("requestheader-allowed-names", &proxy.allowed_names),
        ("requestheader-extra-headers-prefix", &proxy.extra_prefixes),
        ("requestheader-group-headers", &proxy.group_headers),
        ("requestheader-uid-headers", &proxy.uid_headers),
        ("requestheader-username-headers", &proxy.name_headers),
    ];
    for (key, own) in
        lists.into_iter().filter(|(key, own)| proxy.ca.is_some() && !(own.is_empty() && key.contains("uid")))
    {
        let mut all: Vec<String> = serde_json::from_str(stored(key)).unwrap_or_default();
        let new: Vec<String> = own.iter().filter(|name| !all.contains(name)).cloned().collect();
        all.extend(new);
        data.insert(key.to_owned(), json!(all).to_string().into());
    }
    Ok(data.into())
}

/// Appends the certificates of a file to a PEM bundle. The file may also hold a private key, which must not be
/// published.
fn with_certificates(stored: &str, path: &Path) -> Result<String> {
    const LINES: [&str; 2] = ["-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"];
    let file = files::text(path).map_err(Status::internal)?;
    let mut all = stored.to_owned();
    let letters = |text: &str| text.split_whitespace().collect::<String>();
    for (content, _) in file.split(LINES[0]).skip(1).filter_map(|rest| rest.split_once(LINES[1])) {
        if !letters(&all).contains(&letters(content)) {
            let lines: Vec<&str> =
                [LINES[0]].into_iter().chain(content.split_whitespace()).chain([LINES[1], ""]).collect();
            all.push_str(&lines.join("\n"));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_certificates_of_a_file_are_published() {
        let block =
            |kind: &str, content: &str| format!("-----BEGIN {kind}-----\n{content}\n-----END {kind}-----\n");
        let [first, second] = ["AAAA", "BBBB"].map(|content| block("CERTIFICATE", content));
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, [second.as_str(), &block("PRIVATE KEY", "CCCC"), &first].concat()).unwrap();
        assert_eq!(with_certificates(&first, file.path()).unwrap(), first + &second);
    }
}
