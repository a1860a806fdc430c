//! Objects that cannot be decrypted or decoded.

use super::*;
use crate::{
    encryption::{Encryption, fake::Fake},
    health,
    testing::engine_with_controllers,
};

const ADMISSION: &str = "/apis/admissionregistration.k8s.io/v1";
const UNSAFELY: &str = "?ignoreStoreReadErrorWithClusterBreakingPotential=true";

impl Api {
    /// The resource and the key of the object at a path.
    fn locate(&self, path: &str) -> (Resource, String) {
        let target = Target::read(&Method::GET, path, &Query::default());
        let catalog = self.0.registry.catalog();
        let resource = catalog.resource(&target.group, &target.version, &target.resource).unwrap();
        let namespace = if resource.namespaced { target.namespace.as_str() } else { "" };
        (Resource::clone(resource), self.0.store.key(&resource.storage, namespace, &target.name))
    }

    /// Writes to the store, as another server does.
    pub(super) async fn overwrite(&self, path: &str, value: &[u8]) {
        let store = &self.0.store;
        let key = self.locate(path).1;
        let seen = store.get(&key).await.unwrap().map(|entry| entry.mod_revision).unwrap_or_default();
        let written = store.update_if(key, seen, value.to_vec()).await.unwrap();
        until(path, async || store.cache.any().revision() >= written).await;
    }

    async fn overwrite_encrypted(&self, path: &str, object: &Value, encryption: &Encryption) {
        let (mut resource, key) = self.locate(path);
        encryption.apply(&mut resource);
        self.overwrite(path, &codec::store(&resource, &key, object).unwrap()).await;
    }

    pub(super) fn has_finding(&self, id: &str) -> bool {
        let mut page = String::new();
        crate::background::inspection::inspect(&self.0);
        self.0.findings.write(&mut page);
        page.contains(id)
    }

    async fn is_healthy(&self, path: &str) -> bool {
        health::answer(&self.0, path, &Query::default()).await.response.status().is_success()
    }
}

#[tokio::test]
async fn a_damaged_rule_refuses_until_it_is_deleted() {
    let api = Api::start().await;
    let resource = api.locate(&format!("{MAPS}/any")).0;
    let other_kind = codec::store(&resource, "", &map("other")).unwrap();
    let wrong_type = br#"{"apiVersion": "v1", "kind": "LimitRange", "spec": {"limits": 5}}"#;
    let rules: [(String, &[u8]); 5] = [
        (format!("{ADMISSION}/validatingadmissionpolicybindings/a"), b"k8s:enc:aescbc:v1:lost:0123"),
        (format!("{ADMISSION}/mutatingwebhookconfigurations/a"), b"damaged"),
        (format!("{ADMISSION}/validatingwebhookconfigurations/a"), b"null"),
        ("/api/v1/namespaces/default/resourcequotas/a".to_owned(), &other_kind),
        ("/api/v1/namespaces/default/limitranges/a".to_owned(), wrong_type),
    ];
    let create = format!("{PODS}?dryRun=All");
    for (path, value) in rules {
        api.overwrite(&path, value).await;
        api.refused("POST", &create, &pod("p"), 500, &api.locate(&path).1).await;
        until(&path, async || !api.is_healthy("/readyz/readable-rules").await).await;
        assert!(api.has_finding("apiserver-unreadable"));
        assert!(api.is_healthy("/readyz").await && api.is_healthy("/livez").await);

        api.refused("DELETE", &path, &Value::Null, 500, "cannot be read").await;
        api.ok("DELETE", &format!("{path}{UNSAFELY}&dryRun=All"), &Value::Null).await;
        api.ok("DELETE", &format!("{path}{UNSAFELY}"), &Value::Null).await;
        until(&path, async || api.is_healthy("/readyz/readable-rules").await).await;
        assert!(!api.has_finding("apiserver-unreadable"));
        api.0.store.cache.latest().await.unwrap();
        api.ok("POST", &create, &pod("p")).await;
    }
    api.ok("POST", MAPS, &map("a")).await;
    api.refused("DELETE", &format!("{MAPS}/a{UNSAFELY}"), &Value::Null, 409, "is decodable").await;
    api.refused("DELETE", &format!("{MAPS}{UNSAFELY}"), &Value::Null, 422, "DELETECOLLECTION").await;
}

#[tokio::test]
async fn the_survey_skips_only_the_revisions_that_this_server_has_written() {
    let api = Api::start().await;
    let path = format!("{MAPS}/a");
    let (resource, key) = api.locate(&path);
    api.ok("POST", MAPS, &map("a")).await;
    for is_own in [false, true] {
        api.overwrite(&path, b"damaged").await;
        let revision = api.0.store.get(&key).await.unwrap().unwrap().mod_revision;
        let survey = crate::survey::Survey::default();
        survey.note_own_write(
            &resource,
            if is_own { revision } else { kube_storage::Revision(revision.0 - 1) },
        );
        assert_eq!(survey.update(&api.0.cluster, [&resource].into_iter()).is_empty(), is_own);
    }
}

