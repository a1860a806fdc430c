//! Asks for each Cargo feature in every way. The step `features` of `.ci/long` runs this without them.

use std::fs;

use crate::{home::Home, tour::demo};

const DISCOVERY: Feature = Feature { name: "discovery", is_built: cfg!(feature = "discovery") };
const KUBERNETES: Feature = Feature { name: "kubernetes", is_built: cfg!(feature = "kubernetes") };
const OBJECT_STORES: Feature = Feature { name: "object-stores", is_built: cfg!(feature = "object-stores") };

/// If a refusal is missing, the server must not take a fixed port or run for ever.
const SERVER: &str = "timeout 60 mainstay server --data-dir data --listen-peer-urls http://127.0.0.1:0 \
    --listen-client-urls http://127.0.0.1:0 --advertise-client-urls http://127.0.0.1:1";

struct Feature {
    name: &'static str,
    is_built: bool,
}

impl Feature {
    /// The command succeeds with the feature, and is refused without it.
    #[track_caller]
    fn decides(&self, home: &Home, line: &str) {
        if self.is_built {
            home.says(line, 0, "");
        }
        self.is_needed(home, line);
    }

    /// The command is refused without the feature. With it, it is not run: it would serve, or ask other servers.
    #[track_caller]
    fn is_needed(&self, home: &Home, line: &str) {
        if !self.is_built {
            let (code, text) = home.run(line);
            let is_explained = text.contains(&usertext::needs_feature("", self.name));
            assert!(matches!(code, Some(1..=3)) && is_explained, "{line}: {code:?}\n{text}");
        }
    }

    /// A setting of a member, as a flag, as a variable and in a file.
    fn decides_setting(&self, home: &Home, name: &str, value: &str) {
        let variable = name.to_uppercase().replace('-', "_");
        fs::write(home.path("member.yaml"), format!("data-dir: data\n{name}: {value}\n")).unwrap();
        self.decides(home, "mainstay server --config-file member.yaml --check-config");
        for line in [format!("{SERVER} --{name} {value}"), format!("ETCD_{variable}={value} {SERVER}")] {
            self.decides(home, &format!("{line} --check-config"));
            self.is_needed(home, &line);
        }
        assert!(!home.path("data").exists());
    }
}

#[test]
fn the_version_names_what_is_missing() {
    let text = Home::new().says("mainstay version", 0, "");
    let missing = text.lines().find_map(|line| line.strip_prefix("Built Without: "));
    let expected =
        [DISCOVERY, KUBERNETES, OBJECT_STORES].map(|feature| (!feature.is_built).then_some(feature.name));
    assert!(
        missing.into_iter().flat_map(|names| names.split(", ")).eq(expected.into_iter().flatten()),
        "{text}"
    );
}

#[test]
fn discovery() {
    let home = Home::new();
    DISCOVERY.decides_setting(&home, "discovery-srv", "a.invalid");
    DISCOVERY.decides(
        &home,
        &format!("{SERVER} --discovery-token t --discovery-endpoints http://127.0.0.1:1 --check-config"),
    );
    for line in [
        "etcdctl --discovery-srv a.invalid get k",
        "ETCDCTL_DISCOVERY_SRV=a.invalid etcdctl get k",
        "timeout 60 mainstay gateway start --listen-addr 127.0.0.1:0 --discovery-srv a.invalid",
        "timeout 60 mainstay grpc-proxy start --listen-addr 127.0.0.1:0 --discovery-srv a.invalid",
    ] {
        DISCOVERY.is_needed(&home, line);
    }
}

#[test]
fn object_stores() {
    let home = Home::new();
    let variables =
        "export AWS_ENDPOINT_URL=http://127.0.0.1:1 AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret\n";
    fs::write(home.path("profile"), variables).unwrap();
    OBJECT_STORES.decides_setting(&home, "backup-to", "s3://bucket/a");
    home.says(&format!("{SERVER} --backup-to file://$HOME/backup --check-config"), 0, "is valid");
    for command in ["backup show", "backup verify", "get k", "history k", "restore --data-dir data"] {
        OBJECT_STORES.is_needed(&home, &format!("mainstay {command} --from s3://bucket/a"));
    }
}

#[test]
fn the_api_server() {
    let home = Home::new();
    KUBERNETES.decides(&home, "mainstay apiserver --help");
    KUBERNETES.decides(&home, "exec -a kube-apiserver mainstay --version");
    KUBERNETES.is_needed(&home, "mainstay apiserver --from backup");
    KUBERNETES.is_needed(&home, "mainstay demo --kubernetes --for 1s");
}

#[test]
fn every_build_hides_secrets_and_writes_no_object_unchecked() {
    let (_demo, home) = demo();
    let secret = r#"{"apiVersion":"v1","kind":"Secret","metadata":{"name":"s"},"data":{"a":"aHVudGVy"}}"#;
    let objects = [
        ("/registry/secrets/a/plain", secret),
        ("/other/secrets/a/sealed", "k8s:enc:aescbc:v1:old:aHVudGVy"),
    ];
    // These show that the API server has another key by now.
    for root in ["registry", "other"] {
        home.says(&format!("mainstay put /{root}/secrets/b/live k8s:enc:aescbc:v1:new:x"), 0, "");
        let namespace = r#"{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"a"}}"#;
        home.says(&format!("mainstay put /{root}/namespaces/a '{namespace}'"), 0, "");
    }
    let delete = |key: &str, value: &str| {
        home.says(
            &format!("mainstay put {key} '{value}' && mainstay kv export --prefix {key} >saved"),
            0,
            "",
        );
        KUBERNETES.decides(&home, &format!("mainstay get {key} --decode"));
        let stored = home.says(&format!("mainstay etcdctl get {key} -w json"), 0, "");
        let stored: serde_json::Value = serde_json::from_str(stored.lines().last().unwrap()).unwrap();
        home.says(&format!("mainstay del {key} --yes"), 0, "");
        format!("mainstay undo --prefix {key} --revision {} --yes", stored["header"]["revision"])
    };
    for (key, value) in objects {
        for line in [&delete(key, value), "mainstay kv import saved --yes"] {
            let (code, text) = home.run(line);
            let reason =
                if KUBERNETES.is_built { "may be unable to read it" } else { "feature `kubernetes`" };
            assert!(code != Some(0) && text.contains(reason), "{line}: {text}");
            home.says(&format!("mainstay get {key}"), 1, "");
        }
        for format in ["''", "json"] {
            let history = home.says(&format!("mainstay history {key} -o {format}"), 0, "created");
            assert!(!history.contains("aHVudGVy"), "{history}");
        }
    }
    home.says(&delete("/registry/web/a", r#"{"port":80}"#), 0, "");
    home.says("mainstay get /registry/web/a", 0, r#"{"port":80}"#);
    for command in [
        "undo --namespace a",
        "kv import saved --assume-readable identity",
        "watch k --decode",
        "history k --show-secrets",
    ] {
        KUBERNETES.is_needed(&home, &format!("timeout 60 mainstay {command}"));
    }
}
