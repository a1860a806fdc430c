//! Reads the discovery and OpenAPI documents of aggregated servers. A failure here affects only this server's listings,
//! never the `APIService` that all servers share.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use kube_json::Value;
use kube_model::{footprint, json::Shape, openapi::v2::Foreign};
use tokio::time::{Instant, timeout};

use crate::{
    aggregated::{Documents, OldSchemas, Remote, own_headers},
    discovery::remotes,
    engine::Engine,
    proxy,
    tag::tag_of,
};

const RESOURCES_EVERY: Duration = Duration::from_secs(10);
/// `/openapi/v2` is large, so it is read less often, as in Kubernetes.
const OLD_SCHEMAS_EVERY: Duration = Duration::from_secs(60);
const DOWNLOAD_TIME: Duration = Duration::from_secs(10);
const DOCUMENT_BYTES_MAX: usize = 32 << 20;

/// Reads what is due. All `remotes` have the same server, which is asked for its OpenAPI documents once.
pub(super) async fn refresh(engine: &Engine, remotes: &[&Remote]) {
    tokio::join!(refresh_documents(engine, remotes), refresh_old_schemas(engine, remotes));
}

/// Whether `every` has passed since `asked`, which is then set to now.
fn is_due(asked: &mut Option<Instant>, every: Duration) -> bool {
    let is_due = asked.is_none_or(|asked| asked.elapsed() >= every);
    *asked = if is_due { Some(Instant::now()) } else { *asked };
    is_due
}

async fn refresh_documents(engine: &Engine, remotes: &[&Remote]) {
    let mut index = None;
    for remote in remotes {
        let is_missing = remote.documents().is_none();
        if !is_due(&mut remote.known().documents_asked, RESOURCES_EVERY) && !is_missing {
            continue;
        }
        let resources = resources(engine, remote).await;
        remote.log_outcome("its resources", resources.as_ref().err());
        if index.is_none() {
            // Older servers have no such document.
            let text = get(engine, remote, "/openapi/v3".to_owned()).await;
            index = Some(text.and_then(|text| parse(engine, &text)).unwrap_or_default());
        }
        let schemas = index.as_ref().map(|index| index["paths"][&remote.path()[1..]].clone());
        let new = resources.ok().zip(schemas).map(|(resources, schemas)| Documents { resources, schemas });
        let mut known = remote.known();
        if known.documents.as_deref() != new.as_ref() {
            known.documents = new.map(Arc::new);
        }
    }
}

/// The text for [`Documents::resources`].
pub(crate) async fn resources(engine: &Engine, remote: &Remote) -> Result<Vec<u8>, String> {
    let text = get(engine, remote, remote.path()).await?;
    // Kubernetes takes an empty body for an empty list.
    let document = if text.is_empty() { Value::Null } else { parse(engine, &text)? };
    Ok(remotes::resources(&document).to_vec())
}

/// The last usable document stays if the next one is not.
async fn refresh_old_schemas(engine: &Engine, remotes: &[&Remote]) {
    let mut due = remotes.iter().filter(|own| is_due(&mut own.known().old_schemas_asked, OLD_SCHEMAS_EVERY));
    let Some(first) = due.next() else { return };
    let text = get(engine, first, "/openapi/v2".to_owned()).await;
    let document = text.and_then(|text| Ok((parse(engine, &text)?, tag_of(&text))));
    for remote in remotes {
        let (group, version) = remote.group_version();
        let schemas = document.as_ref().map_err(String::clone).and_then(|(document, tag)| {
            Ok(OldSchemas { parts: Foreign::of(document, group, version)?, tag: tag.clone() })
        });
        remote.log_outcome("/openapi/v2", schemas.as_ref().err());
        let mut known = remote.known();
        known.old_schemas_asked = Some(Instant::now());
        known.old_schemas = schemas.ok().map(Arc::new).or(known.old_schemas.take());
    }
}

async fn get(engine: &Engine, remote: &Remote, path: String) -> Result<Bytes, String> {
    let backend = remote.backend(&engine.cluster, path)?;
    let download = async { proxy::read(backend.get(own_headers()?).await?, DOCUMENT_BYTES_MAX).await };
    timeout(DOWNLOAD_TIME, download).await.map_err(|_| "context deadline exceeded")?
}

fn parse(engine: &Engine, text: &[u8]) -> Result<Value, String> {
    let bytes_max = engine.memory.limits.trees;
    if footprint::of_json(text, Shape::Any) > bytes_max {
        return Err(format!("the response would take more than {} MiB of memory", bytes_max >> 20));
    }
    serde_json::from_slice(text).map_err(|error| format!("the response is not JSON: {error}"))
}
