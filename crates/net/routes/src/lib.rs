//! Every HTTP route of a member, of `grpc-proxy`, `fleet` and `ui`, and who may call it.
//!
//! A server looks each request up with [`Route::find`] before any handler runs, and answers "not found" if there is no
//! row. A member then enforces the row's [`Access`] (`rpc::pages::guard`). Programs without users serve their pages
//! through [`answer_open`]. `docs/routes.md` is generated from the table.

#[cfg(test)]
mod manual;
mod table;

use std::rc::Rc;

use http::{Request, StatusCode};
use serve::{Answer, App, Peer, RequestBody, Routes, Thread, Traffic};

pub use table::Route;

/// The header with which a server refuses [`Route::Members`] while it has no log, and waits for the other initial members.
/// Only Mainstay sends it.
pub const WAITING: &str = "x-mainstay-waiting";

/// A program that listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// A member of a cluster.
    Member,
    /// `mainstay grpc-proxy`.
    Proxy,
    /// `mainstay fleet --listen`.
    Fleet,
    /// `mainstay ui`.
    Ui,
}

/// A kind of listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// `--listen-client-urls` and `--listen-client-http-urls`, or the only address of another program.
    Client,
    /// `--listen-metrics-urls`, or the proxy's `--metrics-addr`.
    Metrics,
    /// `--listen-peer-urls`.
    Peer,
}

impl Port {
    /// The kind of a listener for this traffic.
    pub fn of(traffic: Traffic) -> Port {
        match traffic {
            Traffic::All | Traffic::Grpc | Traffic::Http => Port::Client,
            Traffic::Metrics => Port::Metrics,
            Traffic::Peer => Port::Peer,
        }
    }

    /// The listeners of this kind that serve mounted pages, over HTTP or over gRPC.
    fn traffic(self) -> &'static [Traffic] {
        match self {
            Port::Client => &[Traffic::All, Traffic::Grpc, Traffic::Http],
            Port::Metrics => &[Traffic::Metrics],
            Port::Peer => &[Traffic::Peer],
        }
    }
}

/// Who may call a route, among those whom the listener's TLS settings admit. While authentication is disabled, only
/// [`Access::MemberAlways`] and [`Access::TokenHolder`] refuse anybody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// No login is needed.
    Anyone,
    /// No login is needed, but only users who may read every key get the whole answer.
    AnyoneInPart,
    /// The request becomes a call of the API, whose permissions the core checks.
    AsTheCall,
    /// Users who may read every key.
    ReaderOfAll,
    /// Users with the role root.
    Root,
    /// Any caller whose certificate may be a member's. Raft needs these routes from members that the receiver does not
    /// know yet, so it cannot have them confirmed.
    NotAUser,
    /// A caller whose certificate only members can have, or a member that confirms the request at its peer URL. etcd
    /// cannot confirm, so requests in its name are accepted.
    Member,
    /// Like [`Access::Member`], also while authentication is disabled, and never in the name of a member that cannot
    /// confirm.
    MemberAlways,
    /// Callers with the token that `mainstay ui` has printed.
    TokenHolder,
}

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The program that serves it.
    pub program: Program,
    /// Its listeners.
    pub ports: &'static [Port],
    /// The method that it is meant for. The guard applies to all methods.
    pub method: &'static str,
    /// A longer path than `/` that ends with `/` includes everything below it that has no row of its own.
    pub path: &'static str,
    /// Who may call it.
    pub access: Access,
    /// What it shows or does, for the manual.
    pub about: &'static str,
}

impl Route {
    /// The route of a request; `None` if nothing may be served at this path.
    pub fn find(program: Program, port: Port, path: &str) -> Option<Route> {
        let fits = |route: &Route| {
            let row = route.row();
            let has_path = if row.path.ends_with('/') && row.path != "/" {
                path.starts_with(row.path)
            } else {
                path == row.path
            };
            has_path && row.program == program && row.ports.contains(&port)
        };
        Route::ALL.iter().copied().filter(fits).max_by_key(|route| route.path().len())
    }

