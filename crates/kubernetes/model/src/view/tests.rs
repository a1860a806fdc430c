use kube_json::{Value, json};

use super::{Path, Shown, View, ViewMut};
use crate::api::core_v1::{Container, Pod, PodMut, Secret};

fn pod() -> Value {
    json!({"metadata": {"name": "a", "labels": {"app": "web"}}, "status": {}, "spec": {
        "terminationGracePeriodSeconds": 0,
        "volumes": [{"name": "v", "nfs": {"server": "", "path": "/"}, "emptyDir": {}}],
        "containers": [{"name": "", "image": "i", "resources": {"limits": {"cpu": "1", "memory": "1Ki"}}}]}})
}

#[test]
fn views_know_their_paths() {
    let object = pod();
    let spec = Pod::of(&object).spec();
    let cpu = spec.containers().first().resources().limits().get("cpu");
    assert_eq!(cpu.field_path().as_str(), "spec.containers[0].resources.limits[cpu]");
    let absent = spec.init_containers().get(7).liveness_probe().http_get().port();
    assert_eq!(absent.field_path().as_str(), "spec.initContainers[7].livenessProbe.httpGet.port");
    assert_eq!(cpu.field_path().parent().parent().as_str(), "spec.containers[0].resources");
    let other = Path::new("template").index(2);
    assert_eq!(spec.at(&other).host_ipc().field_path().as_str(), "template[2].hostIPC");
}

#[test]
fn pointers_are_set_even_if_they_are_zero() {
    let object = pod();
    let spec = Pod::of(&object).spec();
    assert_eq!(spec.termination_grace_period_seconds().opt(), Some(0));
    assert_eq!((spec.priority().opt(), spec.priority().shown()), (None, Value::Null));
    assert_eq!((spec.containers().first().name().opt(), spec.hostname().shown()), (None, json!("")));
    assert!(spec.is_set() && !Pod::of(&object).status().is_set());
    let members = spec.volumes().first().as_volume_source().members();
    assert_eq!(members.map(|member| member.field_name()).collect::<Vec<_>>(), ["emptyDir", "nfs"]);
    let secret = json!({"data": {"a": "YWI="}});
    let data = Secret::of(&secret).data().get("a");
    assert_eq!((data.len(), data.get()), (2, b"ab".to_vec()));
}

#[test]
fn values_are_compared_by_meaning() {
    let container =
        |image: &str, memory: &str| json!({"image": image, "resources": {"limits": {"memory": memory}}});
    let (a, b, c) = (container("a", "1Ki"), container("a", "1024"), container("c", "1024"));
    let a = Container::of(&a);
    let b = Container::of(&b);
    let c = Container::of(&c);
    assert!(a.same(b) && !a.same(c) && a.same_but(c, &["image"]) && !a.same_but(c, &["resources.limits"]));
    let [nil, empty, pointer] =
        [json!({}), json!({"args": [], "tty": false}), json!({"securityContext": {}})];
    assert!(Container::of(&nil).same(Container::of(&empty)));
    assert!(!Container::of(&nil).same(Container::of(&pointer)));
}

#[test]
fn only_setting_a_value_creates_its_way() {
    let mut object = pod();
    let mut view = PodMut::of(&mut object);
    view.spec().security_context().se_linux_options().user().clear();
    view.spec().affinity().node_affinity().clear();
    view.spec().tolerations().retain(|_| false);
    assert_eq!(view.spec().init_containers().into_iter().count(), 0);
    view.spec().termination_grace_period_seconds().set_default(30);
    assert_eq!(*view.json(), pod());
    view.spec().security_context().seccomp_profile().localhost_profile().set("");
    assert_eq!(
        object["spec"]["securityContext"],
        json!({"seccompProfile": {"type": "", "localhostProfile": ""}})
    );
}

#[test]
fn changed_trees_stay_as_go_writes_them() {
    let mut object = pod();
    let mut view = PodMut::of(&mut object);
    view.metadata().labels().remove("app");
    view.metadata().name().set("");
    view.metadata().finalizers().push_text("f");
    view.spec().volumes().retain(|volume| volume.name() != "v");
    view.spec().termination_grace_period_seconds().clear();
    view.spec().containers().push().name().set("new");
    for mut container in view.spec().containers() {
        container.reborrow().resources().clear();
        if container.read().image() == "i" {
            container.image().set("j");
        }
    }
    let containers = json!([{"name": "", "image": "j", "resources": {}}, {"name": "new", "resources": {}}]);
    assert_eq!(
        object,
        json!({"metadata": {"finalizers": ["f"]}, "spec": {"containers": containers}, "status": {}})
    );
}
