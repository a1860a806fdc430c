//! Without the feature `kubernetes`, nothing shows whether the API server can read an object. So an undo or an import
//! that would write one is refused as a whole.

use std::{collections::BTreeSet, iter};

use client::Client;

use crate::{
    context::Context,
    fail::Done,
    flag,
    kubernetes::{self, Decoded, require},
    output::shown,
};

pub(crate) struct ApiServer;

#[derive(Clone, Copy)]
#[expect(dead_code, reason = "no evidence is read")]
pub(crate) struct Store<'a> {
    pub(crate) client: &'a Client,
    pub(crate) prefixes: &'a [Vec<u8>],
}

#[derive(Default)]
pub(crate) struct Needs {
    /// The key of the first object that would be written.
    first: Option<String>,
}

/// Always empty: [`ApiServer::check`] succeeds only if no object is written.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) not_checked: BTreeSet<String>,
}

pub(crate) fn api_server(context: &Context, _: bool) -> Done<ApiServer> {
    let names = [
        flag::NAMESPACE.0,
        flag::RESOURCE.0,
        flag::ETCD_PREFIX.0,
        flag::ASSUME_READABLE.0,
        flag::ENCRYPTION_PROVIDER_CONFIG.0,
    ];
    for entry in context.flags.iter().filter(|entry| entry.changed && names.contains(&entry.flag.name)) {
        require(&format!("--{}", entry.flag.name))?;
    }
    Ok(ApiServer)
}

impl ApiServer {
    pub(crate) fn add(&self, needs: &mut Needs, key: &[u8], value: &[u8]) {
        // Other programs may keep manifests in JSON.
        let is_json = value.trim_ascii_start().starts_with(b"{");
        let may_be_object = !is_json || String::from_utf8_lossy(key).contains("/registry/");
        let is_object = may_be_object && kubernetes::decode(value) != Decoded::Other;
        if is_object {
            needs.first.get_or_insert_with(|| shown(key));
        }
    }

    pub(crate) async fn check(&self, needs: &Needs, _: Store<'_>) -> Done<Findings> {
        if let Some(key) = &needs.first {
            require(&format!("nothing was written: checking that the API server can read {key}"))?;
        }
        Ok(Findings::default())
    }

    pub(crate) async fn confirm(&self, needs: &Needs, store: Store<'_>, _: &Findings) -> Done {
        self.check(needs, store).await.map(drop)
    }
}

impl Findings {
    pub(crate) fn has_refusals(&self) -> bool {
        false
    }

    pub(crate) fn accept_without_evidence(&mut self) {}

    pub(crate) fn problems(&self) -> impl Iterator<Item = (String, String)> {
        iter::empty()
    }
}
