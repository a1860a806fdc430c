//! Keeps clients without a login from occupying all of a server's connections.

use std::{cell::Cell, future::pending, time::Duration};

use tokio::{sync::Semaphore, time::sleep};

/// Returns when a connection must make room: it has had no login for `timeout`, and `permits` has none left.
pub(crate) async fn evicted(timeout: Option<Duration>, has_login: &Cell<bool>, permits: &Semaphore) {
    while let Some(timeout) = timeout {
        sleep(timeout).await;
        if has_login.get() {
            break;
        }
        if permits.available_permits() == 0 {
            return;
        }
    }
    pending::<()>().await;
}

#[cfg(test)]
mod tests {
    use std::{
        io::{Read, Write},
        net::TcpStream,
        rc::Rc,
    };

    use http::Request;

    use super::*;
    use crate::{Answer, App, Config, Limits, Listen, Listener, Peer, RequestBody, Thread, Traffic};

    /// A request for `/login` logs its connection in.
    struct Logins;

    impl App for Logins {
        type Note = ();

        async fn call(self: Rc<Self>, _: Rc<Thread>, _: Rc<Peer>, _: http2::Request<()>) {}

        async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
            if request.uri().path() == "/login" {
                peer.note_login();
            }
            Answer::text("$")
        }

        async fn run(self: Rc<Self>) {
            pending::<()>().await;
        }
    }

    fn is_answered(mut stream: &TcpStream, path: &str) -> bool {
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let mut byte = [0];
        let mut result = write!(stream, "GET {path} HTTP/1.1\r\nHost: a\r\n\r\n");
        while result.is_ok() && byte != *b"$" {
            result = stream.read_exact(&mut byte);
        }
        result.is_ok()
    }

    #[test]
    fn a_full_server_closes_only_connections_without_a_login() {
        let listeners = vec![Listener::parse("http://127.0.0.1:0", Traffic::All).unwrap()];
        let sockets = crate::open(&Listen { listeners, ..Listen::default() }).unwrap();
        let anonymous_timeout = Some(Duration::from_millis(300));
        let limits = Limits { connections_max: 2, anonymous_timeout, ..Limits::default() };
        let server =
            crate::start(Config { limits, ..Config::default() }, sockets, |_: &Rc<Thread>| Logins).unwrap();
        let connect = || TcpStream::connect(server.addresses()[0].to_string()).unwrap();
        let user = connect();
        assert!(is_answered(&user, "/login"));
        let silent = connect();
        assert!(is_answered(&connect(), "/"), "a third client gets the place of the silent one");
        assert!(!is_answered(&silent, "/"));
        assert!(is_answered(&user, "/"));
    }
}
