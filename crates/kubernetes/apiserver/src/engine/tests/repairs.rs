//! What other servers and users leave behind.

use super::*;
use crate::background::{identity, repairs};

const SERVICES: &str = "/api/v1/namespaces/default/services";
const RECORDS: &str = "/apis/networking.k8s.io/v1/ipaddresses";

fn service(name: &str, address: &str, port: u16) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": "NodePort", "clusterIP": address, "ports": [{"port": 80, "nodePort": port}]}})
}

impl Api {
    /// Deletes a key, and nothing that belongs to it.
    async fn lose(&self, path: &str) {
        let key = self.0.store.own_key(path);
        let entry = self.0.store.get(&key).await.unwrap().unwrap();
        self.0.store.delete_if(key, entry.mod_revision).await.unwrap();
    }

    async fn repair(&self, repair: &mut Repair, seconds_later: i64) {
        let now = Moment { seconds: Moment::now().seconds + seconds_later, nanos: 0 };
        Box::pin(repairs::round(&self.0, repair, now)).await.unwrap();
    }
}

#[tokio::test]
async fn a_reservation_without_a_service_holds_until_no_request_can_be_waiting_for_it() {
    let (api, mut repair) = (Api::start().await, Repair::default());
    api.ok("POST", SERVICES, &service("a", "10.0.0.9", 30_009)).await;
    api.lose("services/specs/default/a").await;
    for later in [0, 30] {
        api.repair(&mut repair, later).await;
        api.refused("POST", SERVICES, &service("b", "10.0.0.9", 0), 422, "IP is already allocated").await;
        api.refused("POST", SERVICES, &service("b", "", 30_009), 422, "port is already allocated").await;
    }
    api.repair(&mut repair, 600).await;
    api.ok("POST", SERVICES, &service("b", "10.0.0.9", 30_009)).await;
}

#[tokio::test]
async fn lost_objects_come_back_and_a_shared_address_is_a_finding() {
    let (api, mut repair) = (Api::start().await, Repair::default());
    let first = api.ok("POST", SERVICES, &service("a", "10.0.0.9", 30_009)).await;
    api.ok("DELETE", &format!("{SERVICES}/kubernetes"), &Value::Null).await;
    let lost = [
        "namespaces/kube-node-lease",
        "servicecidrs/kubernetes",
        "ipaddresses/10.0.0.9",
        "ranges/servicenodeports",
    ];
    for path in lost {
        api.lose(path).await;
    }
    // The server's own round may be making the same repairs.
    until("repairs", async || {
        Box::pin(repairs::round(&api.0, &mut Repair::default(), Moment::now())).await.is_ok()
    })
    .await;
    for path in lost.into_iter().chain(["services/specs/default/kubernetes"]) {
        assert!(api.0.store.get(api.0.store.own_key(path)).await.unwrap().is_some(), "{path}");
    }
    assert!(!api.has_finding("apiserver-address"));

    let twin = with(first, &json!({"metadata": {"name": "b", "resourceVersion": null}}));
    api.overwrite(&format!("{SERVICES}/b"), &codec::write(Media::Protobuf, &twin, false).unwrap()).await;
    api.repair(&mut repair, 0).await;
    assert!(api.has_finding("apiserver-address"));
    api.ok("DELETE", &format!("{SERVICES}/a"), &Value::Null).await;
    api.repair(&mut repair, 0).await;
    assert!(!api.has_finding("apiserver-address"));
    assert_eq!(api.get(&format!("{RECORDS}/10.0.0.9")).await["spec"]["parentRef"]["name"], "b");
}

#[tokio::test]
async fn only_the_expired_leases_of_servers_are_removed() {
    const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
    let api = Api::start().await;
    let cases = [("gone", "kube-apiserver", 7200), ("alive", "kube-apiserver", 60), ("other", "other", 7200)];
    for (name, component, age) in cases {
        let renewed = Moment { seconds: Moment::now().seconds - age, nanos: 0 }.micro_text();
        let metadata = json!({"name": name, "labels": {"apiserver.kubernetes.io/identity": component}});
        let spec = json!({"renewTime": renewed, "leaseDurationSeconds": 3600});
        api.ok("POST", LEASES, &json!({"metadata": metadata, "spec": spec})).await;
    }
    api.0.store.cache.latest().await.unwrap();
    Box::pin(identity::collect(&api.0)).await.unwrap();
    for (name, ..) in cases {
        assert_eq!(api.get(&format!("{LEASES}/{name}")).await.is_null(), name == "gone");
    }
}
