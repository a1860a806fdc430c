//! Paths that are not resources: discovery, OpenAPI, version and metrics.

use std::sync::Arc;

use http::{HeaderMap, Method, header, request::Parts};
use kube_json::{Value, json};

use super::reply::{Reply, gzip, is_compressed};
use crate::{
    aggregated::Aggregated,
    discovery::{self, remotes},
    documents::{Document, Listing},
    engine::Engine,
    media::{self, Form, Media, Offer, View},
    openapi_cache::Name,
    tag::tag_of,
};
use kube_model::{
    catalog::{Catalog, Schema, Version},
    codec,
    openapi::{v2, v3},
    query::Query,
    release::Release,
    status::{Result, Status},
};

const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The name of a page in metrics. `None` for pages that are not counted.
pub(super) fn label(path: &str) -> Option<&'static str> {
    match path.split('/').filter(|word| !word.is_empty()).take(3).collect::<Vec<_>>()[..] {
        ["healthz"] => Some("/healthz"),
        ["livez"] => Some("/livez"),
        ["readyz"] => Some("/readyz"),
        ["version"] => Some("/version"),
        ["api"] => Some("/api"),
        ["apis"] => Some("/apis"),
        ["openapi", "v2"] => Some("openapi/v2"),
        ["openapi", "v3"] => Some("openapi/v3"),
        ["openapi", "v3", _] => Some("openapi/v3/"),
        _ => None,
    }
}

pub(super) fn is_built_in(version: &Version) -> bool {
    version.resources.iter().any(|resource| matches!(resource.schema, Schema::BuiltIn(_)))
}

/// As in Kubernetes, these pages refuse all methods but `GET`. Other pages treat all methods alike.
fn needs_get(catalog: &Catalog, words: &[&str]) -> bool {
    match *words {
        ["version" | "api"] => true,
        ["api", version] => catalog.version("", version).is_some(),
        ["apis", group, version] => catalog.version(group, version).is_some_and(is_built_in),
        _ => false,
    }
}

/// The resources of a version. As in Kubernetes, the error differs between built-in groups and others.
fn resources(catalog: &Catalog, group: &str, version: &str) -> Result<Value> {
    match catalog.version(group, version) {
        Some(version) => Ok(discovery::resources(group, version)),
        None if catalog.group(group).is_some_and(|group| group.versions.iter().any(is_built_in)) => {
            Err(Status::unknown_path())
        }
        None => Err(Status::nowhere()),
    }
}

pub(super) fn answer(engine: &Engine, parts: &Parts, query: &Query, path: &str) -> Result<Reply> {
    let catalog = engine.registry.served();
    let headers = &parts.headers;
    let words: Vec<&str> = path.split('/').filter(|word| !word.is_empty()).collect();
    if parts.method != Method::GET && needs_get(&catalog, &words) {
        return Err(Status::method_not_allowed());
    }
    let offer = match words[..] {
        ["metrics"] => {
            let unstored = engine.access.admission.manifest_webhooks().into_iter().map(|(name, ..)| name);
            engine.cluster.metrics.admission.forget_deleted(&engine.cluster, unstored);
            let mut page = engine.cluster.metrics.page(&engine.cluster, &engine.store);
            engine.aggregated.write_metrics(&engine.cluster.metrics, &mut page);
            crate::expiry::write(&engine.settings, &mut page);
            engine.findings.write(&mut page);
            if let Some(dropped) = engine.access.audit.as_ref().and_then(|audit| audit.dropped_events()) {
                const NAME: &str = "apiserver_audit_error_total";
                page += &format!(
                    "# HELP {NAME} Audit events that were dropped.\n# TYPE {NAME} counter\n{NAME}{{plugin=\"webhook\"}} {dropped}\n"
                );
            }
            if engine.settings.data_dir.is_some() {
                crate::metrics::Metrics::write_own_store(&mut page);
            }
            return Ok(Reply::new(200, METRICS, page));
        }
        ["metrics", "slis"] => return Ok(Reply::new(200, METRICS, engine.cluster.metrics.health.page())),
        [".well-known", "openid-configuration"] | ["openid", "v1", "jwks"] => {
            return issuer(engine, words[0] == "openid");
        }
        ["openapi", "v2"] => return old_schemas(engine, &catalog, headers),
        ["api"] | ["apis"] => Offer { protobuf: false, views: &[View::Whole, View::Discovery] },
        _ => Offer::PLAIN,
    };
    let form = media::negotiate(headers, query, offer)?;
    let version_of = |group: &str, version: &str| catalog.version(group, version).ok_or_else(Status::nowhere);
    let listing = match words[..] {
        ["api"] if form.view == View::Discovery => Some(Listing::CoreResources),
        ["apis"] if form.view == View::Discovery => Some(Listing::Resources),
        ["apis"] => Some(Listing::Groups),
        ["openapi", "v3"] => Some(Listing::Schemas),
        _ => None,
    };
    if let Some(listing) = listing {
        return listed(engine, &catalog, listing, form, headers);
    }
    let object = match words[..] {
        [] => paths(&catalog),
        ["version"] => Release::current().page(),
        ["api"] => discovery::core_versions(&engine.address),
        ["api", version] => resources(&catalog, "", version)?,
        ["apis", group] => {
            discovery::group(&build(engine, &catalog, Listing::Groups), group).ok_or_else(Status::nowhere)?
        }
        ["apis", group, version] => resources(&catalog, group, version)?,
        ["openapi", "v3", "api", version] => {
            return schemas(engine, form, headers, "", version_of("", version)?);
        }
        ["openapi", "v3", "apis", group, version] => {
            return schemas(engine, form, headers, group, version_of(group, version)?);
        }
        _ => return Err(Status::nowhere()),
    };
    // As upstream, the version is always pretty-printed.
    let bytes = codec::write(form.media, &object, form.pretty || words == ["version"])?;
    Ok(Reply::new(200, form.media.name(), bytes))
}

