//! The network servers of a member: their configuration and their log messages.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use anyhow::{Context, Result};
use serve::Routes;
use telemetry::log;

use crate::{findings::Findings, serving::scrape::Scraper, support::pause::Threads};

/// The flags of backups that take no value.
const BACKUP_SWITCHES: [&str; 2] = ["backup-compress", "backup-instance-credentials"];
const LEFT_OUT: &str = "left out";

/// The part of the servers' configuration that depends on the settings.
pub(crate) struct Network {
    /// The listeners with their protocols and certificates.
    pub(crate) listen: rpc::Listen,
    /// The limits.
    pub(crate) limits: rpc::Limits,
    /// Number of threads for clients.
    pub(crate) network_threads: usize,
    /// `--grpc-keepalive-*`.
    pub(crate) keepalive: rpc::Keepalive,
    /// `--bcrypt-cost`.
    pub(crate) bcrypt_cost: u32,
    /// `--auth-token`. The member's configuration specifies the same token type.
    pub(crate) tokens: Arc<rpc::Tokens>,
    /// `--metrics=extensive`.
    pub(crate) extensive_metrics: bool,
    /// `--enable-pprof`.
    pub(crate) profiles: bool,
    /// `--cors`.
    pub(crate) cors: Vec<String>,
    /// `--host-whitelist`.
    pub(crate) host_whitelist: Vec<String>,
    /// `--enable-grpc-gateway`.
    pub(crate) gateway: bool,
    /// `--gateway-cert-auth`.
    pub(crate) gateway_cert_auth: bool,
    /// `--mainstay-audit-log`.
    pub(crate) audit: Option<config::Audit>,
    /// `--enable-distributed-tracing`.
    #[cfg_attr(not(feature = "traces"), expect(dead_code))]
    pub(crate) tracing: Option<config::Tracing>,
    /// `--warning-unary-request-duration`, and `--warning-apply-duration` for reads.
    pub(crate) slow: rpc::Slow,
    /// `--ui`.
    pub(crate) ui: bool,
}

/// Starts a server. As in etcd, an error is logged with the id of the member.
pub(crate) fn serve(
    config: rpc::Config,
    sockets: rpc::Sockets,
    doors: impl Fn() -> rpc::MemberClient + Send + Sync + 'static,
    member: &node::RunningMember,
    threads: &Threads,
) -> Result<rpc::Server> {
    let threads = threads.clone();
    let doors = move || {
        threads.add_current();
        doors()
    };
    let served = rpc::serve(config, sockets, doors).context("cannot start the network threads");
    if served.is_err() {
        log!(Error, "stopping", "local-member-id" => member.handle().summary().member_id.to_string());
    }
    served
}

/// Logs the purpose of a listener with etcd's message.
pub(crate) fn announce(listener: &rpc::Listener, bound: &rpc::Bound) {
    let address = bound.to_string();
    let traffic = match listener.traffic {
        rpc::Traffic::Peer => return log!(Info, "serving peer traffic", "address" => address),
        rpc::Traffic::Metrics => {
            let scheme = if listener.secure { "https" } else { "http" };
            return log!(Info, "serving metrics", "address" => format!("{scheme}://{address}"));
        }
        rpc::Traffic::All => "grpc+http",
        rpc::Traffic::Grpc => "grpc",
        rpc::Traffic::Http => "http",
    };
    if listener.secure {
        log!(Info, "serving client traffic securely", "traffic" => traffic, "address" => address);
    } else {
        log!(Info, "serving client traffic insecurely; this is strongly discouraged!",
            "traffic" => traffic, "address" => address);
    }
}

