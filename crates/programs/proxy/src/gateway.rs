//! `etcd gateway start`: forwards TCP connections to the members of a cluster, round-robin.

mod forward;
mod probe;
mod remotes;

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, UdpSocket},
    time::Duration,
};

use cmdline::Flags;
use golang::quote;
use telemetry::{
    log,
    log::{Format, Level, Output},
};
use tokio::net::lookup_host;

use crate::{
    Context,
    endpoints::{self, Target, split_host_port},
    failure::Failure,
    flag,
    signals::{StopSignals, end_by},
};

/// The delay that applies if the flag is 0.
const RETRY_DELAY: Duration = Duration::from_secs(5 * 60);

/// Runs the gateway until a signal stops it.
///
/// # Errors
/// When a flag is invalid, there are no endpoints, or the gateway cannot listen on the address.
pub(crate) fn start(context: &Context) -> Result<(), Failure> {
    telemetry::log::start(Level::Info, Format::Json, &[Output::Stderr]).map_err(Failure::stderr)?;
    log!(Info, "Running: ", "args" => context.words.clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let signal = runtime.map_err(Failure::stderr)?.block_on(serve(context))?;
    end_by(signal);
    Ok(())
}

async fn serve(context: &Context) -> Result<i32, Failure> {
    let flags = &context.flags;
    let retry_delay = match flags.get(flag::RETRY_DELAY) {
        0 => RETRY_DELAY,
        nanos => u64::try_from(nanos).map(Duration::from_nanos).map_err(|_| {
            let given = golang::duration::format(nanos);
            Failure::stderr(format!("invalid retry-delay {given}: it must not be negative"))
        })?,
    };
    let targets = targets(flags).await?;
    let listen_addr = flags.get(flag::LISTEN_ADDR);
    check_loop(listen_addr, &targets).await?;
    if targets.is_empty() {
        return Err(Failure::stdout("no endpoints found"));
    }
    let cannot_listen = |error| Failure::stderr(format!("listen tcp {listen_addr}: {error}"));
    let listener = TcpListener::bind(listen_addr).map_err(cannot_listen)?;
    listener.set_nonblocking(true).map_err(cannot_listen)?;
    let listener = tokio::net::TcpListener::from_std(listener).map_err(cannot_listen)?;
    let mut signals = StopSignals::catch().map_err(Failure::stderr)?;
    (context.process.ready)();
    let addresses: Vec<_> = targets.iter().map(Target::address).collect();
    let address = listener.local_addr().map_err(cannot_listen)?.to_string();
    log!(Info, "ready to proxy client requests", "address" => address, "endpoints" => addresses);
    tokio::select! {
        error = forward::run(listener, targets, retry_delay) => Err(Failure::stderr(error)),
        signal = signals.came() => Ok(signal),
    }
}

/// Returns the endpoints from DNS or from the flag.
async fn targets(flags: &Flags) -> Result<Vec<Target>, Failure> {
    let found = endpoints::discover(flags, flags.get(flag::TRUSTED_CA_FILE)).await?;
    if !found.is_empty() {
        let target = |found: discovery::ClientEndpoint| Target {
            host: found.service.target,
            port: found.service.port,
            priority: found.service.priority,
            weight: found.service.weight,
        };
        return Ok(found.into_iter().map(target).collect());
    }
    let parse = |endpoint: &String| {
        Target::parse(endpoint)
            .ok_or_else(|| Failure::stdout(format!("error parsing endpoint {}", quote(endpoint))))
    };
    flags.get(flag::ENDPOINTS).iter().map(parse).collect()
}

/// Refuses endpoints that are the gateway itself.
async fn check_loop(listen_addr: &str, targets: &[Target]) -> Result<(), Failure> {
    let Some((host, port)) = split_host_port(listen_addr) else {
        return Err(Failure::stdout(format!("failed to validate listen address: {listen_addr}")));
    };
    let own = addresses(host).await;
    let own = own.ok_or_else(|| Failure::stdout(format!("failed to resolve listen host: {host}")))?;
    for target in targets {
        let theirs = addresses(&target.host).await;
        let theirs = theirs
            .ok_or_else(|| Failure::stdout(format!("failed to resolve endpoint host: {}", target.host)))?;
        if port.parse() != Ok(target.port) {
            continue;
        }
        if let Some(same) = theirs.iter().find(|theirs| own.iter().any(|own| reaches(**theirs, *own))) {
            let host = &target.host;
            let port = target.port;
            return Err(Failure::stdout(format!(
                "SRV or endpoint ({host}:{port}->{same}:{port}) should not resolve to the gateway listen addr ({listen_addr})"
            )));
        }
    }
    Ok(())
}

/// Whether a connection to `target` arrives at a socket of this machine that listens on `own`.
fn reaches(target: IpAddr, own: IpAddr) -> bool {
    let target = target.to_canonical();
    if own.is_unspecified() {
        // A socket for all IPv6 addresses also takes IPv4.
        return (own.is_ipv6() || target.is_ipv4()) && UdpSocket::bind((target, 0)).is_ok();
    }
    // A connection to the unspecified address goes to localhost.
    let localhost =
        if target.is_ipv4() { IpAddr::from(Ipv4Addr::LOCALHOST) } else { Ipv6Addr::LOCALHOST.into() };
    own.to_canonical() == if target.is_unspecified() { localhost } else { target }
}

/// Returns the addresses of a host, or `None` if it has none.
async fn addresses(host: &str) -> Option<BTreeSet<IpAddr>> {
    if host.is_empty() {
        return None;
    }
    let found: BTreeSet<_> = lookup_host((host, 0)).await.ok()?.map(|address| address.ip()).collect();
    (!found.is_empty()).then_some(found)
}
