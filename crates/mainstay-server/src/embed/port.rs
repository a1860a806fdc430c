//! Free ports of the loopback address.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

use socket2::{Domain, Socket, Type};

/// A port that stays reserved even while its member is down. Connections are refused then, because this socket is bound
/// but not listening.
#[derive(Debug)]
pub(crate) struct Port {
    /// `None` if the OS cannot reserve ports this way. The port is then only known to have been free.
    _socket: Option<Socket>,
    pub(crate) url: String,
}

impl Port {
    /// The flag with which a member can listen at such a port.
    pub(crate) const FLAG: &str = "socket-reuse-port";

    pub(crate) fn new() -> io::Result<Port> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_port(true)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
        let address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
        Ok(Port { _socket: os::net::CAN_RESERVE_PORTS.then_some(socket), url: format!("http://{address}") })
    }
}