/// The configuration of a server. The caller adds its routes, the audit log and traces.
pub(crate) fn rpc_config(
    network: &Network,
    names: ui::Names,
    command_line: &[String],
    election_timeout: Duration,
    findings: &Arc<Findings>,
    counters: Arc<OnceLock<Arc<rpc::Metrics>>>,
) -> rpc::Config {
    let scraper = Scraper::new(counters, Arc::clone(findings), network.extensive_metrics);
    let versions = Arc::clone(&findings.summary);
    let vars = Arc::clone(&findings.summary);
    rpc::Config {
        limits: network.limits.clone(),
        network_threads: network.network_threads,
        keepalive: network.keepalive,
        election_timeout,
        bcrypt_cost: network.bcrypt_cost,
        tokens: Arc::clone(&network.tokens),
        handling_histogram: network.extensive_metrics,
        pages: rpc::Pages {
            metrics: Arc::new(move |extent| scraper.page(extent)),
            versions: Arc::new(move || rpc::Versions {
                server: versions.release.text().into(),
                cluster: versions.cluster_version(),
                storage: versions.storage_version(),
            }),
            debug_vars: Arc::new(move |command_line| debug_vars(&vars, command_line)),
            profiles: network.profiles,
            command_line: command_line.to_vec(),
            public_command_line: without_backup_settings(command_line),
            cors: network.cors.clone(),
            names,
            host_whitelist: network.host_whitelist.clone(),
            gateway: network.gateway,
            gateway_cert_auth: network.gateway_cert_auth,
        },
        routes: Routes::default(),
        peer_guard: None,
        notify: Arc::new(log_notice),
        audit: None,
        tracer: None,
        slow: network.slow,
        page_calls: None,
        insight: None,
    }
}

/// The command line without the location and the other settings of backups, which are reserved for users who may read
/// every key.
fn without_backup_settings(command_line: &[String]) -> Vec<String> {
    let is_reserved = |flag: &str| {
        let name = flag.trim_start_matches('-');
        flag.starts_with('-') && name.starts_with("backup-") && !BACKUP_SWITCHES.contains(&name)
    };
    let mut shown = Vec::new();
    let mut is_value = false;
    for argument in command_line {
        let parts = argument.split_once('=');
        shown.push(match parts {
            _ if is_value => LEFT_OUT.to_owned(),
            Some((flag, _)) if is_reserved(flag) => format!("{flag}={LEFT_OUT}"),
            _ => argument.clone(),
        });
        is_value = parts.is_none() && is_reserved(argument);
    }
    shown
}

/// The variables of `/debug/vars` by name.
fn debug_vars(summary: &node::Summary, command_line: &[String]) -> Vec<(String, String)> {
    let cmdline: Vec<String> = command_line.iter().map(|text| golang::json::quote(text)).collect();
    let status = format!(
        "{{\"id\":\"{}\",\"term\":{},\"commit\":{},\"applied\":{},\"lead\":\"{}\"}}",
        summary.member_id,
        summary.term(),
        summary.committed(),
        summary.applied(),
        summary.leader().unwrap_or_default()
    );
    vec![
        ("cmdline".into(), format!("[{}]", cmdline.join(","))),
        ("file_descriptor_limit".into(), telemetry::fd_limit().to_string()),
        ("memstats".into(), "{}".into()),
        ("raft.status".into(), status),
    ]
}

fn log_notice(notice: rpc::Notice) {
    use rpc::Notice;
    match notice {
        Notice::Network(notice) => log_network_notice(notice),
        Notice::LoginFailed { user, error } => {
            log!(Warn, "invalid authentication was requested", "user" => user, "error" => error);
        }
        Notice::Unhealthy { path, output } => {
            log!(Warn, "serving health check failed", "path" => path, "output" => output);
        }
    }
}

fn log_network_notice(notice: serve::Notice) {
    use serve::Notice;
    match notice {
        Notice::Rejected { traffic: rpc::Traffic::Peer, remote, error } => {
            log!(Warn, "rejected connection on peer endpoint", "remote-addr" => remote, "error" => error);
        }
        Notice::Rejected { remote, error, .. } => {
            log!(Warn, "rejected connection on client endpoint", "remote-addr" => remote, "error" => error);
        }
        Notice::AcceptFailed { error } => log!(Warn, "accept failed; trying again", "error" => error),
        Notice::TlsReloadFailed { error } => {
            log!(Warn, "changed TLS files cannot be used; the old ones stay in force", "error" => error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_backups_are_left_out_in_every_spelling() {
        let given =
            "etcd --backup-to=s3://a/b=c -backup-to /a=b --backup-compress --name m --backup-login-file f";
        let given: Vec<String> = given.split(' ').map(str::to_owned).collect();
        assert_eq!(
            without_backup_settings(&given).join(" "),
            "etcd --backup-to=left out -backup-to left out --backup-compress --name m --backup-login-file left out"
        );
    }
}
