use kube_json::{Value, json};
use kube_model::{patches::merge_patch, view::View};

use super::*;

fn standard(text: &str) -> Standard {
    let (level, version) = text.split_once(':').unwrap();
    Standard { level: Level::parse(level).unwrap(), version: Version::parse(version).unwrap() }
}

#[test]
fn each_level_is_stricter_than_the_one_before() {
    let plain = json!({"spec": {"containers": [{"name": "c"}]}});
    assert_eq!(standard("baseline:latest").objection(PodTemplateSpec::of(&plain)), None);
    assert_eq!(
        standard("restricted:latest").objection(PodTemplateSpec::of(&plain)).unwrap(),
        "PodSecurity \"restricted:latest\": \
         allowPrivilegeEscalation != false (container \"c\" must set securityContext.allowPrivilegeEscalation=false), \
         unrestricted capabilities (container \"c\" must set securityContext.capabilities.drop=[\"ALL\"]), \
         runAsNonRoot != true (pod or container \"c\" must set securityContext.runAsNonRoot=true), \
         seccompProfile (pod or container \"c\" must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\")"
    );
    let bad = json!({"spec": {"hostNetwork": true, "containers": [{"name": "c", "ports": [{"hostPort": 1}, {"hostPort": 2}]}]}});
    assert_eq!(standard("privileged:latest").objection(PodTemplateSpec::of(&bad)), None);
    assert_eq!(
        standard("baseline:v1.5").objection(PodTemplateSpec::of(&bad)).unwrap(),
        "PodSecurity \"baseline:v1.5\": host namespaces (hostNetwork=true), hostPort (container \"c\" uses hostPorts 1, 2)"
    );
    assert!(["1.30", "v1.030", "v1.+3", "v2.0", ""].into_iter().all(|text| Version::parse(text).is_none()));
}

#[test]
fn each_control_has_its_levels_and_versions() {
    let spec = |spec: Value| json!({ "spec": spec });
    let context = |context: Value| spec(json!({ "securityContext": context }));
    let container = |change: Value| json!({ "container": change });
    let own = |context: Value| container(json!({ "securityContext": context }));
    let annotation = |key: &str| json!({"metadata": {"annotations": {key: "unconfined"}}});
    let with = |mut change: Value, more: Value| {
        merge_patch(&mut change, &more);
        change
    };
    let users = spec(json!({"hostUsers": false}));
    let windows = spec(json!({"os": {"name": "windows"}}));
    // Each case: a change to a restricted pod, a standard that rejects it, the violation's title, and a standard that
    // allows it.
    for (change, refusing, title, allowing) in [
        (
            annotation("container.apparmor.security.beta.kubernetes.io/c"),
            "baseline:v1.0",
            "forbidden AppArmor profile",
            "privileged:latest",
        ),
        (
            own(json!({"appArmorProfile": {"type": "Other"}})),
            "baseline:latest",
            "forbidden AppArmor profile",
            "privileged:latest",
        ),
        (
            annotation("seccomp.security.alpha.kubernetes.io/pod"),
            "baseline:v1.18",
            "seccompProfile",
            "baseline:v1.19",
        ),
        (
            own(json!({"seccompProfile": {"type": "Unconfined"}})),
            "baseline:v1.19",
            "seccompProfile",
            "baseline:v1.18",
        ),
        (context(json!({"seccompProfile": null})), "restricted:v1.19", "seccompProfile", "restricted:v1.18"),
        (
            container(json!({"livenessProbe": {"httpGet": {"host": "h"}}})),
            "baseline:v1.34",
            "probe or lifecycle host",
            "baseline:v1.33",
        ),
        (
            container(json!({"lifecycle": {"preStop": {"tcpSocket": {"host": "h"}}}})),
            "baseline:latest",
            "probe or lifecycle host",
            "baseline:v1.33",
        ),
        (
            context(json!({"sysctls": [{"name": "net.ipv4.tcp_rmem"}]})),
            "baseline:v1.31",
            "forbidden sysctls",
            "baseline:v1.32",
        ),
        (
            context(json!({"seLinuxOptions": {"type": "container_engine_t"}})),
            "baseline:v1.30",
            "seLinuxOptions",
            "baseline:v1.31",
        ),
        (
            own(json!({"seLinuxOptions": {"role": "r"}})),
            "baseline:latest",
            "seLinuxOptions",
            "privileged:latest",
        ),
        (own(json!({"privileged": true})), "baseline:latest", "privileged", "privileged:latest"),
        (
            context(json!({"windowsOptions": {"hostProcess": true}})),
            "baseline:latest",
            "hostProcess",
            "privileged:latest",
        ),
        (
            own(json!({"capabilities": {"add": ["NET_ADMIN"]}})),
            "restricted:v1.21",
            "non-default capabilities",
            "privileged:latest",
        ),
        (
            own(json!({"capabilities": {"add": ["CHOWN"]}})),
            "restricted:v1.22",
            "unrestricted capabilities",
            "restricted:v1.21",
        ),
        (
            own(json!({"allowPrivilegeEscalation": null})),
            "restricted:v1.8",
            "allowPrivilegeEscalation != false",
            "restricted:v1.7",
        ),
        (
            with(own(json!({"capabilities": null})), windows),
            "restricted:v1.24",
            "unrestricted capabilities",
            "restricted:v1.25",
        ),
        (
            with(own(json!({"runAsNonRoot": true})), context(json!({"runAsNonRoot": false}))),
            "restricted:latest",
            "runAsNonRoot != true",
            "baseline:latest",
        ),
        (own(json!({"runAsUser": 0})), "restricted:v1.23", "runAsUser=0", "restricted:v1.22"),
        (
            with(own(json!({"runAsUser": 0})), users.clone()),
            "restricted:v1.34",
            "runAsUser=0",
            "restricted:v1.35",
        ),
        (
            with(own(json!({"procMount": "Unmasked"})), users.clone()),
            "baseline:v1.34",
            "procMount",
            "baseline:v1.35",
        ),
        (
            with(own(json!({"procMount": "Unmasked"})), users),
            "restricted:v1.35",
            "procMount",
            "baseline:v1.99",
        ),
        (
            spec(json!({"volumes": [{"name": "v", "hostPath": {}}]})),
            "baseline:latest",
            "hostPath volumes",
            "privileged:latest",
        ),
        (
            spec(json!({"volumes": [{"name": "v", "emptyDir": {}, "nfs": {}}]})),
            "restricted:latest",
            "restricted volume types",
            "baseline:latest",
        ),
    ] {
        let mut pod = json!({"spec": {"securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}},
            "container": {"name": "c", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}});
        merge_patch(&mut pod, &change);
        for kind in ["containers", "initContainers", "ephemeralContainers"] {
            let mut pod = pod.clone();
            pod["spec"][kind] = json!([pod["container"]]);
            let titles = |text: &str| {
                standard(text)
                    .violations(PodTemplateSpec::of(&pod))
                    .iter()
                    .map(|one| one.title)
                    .collect::<Vec<_>>()
            };
            assert_eq!((titles(refusing), titles(allowing)), (vec![title], vec![]), "{change}");
        }
    }
}
