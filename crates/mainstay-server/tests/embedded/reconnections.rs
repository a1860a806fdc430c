//! What a client reports through `tracing` while its member is away.

use std::{
    fmt,
    sync::{Arc, Mutex},
};

use mainstay_server::TestCluster;
use tracing::{Event, Level, Metadata, Subscriber, field::Field, span};

/// Keeps the client's events from the level `INFO` up.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("mainstay_client") && *metadata.level() <= Level::INFO
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = event.metadata().level().to_string();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            if field.name() != "reason" {
                line += &format!(" {value:?}");
            }
        });
        self.0.lock().unwrap().push(line);
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[tokio::test]
async fn a_restart_is_one_warning_and_one_line_when_it_is_over() {
    let lines = Lines::default();
    // With only one subscriber, `tracing` lets the thread of another test, which has none, switch an event off for all.
    let _second = tracing::Dispatch::new(Lines::default());
    let _guard = tracing::subscriber::set_default(lines.clone());
    let mut cluster = TestCluster::start(1).unwrap();
    let client = cluster.client().await.unwrap();
    client.get("key").await.unwrap();
    assert!(lines.0.lock().unwrap().is_empty());

    cluster.kill(0).unwrap();
    cluster.restart(0).unwrap();
    client.get("key").await.unwrap();
    let endpoint = &cluster.endpoints()[0];
    let expected = [format!("WARN not connected {endpoint}"), format!("INFO connected again {endpoint}")];
    assert_eq!(*lines.0.lock().unwrap(), expected);
}