#[tokio::test]
async fn everything_heals_when_the_key_service_recovers() {
    let plugin = Fake::default();
    plugin.set(&["one"]);
    let api = Api(engine_with_controllers(&["--authorization-mode=Node,RBAC"], plugin.encryption()).await);
    let peer = plugin.encryption();
    peer.plugins().start().await;

    let gears = "/apis/example.com/v1/namespaces/n/gears";
    let definition = format!("{CRDS}/gears.example.com");
    api.ok("POST", "/api/v1/namespaces", &json!({"metadata": {"name": "n"}})).await;
    api.ok("POST", CRDS, &crd("gears", "example.com")).await;
    until("served", async || api.0.registry.catalog().group("example.com").is_some()).await;
    api.ok("POST", gears, &gear("a")).await;
    let quota = json!({"metadata": {"name": "q"}, "spec": {"hard": {"configmaps": "2"}}});
    api.ok("POST", "/api/v1/namespaces/default/resourcequotas", &quota).await;
    let owner = api.ok("POST", MAPS, &map("owner")).await;

    // A restarted peer writes with a new seed, which the plugin fails to decrypt.
    plugin.fail(usize::MAX);
    api.overwrite_encrypted(&definition, &api.get(&definition).await, &peer).await;
    api.overwrite_encrypted(&format!("{MAPS}/owner"), &owner, &peer).await;
    let reference =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": owner["metadata"]["uid"]});
    let dependent = with(pod("dependent"), &json!({"metadata": {"ownerReferences": [reference]}}));
    api.ok("POST", PODS, &dependent).await;
    let volumes = json!([{"name": "v", "secret": {"secretName": "s"}}]);
    let bound =
        json!({"metadata": {"namespace": "default"}, "spec": {"nodeName": "one", "volumes": volumes}});
    api.overwrite_encrypted(&format!("{PODS}/bound"), &with(pod("bound"), &bound), &peer).await;
    let binding = json!({
        "metadata": {"name": "b"}, "subjects": [{"kind": "User", "name": "ann"}],
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
    });
    api.overwrite_encrypted("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/b", &binding, &peer)
        .await;
    let read_gear = Target::read(&Method::GET, &format!("{gears}/a"), &Query::default());
    until("unknown", async || api.0.registry.check_known(&read_gear).is_err_and(|why| why.code == 503)).await;
    // Any earlier, the controller could delete the gear by the definition that it still knows.
    api.ok("DELETE", "/api/v1/namespaces/n", &Value::Null).await;
    let finalize = json!({"spec": {"finalizers": null}});
    api.refused("MERGE", "/api/v1/namespaces/n/finalize", &finalize, 500, "gears.example.com").await;
    api.refused("POST", MAPS, &map("second"), 500, "1 stored configmaps cannot be read").await;
    api.refused("DELETE", &format!("{MAPS}/owner{UNSAFELY}"), &Value::Null, 403, "unsafe-delete").await;
    let hooks = json!({"metadata": {"name": "none"}});
    api.overwrite_encrypted(&format!("{ADMISSION}/validatingwebhookconfigurations/none"), &hooks, &peer)
        .await;
    api.refused("POST", PODS, &pod("other"), 500, "throttled").await;

    let secret = Target::read(&Method::GET, "/api/v1/namespaces/default/secrets/s", &Query::default());
    let ann = User { name: "ann".to_owned(), ..User::default() };
    let node = User {
        name: "system:node:one".to_owned(),
        groups: vec!["system:nodes".to_owned()],
        ..User::default()
    };
    let may_read = |user: &User| api.0.access.authorizers.authorize(user, &secret).is_ok();
    assert!(!may_read(&ann) && !may_read(&node));
    assert!(
        !api.is_healthy("/readyz/readable-rules").await && !api.is_healthy("/readyz/kms-providers").await
    );

    plugin.fail(0);
    until("ready", async || api.is_healthy("/readyz").await).await;
    until("rules", async || api.is_healthy("/readyz/readable-rules").await).await;
    assert!(may_read(&ann) && api.0.registry.check_known(&read_gear).is_ok());
    until("the node's secret", async || may_read(&node)).await;
    api.ok("POST", MAPS, &map("second")).await;
    api.refused("POST", MAPS, &map("third"), 403, "exceeded quota").await;
    until("the namespace", async || api.get("/api/v1/namespaces/n").await.is_null()).await;
    assert!(api.get(&format!("{gears}/a")).await.is_null());
    assert!(!api.get(&format!("{PODS}/dependent")).await.is_null());
}