    /// Whether the client port also serves it over gRPC, to the same callers. That holds for what commands need.
    pub fn is_over_grpc(self) -> bool {
        matches!(self, Route::Metrics | Route::Ready | Route::Version | Route::Vars)
            || self.path().starts_with("/mainstay/")
    }

    /// See [`Row::path`].
    pub const fn path(self) -> &'static str {
        self.row().path
    }

    /// Who may call it.
    pub const fn access(self) -> Access {
        self.row().access
    }
}

/// Adds handlers to [`Routes`].
pub trait Mount {
    /// Answers the requests for `route`, at the ports that its row names.
    #[must_use]
    fn mount<F>(
        self,
        route: Route,
        handler: impl Fn(Rc<Peer>, Request<RequestBody>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Answer> + 'static;
}

impl Mount for Routes {
    fn mount<F>(
        self,
        route: Route,
        handler: impl Fn(Rc<Peer>, Request<RequestBody>) -> F + Send + Sync + 'static,
    ) -> Routes
    where
        F: Future<Output = Answer> + 'static,
    {
        let listeners: Vec<Traffic> =
            route.row().ports.iter().flat_map(|port| port.traffic()).copied().collect();
        self.page(&listeners, route.path(), handler)
    }
}

/// Answers a request for a server that cannot identify callers: it serves only routes for [`Access::Anyone`].
pub async fn answer_open(
    program: Program,
    routes: &Routes,
    peer: Rc<Peer>,
    request: Request<RequestBody>,
) -> Answer {
    match Route::find(program, Port::of(peer.traffic), request.uri().path()) {
        Some(route) if route.access() == Access::Anyone => routes.answer(peer, request).await,
        Some(_) | None => Answer::error(StatusCode::NOT_FOUND, "404 page not found"),
    }
}

/// A server whose pages are answered by [`answer_open`].
#[derive(Clone)]
pub struct Open {
    /// Whose rows apply.
    pub program: Program,
    /// The handlers.
    pub routes: Routes,
}

impl App for Open {
    type Note = ();

    async fn call(self: Rc<Self>, thread: Rc<Thread>, peer: Rc<Peer>, request: http2::Request<()>) {
        self.routes.call(thread, peer, request).await;
    }

    async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
        answer_open(self.program, &self.routes, peer, request).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_route_is_found_at_its_own_path_and_ports_only() {
        for &route in Route::ALL {
            let row = route.row();
            for port in [Port::Client, Port::Metrics, Port::Peer] {
                let is_found = Route::find(row.program, port, row.path) == Some(route);
                assert_eq!(is_found, row.ports.contains(&port), "{route:?} at {port:?}");
            }
        }
    }

    #[test]
    fn the_longest_path_decides() {
        let find = |path| Route::find(Program::Member, Port::Client, path);
        assert_eq!(find("/ui/app.js"), Some(Route::UiFiles));
        assert_eq!(find("/ui/data/backups"), Some(Route::UiBackups));
        assert_eq!(find("/mainstay/encryption/rotate"), Some(Route::Rotate));
        for path in [
            "/other",
            "/mainstay/",
            "/mainstay/encryption/rotate/",
            "//mainstay/top",
            "/mainstay/repair/database",
        ] {
            assert_eq!(find(path), None, "{path}");
        }
    }

    #[test]
    fn each_guard_is_at_a_port_that_can_enforce_it() {
        for row in Route::ALL.iter().map(|route| route.row()) {
            let port = match row.access {
                Access::Anyone => continue,
                Access::AnyoneInPart if row.ports == [Port::Client, Port::Metrics] => {
                    assert_eq!(row.program, Program::Member);
                    continue;
                }
                Access::TokenHolder => {
                    assert_eq!(row.program, Program::Ui);
                    continue;
                }
                Access::AnyoneInPart | Access::AsTheCall | Access::ReaderOfAll | Access::Root => Port::Client,
                Access::NotAUser | Access::Member | Access::MemberAlways => Port::Peer,
            };
            assert_eq!((row.program, row.ports), (Program::Member, &[port][..]), "{}", row.path);
        }
    }
}
