//! Sockets.

use std::{ffi::OsStr, io, os::fd::AsFd, os::unix::net::UnixDatagram, time::Duration};

/// Whether a bound socket that is not listening can reserve a port for a listener with `SO_REUSEPORT`.
/// Systems other than Linux may route connections to the reserving socket, where they hang.
pub const CAN_RESERVE_PORTS: bool = cfg!(target_os = "linux");

/// Makes the kernel close a TCP connection if sent data is not acknowledged in this time. Only Linux can do that; other
/// systems apply their own retransmission limit.
///
/// # Errors
/// Fails if the socket refuses the option.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "there is no such option"))]
pub fn limit_unacknowledged(socket: impl AsFd, limit: Duration) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::net::sockopt::set_tcp_user_timeout(socket, limit.as_millis().min(i32::MAX as u128) as u32)?;
    Ok(())
}

/// Sends a datagram to a Unix socket. On Linux, a name that begins with `@` is in the abstract namespace.
///
/// # Errors
/// Fails if nothing is listening on that socket.
pub fn send_datagram(name: &OsStr, message: &[u8]) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::{linux::net::SocketAddrExt, unix::net::SocketAddr};
        return socket.send_to_addr(message, &SocketAddr::from_abstract_name(name)?).map(drop);
    }
    socket.send_to(message, name).map(drop)
}

/// The name of this machine.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
