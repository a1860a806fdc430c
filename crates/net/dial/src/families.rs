//! Connects to a host that has IPv4 and IPv6 addresses. If the packets of one family are lost, an attempt
//! only ends with the caller's timeout, so both families are tried in parallel (RFC 8305; upstream: Go's
//! `net.Dialer`).

use std::{
    future::Future,
    io,
    net::{IpAddr, SocketAddr},
    pin::pin,
    time::Duration,
};

use tokio::{
    net::{TcpSocket, TcpStream},
    time::timeout,
};

/// Head start for the family of the first address, which the system prefers.
const HEAD_START: Duration = Duration::from_millis(300);

/// Connects to one of these addresses: the two families race, the addresses of one family are tried in order.
/// If `source` is set, connections are bound to that local address.
pub async fn connect(addresses: &[SocketAddr], source: Option<IpAddr>) -> io::Result<TcpStream> {
    if let Some(source) = source {
        return connect_from(source, addresses).await;
    }
    let prefers_v4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
    let (preferred, others): (Vec<SocketAddr>, Vec<SocketAddr>) =
        addresses.iter().copied().partition(|address| address.is_ipv4() == prefers_v4);
    let first = async move { TcpStream::connect(&preferred[..]).await };
    // This fails immediately if there is no second family. The first attempt then continues alone.
    let second = async move { TcpStream::connect(&others[..]).await };
    race(first, second).await
}

/// Connects from a given local address, which can only reach addresses of its own family.
async fn connect_from(source: IpAddr, addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut failed = io::Error::new(
        io::ErrorKind::AddrNotAvailable,
        format!("the member has no address that can be reached from {source}"),
    );
    for address in addresses.iter().filter(|address| address.is_ipv4() == source.is_ipv4()) {
        let socket = if source.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.bind(SocketAddr::new(source, 0))?;
        match socket.connect(*address).await {
            Ok(stream) => return Ok(stream),
            Err(error) => failed = error,
        }
    }
    Err(failed)
}

/// The result of the first attempt that succeeds. The second starts after [`HEAD_START`], or as soon as the
/// first has failed. If both fail, returns the error of the first.
async fn race<T>(
    first: impl Future<Output = io::Result<T>>,
    second: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut first = pin!(first);
    let mut second = pin!(second);
    let ended = match timeout(HEAD_START, first.as_mut()).await {
        Ok(ended) => ended,
        Err(_) => tokio::select! {
            ended = first.as_mut() => ended,
            ended = second.as_mut() => return if ended.is_ok() { ended } else { first.await },
        },
    };
    match ended {
        Err(why) => second.await.map_err(|_| why),
        connected => connected,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::sync::oneshot;

    use super::*;

    async fn winner(
        first: impl Future<Output = io::Result<u8>>,
        second: impl Future<Output = io::Result<u8>>,
    ) -> Result<u8, String> {
        let ended = timeout(Duration::from_secs(20), race(first, second)).await;
        ended.expect("one of them succeeds").map_err(|error| error.to_string())
    }

    async fn fails(why: &str) -> io::Result<u8> {
        Err(io::Error::other(why.to_owned()))
    }

    #[tokio::test]
    async fn a_silent_address_family_does_not_delay_the_other() {
        assert_eq!(winner(pending(), ready(Ok(2))).await, Ok(2));
        assert_eq!(winner(ready(Ok(1)), pending()).await, Ok(1));
        assert_eq!(winner(fails("first"), ready(Ok(2))).await, Ok(2));
        assert_eq!(winner(fails("first"), fails("second")).await, Err("first".into()));
    }

    #[tokio::test]
    async fn connections_come_from_the_source() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let source: IpAddr = "127.0.0.7".parse().unwrap();
        let stream = connect(&[address], Some(source)).await.unwrap();
        assert_eq!(stream.local_addr().unwrap().ip(), source);
        let error = connect(&[address], Some("::1".parse().unwrap())).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrNotAvailable);
    }

    #[tokio::test]
    async fn a_slow_attempt_goes_on_when_the_other_fails() {
        let (failed, after) = oneshot::channel::<u8>();
        let slow = async move { after.await.map_err(io::Error::other) };
        let other = async move {
            failed.send(1).unwrap();
            fails("second").await
        };
        assert_eq!(winner(slow, other).await, Ok(1));
    }
}
