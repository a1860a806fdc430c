//! The readiness protocol of systemd: a datagram to the socket in `NOTIFY_SOCKET`.

use std::env;

use telemetry::log;

/// Reports that the process is ready, if systemd has requested it.
pub fn notify_ready() {
    let Some(path) = env::var_os("NOTIFY_SOCKET").filter(|path| !path.is_empty()) else { return };
    if let Err(error) = os::net::send_datagram(&path, b"READY=1") {
        log!(Warn, "failed to notify systemd for readiness", "error" => error.to_string());
    }
}
