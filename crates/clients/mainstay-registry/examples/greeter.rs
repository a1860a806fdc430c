//! A gRPC service with several servers. Clients discover all of them, and distribute their calls.
//!
//! ```sh
//! mainstay demo --stay                       # shows its endpoint
//! export ETCDCTL_ENDPOINTS=http://127.0.0.1:PORT
//! cargo run --example greeter -F greeter     # run it in several terminals: each is a server and a client
//! ```

use std::{convert::Infallible, error::Error, time::Duration};

use mainstay_client::{Client, Settings};
use mainstay_registry::{Endpoints, Service};
use tokio::time::sleep;
use tonic::{
    Request, Response, Status,
    body::Body,
    transport::{Channel, Endpoint, Server, channel::Change, server::TcpIncoming},
};
use tonic_prost::ProstCodec;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::connect(Settings::from_env()).await?;
    let greeter = Service::new(&client, "example/greeter");

    // The server uses a free port.
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?;
    let address = incoming.local_addr()?.to_string();
    println!("serves at {address}");
    let name = address.clone();
    let serve = tower::service_fn(move |request| answer(name.clone(), request));
    tokio::spawn(Server::builder().serve_with_incoming(serve, incoming));
    let registration = greeter.register(address).await?;

    // The client uses a single channel for all servers.
    let channel = balanced(greeter.follow().await?);
    tokio::select! {
        failed = call(channel) => failed,
        _ = tokio::signal::ctrl_c() => Ok(registration.withdraw().await?),
    }
}

/// A channel that follows the list of servers as long as it is used.
fn balanced(mut endpoints: Endpoints) -> Channel {
    let (channel, changes) = Channel::balance_channel(16);
    tokio::spawn(async move {
        while let Some(Ok(change)) = endpoints.next().await {
            let change = match change {
                tower::discover::Change::Remove(key) => Change::Remove(key),
                tower::discover::Change::Insert(key, endpoint) => {
                    match Endpoint::from_shared(format!("http://{}", endpoint.address)) {
                        Ok(endpoint) => Change::Insert(key, endpoint),
                        Err(error) => {
                            eprintln!("{key}: {error}");
                            continue;
                        }
                    }
                }
            };
            if changes.send(change).await.is_err() {
                break;
            }
        }
    });
    channel
}

/// The only message of this service. With a `.proto` file, `tonic-prost-build` would generate it, as well as
/// the client and server code below.
#[derive(Clone, PartialEq, prost::Message)]
struct Hello {
    #[prost(string, tag = "1")]
    text: String,
}

async fn answer(name: String, request: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
    let hello = tower::service_fn(move |request: Request<Hello>| {
        let text = format!("hello {}, this is {name}", request.into_inner().text);
        async move { Ok::<_, Status>(Response::new(Hello { text })) }
    });
    let codec = ProstCodec::<Hello, Hello>::default();
    Ok(tonic::server::Grpc::new(codec).unary(hello, request).await)
}

async fn call(channel: Channel) -> Result<(), Box<dyn Error>> {
    let mut greeter = tonic::client::Grpc::new(channel);
    loop {
        greeter.ready().await?;
        let path = http::uri::PathAndQuery::from_static("/example.Greeter/Hello");
        let codec = ProstCodec::<Hello, Hello>::default();
        match greeter.unary(Request::new(Hello { text: "you".to_owned() }), path, codec).await {
            Ok(reply) => println!("{}", reply.into_inner().text),
            // The server has just stopped.
            Err(status) => println!("{status}"),
        }
        sleep(Duration::from_secs(1)).await;
    }
}
