//! Closes connections that have had no request for [`crate::Limits::idle_timeout`].

use std::{future::pending, time::Duration};

use tokio::time::sleep;

/// How often a connection is looked at within the timeout. This spares each request a timer.
const SAMPLES: u32 = 6;

/// Returns when a connection has been idle for `timeout`, or slightly longer. `requests` gives the number of its requests so
/// far, or `None` while one is open.
pub(crate) async fn elapsed(timeout: Option<Duration>, requests: impl Fn() -> Option<u64>) {
    let Some(timeout) = timeout else { return pending().await };
    let mut last = requests();
    let mut quiet = 0;
    while quiet < SAMPLES {
        // Boxed, so that the connections of servers without a timeout do not carry a timer.
        Box::pin(sleep(timeout / SAMPLES)).await;
        let now = requests();
        quiet = if now.is_some() && now == last { quiet + 1 } else { 0 };
        last = now;
    }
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

    const TIMEOUT: Duration = Duration::from_millis(60);

    struct Slow;

    impl App for Slow {
        type Note = ();

        async fn call(self: Rc<Self>, _: Rc<Thread>, _: Rc<Peer>, _: http2::Request<()>) {}

        async fn answer(self: Rc<Self>, _: Rc<Peer>, _: Request<RequestBody>) -> Answer {
            sleep(4 * TIMEOUT).await;
            Answer::text("$")
        }

        async fn run(self: Rc<Self>) {
            pending::<()>().await;
        }
    }

    #[test]
    fn a_connection_ends_when_it_is_idle_and_not_while_it_waits_for_an_answer() {
        let listeners = vec![Listener::parse("http://127.0.0.1:0", Traffic::All).unwrap()];
        let sockets = crate::open(&Listen { listeners, ..Listen::default() }).unwrap();
        let limits = Limits { idle_timeout: Some(TIMEOUT), ..Limits::default() };
        let server =
            crate::start(Config { limits, ..Config::default() }, sockets, |_: &Rc<Thread>| Slow).unwrap();
        let until_closed = |sent: &[u8]| {
            let mut stream = TcpStream::connect(server.addresses()[0].to_string()).unwrap();
            stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
            stream.write_all(sent).unwrap();
            let mut received = Vec::new();
            stream.read_to_end(&mut received).unwrap();
            received
        };
        assert!(until_closed(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").ends_with(b"$"));
        // This client sends its settings, and then ignores GOAWAY.
        let frames = until_closed(&[&http2::PREFACE[..], b"\0\0\0\x04\0\0\0\0\0"].concat());
        assert!(frames.windows(4).any(|head| head == b"\0\0\x08\x07"));
    }
}
