//! Ports of the loopback interface, for servers that cannot be given port 0 because others must know the address first.

use std::{io, net::SocketAddr};

use tokio::net::TcpSocket;

/// Binds a free port without listening on it. While the socket exists, only servers with `--socket-reuse-port` can
/// use the port. Without the socket, an outgoing connection could take the port while its server is stopped.
///
/// # Errors
/// Fails if no port is free.
pub fn reserve() -> io::Result<(TcpSocket, SocketAddr)> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseport(true)?;
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
    let address = socket.local_addr()?;
    Ok((socket, address))
}

/// Distinct addresses that are free now. Another process may take one before its server does.
///
/// # Errors
/// Fails if too few ports are free.
pub fn free(count: usize) -> io::Result<Vec<SocketAddr>> {
    // All are bound before the first is released, because the system could otherwise return a port twice.
    let reserved = (0..count).map(|_| reserve()).collect::<io::Result<Vec<_>>>()?;
    Ok(reserved.into_iter().map(|(_, address)| address).collect())
}
