//! A server without sockets, over a store in memory.

use std::{sync::Arc, time::Duration};

use kube_storage::{Options, Store};

use crate::{
    background,
    encryption::Encryption,
    engine::Engine,
    metrics::Metrics,
    registry::Registry,
    settings::{Command, Program, Settings},
};
use kube_model::catalog::Catalog;

/// The engine of `kube-apiserver` with these flags, once its system objects exist.
pub(crate) async fn engine(flags: &[&str]) -> Arc<Engine> {
    engine_with(flags, Options::default()).await
}

/// Like `engine`, over a store with these options.
pub(crate) async fn engine_with(flags: &[&str], options: Options) -> Arc<Engine> {
    start(settings(flags), options, Encryption::default()).await
}

/// Like `engine`, with all controllers and this encryption.
pub(crate) async fn engine_with_controllers(flags: &[&str], encryption: Encryption) -> Arc<Engine> {
    let mut settings = settings(flags);
    settings.controllers = true;
    let plugins = encryption.plugins();
    plugins.start().await;
    start(settings, Options { gate: Some(Arc::new(plugins)), ..Options::default() }, encryption).await
}

fn settings(flags: &[&str]) -> Settings {
    let words: Vec<String> =
        ["--etcd-servers=memory"].iter().chain(flags).map(|word| (*word).to_owned()).collect();
    let Ok(Command::Serve(settings)) = Settings::parse(Program::Kubernetes, &words) else {
        panic!("{flags:?}")
    };
    *settings
}

async fn start(settings: Settings, options: Options, encryption: Encryption) -> Arc<Engine> {
    let access = crate::server::access(&settings, tempfile::tempdir().unwrap().path()).unwrap();
    let backends = crate::backend_tls::BackendTls::read(&settings).unwrap();
    let store = Store::in_memory(options).await;
    let built_in = Catalog::built_in();
    let metrics = Arc::new(Metrics::new(&built_in));
    let registry = Registry::new(built_in, encryption, settings.runtime_config.clone());
    let engine = Arc::new(Engine::new(
        settings,
        store,
        registry,
        access,
        backends,
        metrics,
        "127.0.0.1:6443".to_owned(),
    ));
    let own = Arc::clone(&engine);
    tokio::spawn(async move { background::run(&own).await });
    while !engine.readiness.has_begun() {
        assert_eq!(engine.readiness.start_failure(), None);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    engine
}
