//! A server without sockets, over a store in memory.

use std::sync::Arc;

use kube_storage::{Options, Store};

use crate::{
    background,
    catalog::Catalog,
    metrics::Metrics,
    settings::{Command, Program, Settings},
    shared::{Secrets, Shared},
};

impl Shared {
    /// The state of `kube-apiserver` with these flags, once its system objects exist.
    pub(crate) async fn in_memory(flags: &[&str]) -> Arc<Shared> {
        let words: Vec<String> =
            ["--etcd-servers=memory"].iter().chain(flags).map(|word| (*word).to_owned()).collect();
        let Ok(Command::Serve(settings)) = Settings::parse(Program::Kubernetes, &words) else {
            panic!("{flags:?}")
        };
        let access = crate::server::access(&settings, tempfile::tempdir().unwrap().path()).unwrap();
        let secrets = Secrets { access, encryption: Default::default() };
        let (store, built_in) = (Store::in_memory(Options::default()).await, Catalog::built_in());
        let metrics = Arc::new(Metrics::new(&built_in));
        let shared =
            Arc::new(Shared::new(*settings, store, built_in, metrics, secrets, "127.0.0.1:6443".to_owned()));
        let own = Arc::clone(&shared);
        tokio::spawn(async move { background::run(&own).await });
        while !shared.has_begun() {
            assert_eq!(shared.start_failure(), None);
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
        shared
    }
}