fn build(engine: &Engine, catalog: &Catalog, listing: Listing) -> Value {
    let with = |mut document: Value, add: fn(&Aggregated, &mut Value)| {
        add(&engine.aggregated, &mut document);
        document
    };
    match listing {
        Listing::CoreResources => discovery::aggregated(catalog, true),
        Listing::Resources => with(discovery::aggregated(catalog, false), remotes::add_resources),
        Listing::Groups => with(discovery::groups(catalog), remotes::add_groups),
        Listing::Schemas => with(v3::index(catalog), remotes::add_schemas),
    }
}

fn kept(engine: &Engine, catalog: &Arc<Catalog>, listing: Listing) -> Result<Document> {
    let text = || codec::write(Media::Json, &build(engine, catalog, listing), false);
    engine.documents.get(listing, catalog, &engine.aggregated, text)
}

/// A document that lists all APIs. Only the form that programs ask for is kept.
fn listed(
    engine: &Engine,
    catalog: &Arc<Catalog>,
    listing: Listing,
    form: Form,
    headers: &HeaderMap,
) -> Result<Reply> {
    let kind = match form.view {
        View::Discovery => "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList",
        _ => form.media.name(),
    };
    if form.media != Media::Json || form.pretty {
        let bytes = codec::write(form.media, &build(engine, catalog, listing), form.pretty)?;
        return Ok(Reply::new(200, kind, bytes).with(header::VARY, "Accept"));
    }
    let Document { text, tag } = kept(engine, catalog, listing)?;
    Reply::tagged(headers, &tag, || Ok(Reply::new(200, kind, text)))
}

/// The documents that third parties need to verify service account tokens: the discovery document, or the keys.
fn issuer(engine: &Engine, is_keys: bool) -> Result<Reply> {
    let settings = &engine.settings;
    let accounts = &engine.access.authenticators.accounts;
    let url = settings
        .keys_url
        .clone()
        .unwrap_or_else(|| format!("https://{}/openid/v1/jwks", engine.external_address()));
    let document = accounts.discovery(&url).ok_or_else(Status::nowhere)?;
    let (kind, document) =
        if is_keys { ("application/jwk-set+json", accounts.web_keys()) } else { (media::JSON, document) };
    Ok(Reply::new(200, kind, document.to_string()).with(header::CACHE_CONTROL, "public, max-age=3600"))
}

/// A document of `/openapi/v3`. Compact JSON, which programs ask for, is sent without being parsed into a tree.
fn schemas(
    engine: &Engine,
    form: Form,
    headers: &HeaderMap,
    group: &str,
    version: &Version,
) -> Result<Reply> {
    let name = Name::V3 { group: group.to_owned(), version: version.name.clone() };
    let (tag, build) = (v3::hash(version), || v3::document(group, version));
    if form.media == Media::Json && !form.pretty {
        return openapi(engine, headers, name, &tag, build);
    }
    let text = engine.openapi.get(&name, &tag, build);
    let document: Value =
        kube_model::json::value(&text, kube_model::object::STORED_DEPTH_MAX).map_err(Status::internal)?;
    Ok(Reply::new(200, form.media.name(), codec::write(form.media, &document, form.pretty)?))
}

