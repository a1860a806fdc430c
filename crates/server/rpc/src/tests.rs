//! Tests of the whole crate with an in-memory member. A raw HTTP/2 client plays well-behaved and broken
//! clients.

mod audit;
mod audit_member;
mod bench;
mod client;
mod counts;
mod fairness;
mod fake;
mod fates;
mod floods;
mod flow;
mod forwarding;
mod gateway;
mod http;
mod keepalive;
mod member;
mod memory;
mod noninterference;
mod peer;
pub(crate) mod port;
mod recipes;
mod stop;
mod streams;
mod tls;
mod unary;
mod websocket;

use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

use serve::Routes;

use crate::{
    Bound, Config, Keepalive, Limits, Listen, Listener, MetricsPage, Pages, Server, Slow, Traffic, Versions,
    open, serve,
};
use client::Client;
use fake::Knobs;

/// A server with a scripted member.
struct Harness {
    server: Server,
    knobs: Arc<Knobs>,
}

/// The settings of a server.
struct Setup {
    listen: Listen,
    config: Config,
}

impl Deref for Setup {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.config
    }
}

impl DerefMut for Setup {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.config
    }
}

fn config() -> Setup {
    let listeners = vec![Listener::parse("http://127.0.0.1:0", Traffic::All).unwrap()];
    let listen = Listen { listeners, ..Listen::default() };
    Setup { listen, config: defaults() }
}

fn defaults() -> Config {
    Config {
        limits: Limits::default(),
        network_threads: 1,
        keepalive: Keepalive::default(),
        election_timeout: Duration::from_millis(20),
        bcrypt_cost: 4,
        tokens: Arc::default(),
        handling_histogram: true,
        pages: Pages {
            metrics: Arc::new(|_| MetricsPage {
                content_type: "text/plain; version=0.0.4",
                body: "up 1\n".into(),
            }),
            versions: Arc::new(|| Versions {
                server: "3.7.5".into(),
                cluster: Some("3.7.0".into()),
                storage: None,
            }),
            debug_vars: Arc::new(|_| vec![("a".into(), "1".into()), ("b".into(), "{}".into())]),
            profiles: false,
            command_line: vec![],
            public_command_line: Vec::new(),
            cors: vec!["*".into()],
            names: Default::default(),
            host_whitelist: vec![],
            gateway: true,
            gateway_cert_auth: false,
        },
        routes: Routes::default(),
        peer_guard: None,
        notify: Arc::new(|_| {}),
        audit: None,
        tracer: None,
        slow: Slow::default(),
        page_calls: None,
        insight: None,
    }
}

impl Harness {
    fn start(setup: Setup) -> Harness {
        let knobs = Arc::new(Knobs::default());
        let seed = Arc::clone(&knobs);
        let sockets = open(&setup.listen).unwrap();
        let server = serve(setup.config, sockets, move || fake::member(&seed)).unwrap();
        Harness { server, knobs }
    }

    fn port(&self, listener: usize) -> u16 {
        match &self.server.addresses()[listener] {
            Bound::Tcp(address) => address.port(),
            Bound::Unix(path) => panic!("{} has no port", path.display()),
        }
    }

    async fn client(&self) -> Client {
        let mut builder = h2::client::Builder::new();
        // Tests that do not read replies would exceed their own client's limit.
        builder.data_frame_budget(1 << 30);
        Client::tcp(self.port(0), builder).await
    }
}

/// The member's error for a missing permission.
fn denied() -> node::Error {
    node::Rejection::Auth(node::AuthRejection::PermissionDenied).into()
}
