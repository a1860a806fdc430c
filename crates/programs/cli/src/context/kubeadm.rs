//! The connection of a control-plane node. The API server's manifest has it, for a stacked etcd and for an external one,
//! and kubeadm mounts each file at its path on the node.

use std::path::Path;

use advice::{Command, mainstay};

use crate::output;

pub(super) const MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
/// These commands only read, so they use the connection unasked.
pub(super) const READERS: [&str; 4] = ["doctor", "health", "status", "top"];
/// Our flags, and those of the API server.
const FLAGS: [(&str, &str); 4] = [
    ("endpoints", "--etcd-servers="),
    ("cacert", "--etcd-cafile="),
    ("cert", "--etcd-certfile="),
    ("key", "--etcd-keyfile="),
];

/// The values of our flags.
#[derive(Clone, Debug)]
pub(super) struct Connection(pub(super) [(&'static str, String); 4]);

impl Connection {
    /// `None` unless the manifest can be read, and has all flags.
    pub(super) fn read(manifest: &Path) -> Option<Connection> {
        let pod = config::read_document(&usertext::read_file(manifest).ok()?).ok()?;
        let container = &pod["spec"]["containers"][0];
        let lists = [&container["command"], &container["args"]];
        let words = Vec::from_iter(lists.into_iter().filter_map(|list| list.as_array()).flatten());
        let value = |prefix: &str| words.iter().rev().find_map(|word| word.as_str()?.strip_prefix(prefix));
        let flags = FLAGS.into_iter().map(|(name, prefix)| Some((name, value(prefix)?.to_owned())));
        flags.collect::<Option<Vec<_>>>()?.try_into().ok().map(Connection)
    }

    /// The command that stores it.
    pub(super) fn context_add(&self) -> Command {
        let [endpoints, ca, cert, key] = self.0.each_ref().map(|(_, value)| output::quoted(value));
        mainstay!("context add kubeadm --endpoints={endpoints} --cacert={ca} --cert={cert} --key={key}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{context::Context, fail::Failed};

    const POD: &str = "spec:
  containers:
  - command:
    - kube-apiserver
    - --etcd-cafile=/pki/etcd/ca.crt
    - --etcd-certfile=/pki/client.crt
    - --etcd-keyfile=/pki/client.key
    - --etcd-servers=https://a:2379,https://b:2379
    - --etcd-servers-overrides=/events#https://c:2379
";
    const LINE: &str = "--endpoints=https://a:2379,https://b:2379 --cacert=/pki/etcd/ca.crt --cert=/pki/client.crt --key=/pki/client.key";

    /// A command on a node with this manifest.
    fn on_node(pod: &str, line: &str) -> Context {
        let dir = tempfile::tempdir().unwrap();
        let manifest = dir.path().join("kube-apiserver.yaml");
        std::fs::write(&manifest, pod).unwrap();
        let pair = |word: &str| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        let variables = Vec::from_iter(line.split(' ').filter_map(pair));
        let words = Vec::from_iter(line.split(' ').filter(|word| !word.contains('=')).map(str::to_owned));
        let mut context = Context::new(crate::parse(&words).unwrap(), variables).unwrap();
        context.look_at_node(&[&words[0]], &manifest).unwrap();
        context
    }

    #[test]
    fn only_readers_use_it_and_only_if_nothing_names_a_cluster() {
        let reached = |pod: &str, line| on_node(pod, line).suggest(mainstay!("du"));
        assert_eq!(reached(POD, "doctor"), format!("mainstay {LINE} du"));
        assert_eq!(reached(POD, "del k"), "mainstay du");
        assert_eq!(reached(POD, "doctor --endpoints x"), "mainstay --endpoints=x:2379 du");
        assert_eq!(reached(POD, "doctor MAINSTAY_CACERT=ca"), "mainstay --cacert=ca du");
        assert_eq!(reached(&POD.replace("keyfile", "other"), "doctor"), "mainstay du");
        assert_eq!(reached("[", "doctor"), "mainstay du");
    }

    #[test]
    fn other_commands_suggest_a_context() {
        let next = |line, unanswered| {
            let context = on_node(POD, line);
            context.suggest(context.explain(Failed { unanswered, ..Failed::new("failed") }).next)
        };
        assert!(next("del k", true).ends_with(&format!("mainstay context add kubeadm {LINE}")));
        assert_eq!(next("del k", false), "");
        assert_eq!(next("del k --endpoints x", true), "");
    }
}
