//! An endpoint that is a proxy, such as Envoy or HAProxy, whose member is down.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use e2e::{TIMEOUT, server::Server};
use http::Response;
use mainstay_client::{Client, Error, Settings};
use tokio::net::TcpListener;

use crate::library::run;

/// How a proxy answers while its member is down.
#[derive(Clone, Copy, Debug)]
enum Answer {
    Grpc14,
    Http(u16),
    /// Like `Grpc14`, but the proxy says that it has no health service.
    Grpc14Unchecked,
}

/// Starts a proxy. Returns its address, and the number of puts that it has received.
async fn proxy(answer: Answer) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let puts = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&puts);
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let puts = Arc::clone(&counted);
            tokio::spawn(async move {
                let Ok(mut connection) = h2::server::handshake(socket).await else { return };
                while let Some(Ok((request, mut respond))) = connection.accept().await {
                    let path = request.uri().path();
                    puts.fetch_add(usize::from(path.ends_with("/Put")), Ordering::Relaxed);
                    let head = match answer {
                        Answer::Http(status) => Response::builder().status(status),
                        Answer::Grpc14Unchecked if path.ends_with("/Check") => {
                            Response::builder().header("grpc-status", 12)
                        }
                        Answer::Grpc14 | Answer::Grpc14Unchecked => Response::builder()
                            .header("grpc-status", 14)
                            .header("grpc-message", "no healthy upstream"),
                    };
                    // The client may have gone.
                    let _ = respond.send_response(head.body(()).unwrap(), true);
                }
            });
        }
    });
    (address, puts)
}

async fn connect(proxy: &str, server: &Server) -> Client {
    let endpoints = [proxy.to_owned(), server.address().to_string()];
    Client::connect(Settings::new(endpoints).timeout(TIMEOUT)).await.unwrap()
}

#[test]
fn no_write_goes_to_a_proxy_whose_member_is_down() {
    let server = Server::start(&[]);
    run(async {
        for answer in
            [Answer::Grpc14, Answer::Http(500), Answer::Http(502), Answer::Http(503), Answer::Http(504)]
        {
            let (address, puts) = proxy(answer).await;
            let client = connect(&address, &server).await;
            for _ in 0..5 {
                client.put("a", "1").await.unwrap();
            }
            assert_eq!(puts.load(Ordering::Relaxed), 0, "{answer:?}");
        }
    });
}

#[test]
fn an_endpoint_is_avoided_after_a_write_with_an_unknown_result() {
    let server = Server::start(&[]);
    run(async {
        let (address, puts) = proxy(Answer::Grpc14Unchecked).await;
        let client = connect(&address, &server).await;
        let first = client.put("a", "1").await;
        // On a slow machine, the connection to the member may have been the first.
        assert!(matches!(first, Ok(_) | Err(Error::OutcomeUnknown { .. })), "{first:?}");
        for _ in 0..20 {
            client.put("a", "1").await.unwrap();
        }
        assert_eq!(puts.load(Ordering::Relaxed), usize::from(first.is_err()));
    });
}
