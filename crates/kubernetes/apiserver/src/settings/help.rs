//! The flags in the help, grouped by task.

use kube_model::tables::rows;

use super::words::FLAGS;

/// Each title with the beginnings of its flags. A flag is in the first group that fits.
const GROUPS: &[(&str, &[&str])] = &[
    (
        "Start",
        &[
            "data-dir",
            "etcd-servers",
            "write-kubeconfig",
            "bind-address",
            "secure-port",
            "kubernetes-version",
            "check",
            "rehearse",
        ],
    ),
    ("Store and backup", &["etcd-", "backup-", "quota-", "event-ttl", "watch-cache"]),
    ("Encryption at rest", &["encryption-"]),
    ("Addresses and TLS", &["tls-", "cert-dir", "advertise-", "external-", "cors-", "strict-", "permit-"]),
    (
        "Authentication",
        &[
            "anonymous-",
            "authentication-",
            "client-ca",
            "enable-bootstrap",
            "oidc-",
            "requestheader-",
            "token-",
        ],
    ),
    ("Service accounts", &["service-account-", "api-audiences"]),
    ("Authorization", &["authorization-"]),
    ("Admission", &["admission-", "enable-admission", "disable-admission", "allow-", "default-"]),
    ("Audit", &["audit-"]),
    (
        "Nodes, services and other servers",
        &["kubelet-", "service-", "kubernetes-service", "endpoint-", "egress-", "proxy-"],
    ),
    ("APIs and features", &["runtime-", "feature-", "emulated-"]),
    ("Load, timeouts and the rest", &[""]),
];

pub(super) fn flags() -> String {
    let group_of =
        |name: &str| GROUPS.iter().position(|(_, starts)| starts.iter().any(|start| name.starts_with(start)));
    let mut text = String::new();
    for (index, (title, _)) in GROUPS.iter().enumerate() {
        text.push_str(&format!("\n{title}:\n"));
        for row in rows(FLAGS).filter(|row| row.get(2) == "works" && group_of(row.get(0)) == Some(index)) {
            let flag =
                format!("{} {}", row.get(0), if row.get(1) == "switch" { "" } else { value_of(row.get(0)) });
            text.push_str(&format!("      --{flag:<27}  {}\n", row.get(3)));
        }
    }
    text
}

fn value_of(name: &str) -> &'static str {
    match name.rsplit('-').next().unwrap_or_default() {
        _ if name == "min-request-timeout" => "SECONDS",
        "file" | "cafile" | "certfile" | "keyfile" | "kubeconfig" | "certificate" | "authority" | "path" => {
            "FILE"
        }
        "ttl" | "timeout" | "interval" | "backoff" | "wait" | "period" | "duration" | "expiration"
        | "every" => "DURATION",
        "dir" => "DIRECTORY",
        "port" => "PORT",
        "address" => "IP",
        _ => "VALUE",
    }
}
