//! Connects to a host that has several addresses. If the packets for one address or family are lost, an attempt only
//! ends with the caller's timeout, so the next one starts beside it (RFC 8305).

use std::{
    future::Future,
    io,
    net::{IpAddr, SocketAddr},
    pin::{Pin, pin},
    time::Duration,
};

use tokio::{
    net::{TcpSocket, TcpStream},
    time::timeout,
};

/// Head start of each address over the next.
const HEAD_START: Duration = Duration::from_millis(300);

/// Connects to one of these addresses. The families alternate, beginning with the first address, which the system
/// prefers. If `source` is set, connections are bound to that local address.
pub async fn connect(addresses: &[SocketAddr], source: Option<IpAddr>) -> io::Result<TcpStream> {
    let prefers_v4 = source.or(addresses.first().map(SocketAddr::ip)).is_some_and(|ip| ip.is_ipv4());
    let (mut ordered, others): (Vec<SocketAddr>, Vec<SocketAddr>) =
        addresses.iter().copied().partition(|address| address.is_ipv4() == prefers_v4);
    match source {
        None => {
            for (number, other) in others.into_iter().enumerate() {
                ordered.insert((2 * number + 1).min(ordered.len()), other);
            }
        }
        // A local address can only reach addresses of its own family.
        Some(source) if ordered.is_empty() => {
            let text = format!("the member has no address that can be reached from {source}");
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
        }
        Some(_) => {}
    }
    first_of(&ordered, &|address| connect_to(address, source)).await
}

async fn connect_to(address: SocketAddr, source: Option<IpAddr>) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if let Some(source) = source {
        socket.bind(SocketAddr::new(source, 0))?;
    }
    socket.connect(address).await
}

/// Races the attempt for each address against those for the later ones.
fn first_of<'a, T: Send + 'a, F: Future<Output = io::Result<T>> + Send + 'a>(
    addresses: &'a [SocketAddr],
    attempt: &'a (impl Fn(SocketAddr) -> F + Sync),
) -> Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>> {
    Box::pin(async move {
        match addresses.split_first() {
            Some((first, later)) => race(attempt(*first), first_of(later, attempt)).await,
            None => Err(io::Error::new(io::ErrorKind::InvalidInput, "could not resolve to any address")),
        }
    })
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
    async fn silent_addresses_do_not_hide_a_later_one() {
        let addresses = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let attempt =
            |address: SocketAddr| async move { if address.port() == 3 { Ok(3) } else { pending().await } };
        assert_eq!(winner(first_of(&addresses, &attempt), pending()).await, Ok(3));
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