/// `/openapi/v2`, which has special media types. It changes only with the index of version 3, and with the
/// documents of aggregated servers.
fn old_schemas(engine: &Engine, catalog: &Arc<Catalog>, headers: &HeaderMap) -> Result<Reply> {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let remotes: Vec<_> =
        engine.aggregated.all().values().filter_map(|remote| remote.known().old_schemas.clone()).collect();
    let foreign: Vec<&v2::Foreign> = remotes.iter().map(|known| &known.parts).collect();
    let mut tags = vec![kept(engine, catalog, Listing::Schemas)?.tag];
    tags.extend(remotes.iter().map(|known| known.tag.clone()));
    let tag = tag_of(tags.join(" ").as_bytes());
    if v2::wants_protobuf(accept) {
        openapi(engine, headers, Name::V2Protobuf, &format!("{tag}-protobuf"), || {
            v2::encoded(catalog, &foreign)
        })
    } else {
        openapi(engine, headers, Name::V2Json, &tag, || v2::document(catalog, &foreign))
    }
}

/// Sends an OpenAPI document from the cache, unless the client has it.
fn openapi(
    engine: &Engine,
    headers: &HeaderMap,
    name: Name,
    tag: &str,
    build: impl FnOnce() -> Vec<u8>,
) -> Result<Reply> {
    Reply::tagged(headers, tag, || {
        let kind = if name == Name::V2Protobuf { v2::PROTOBUF } else { media::JSON };
        let plain = engine.openapi.get(&name, tag, build);
        if !is_compressed(headers, plain.len()) {
            return Ok(Reply::new(200, kind, plain));
        }
        let gzipped = engine.openapi.get(&Name::Gzipped(name.into()), tag, || gzip(vec![plain]).concat());
        Ok(Reply::new(200, kind, gzipped).in_gzip())
    })
}

/// `/`: the list of paths.
fn paths(catalog: &Catalog) -> Value {
    let mut paths = vec!["/api".to_owned(), "/api/v1".to_owned(), "/apis".to_owned()];
    for group in catalog.groups.iter().filter(|group| !group.name.is_empty()) {
        paths.push(format!("/apis/{}", group.name));
        paths.extend(group.versions.iter().map(|version| format!("/apis/{}/{}", group.name, version.name)));
    }
    paths.extend(
        ["/healthz", "/livez", "/metrics", "/metrics/slis", "/openapi/v3", "/readyz", "/version"]
            .map(str::to_owned),
    );
    json!({ "paths": paths })
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use http::Request;
    use http_body_util::BodyExt;
    use serve::Answer;

    use super::*;

    /// The body, after the headers of its coding are checked.
    async fn body(reply: Result<Reply>, request: &HeaderMap) -> Vec<u8> {
        let (head, body) = Answer::from(reply.unwrap().compressed_for(request)).response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let vary: Vec<_> = head.headers.get_all(header::VARY).iter().collect();
        if request[header::ACCEPT_ENCODING] != "gzip" {
            assert!(vary == ["Accept"] && !head.headers.contains_key(header::CONTENT_ENCODING));
            return body.into();
        }
        assert!(vary == ["Accept", "Accept-Encoding"] && head.headers[header::CONTENT_ENCODING] == "gzip");
        let mut plain = Vec::new();
        flate2::read::GzDecoder::new(&body[..]).read_to_end(&mut plain).unwrap();
        plain
    }

    #[tokio::test]
    async fn kept_openapi_documents_equal_new_ones_after_a_change() {
        let engine = crate::testing::engine(&[]).await;
        // The documents of the core group are large enough to be compressed.
        let before = Catalog { groups: vec![Catalog::built_in().group("").unwrap().clone()] };
        let mut after = before.clone();
        Arc::make_mut(&mut after.groups[0].versions[0].resources[2]).plural = "others".to_owned();
        assert_ne!(v2::document(&before, &[]), v2::document(&after, &[]));
        for catalog in [before, after].map(Arc::new) {
            let version = &catalog.groups[0].versions[0];
            for coding in ["gzip", "identity", "gzip"] {
                let headers = |accept| {
                    let request = Request::get("/").header(header::ACCEPT, accept);
                    request.header(header::ACCEPT_ENCODING, coding).body(()).unwrap().into_parts().0.headers
                };
                let (json, protobuf) = (headers(media::JSON), headers(v2::PROTOBUF));
                assert!(
                    body(old_schemas(&engine, &catalog, &json), &json).await == v2::document(&catalog, &[])
                );
                assert!(
                    body(old_schemas(&engine, &catalog, &protobuf), &protobuf).await
                        == v2::encoded(&catalog, &[])
                );
                let reply = schemas(&engine, Form::default(), &json, "", version);
                assert!(body(reply, &json).await == v3::document("", version));
            }
        }
    }
}
