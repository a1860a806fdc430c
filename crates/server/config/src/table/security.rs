//! The flags of TLS, origins and tokens.

use crate::flag::{Flag, Kind};

/// Flags of TLS and origins.
pub(super) const SECURITY: &[Flag] = &[
    Flag::own(
        "certs-dir",
        Kind::Text,
        "",
        "Directory with ca.crt and this member's certificate and key from `mainstay cert member`. Clients and members then need certificates, and the member takes its name and address from its certificate. Not available in etcd.",
    )
    .with_loss("the peer port accepts the certificates of clients too; name the members in --peer-cert-allowed-cn"),
    Flag::new("cert-file", Kind::Text, "", "Server certificate for clients (PEM).")
        .at("client-transport-security.cert-file"),
    Flag::new("key-file", Kind::Text, "", "The key for --cert-file.").at("client-transport-security.key-file"),
    Flag::new(
        "client-cert-auth",
        Kind::Bool,
        "false",
        "Require certificates from clients; with authentication enabled, their common name is the user.",
    )
    .at("client-transport-security.client-cert-auth"),
    Flag::new(
        "client-cert-file",
        Kind::Text,
        "",
        "Certificate that the member uses as a client of the cluster, for --join, --replace-lost-member and --backup-to; --cert-file if empty.",
    )
    .at("client-transport-security.client-cert-file"),
    Flag::new("client-key-file", Kind::Text, "", "The key for --client-cert-file.")
        .at("client-transport-security.client-key-file"),
    Flag::new("client-crl-file", Kind::Text, "", "Revocation list for client certificates.").nowhere(),
    Flag::new(
        "client-cert-allowed-hostname",
        Kind::List,
        "",
        "Allowed host names in client certificates, separated by commas.",
    )
    .at("client-transport-security.allowed-hostname"),
    Flag::new("trusted-ca-file", Kind::Text, "", "Certificate authority of client certificates.")
        .at("client-transport-security.trusted-ca-file"),
    Flag::new("auto-tls", Kind::Bool, "false", "Use TLS for clients with an automatically created certificate.")
        .at("client-transport-security.auto-tls"),
    Flag::new("peer-cert-file", Kind::Text, "", "Server certificate for other members (PEM).")
        .at("peer-transport-security.cert-file"),
    Flag::new("peer-key-file", Kind::Text, "", "The key for --peer-cert-file.").at("peer-transport-security.key-file"),
    Flag::new("peer-client-cert-auth", Kind::Bool, "false", "Require certificates from other members.")
        .at("peer-transport-security.client-cert-auth"),
    Flag::new("peer-client-cert-file", Kind::Text, "", "Certificate for connections to other members.")
        .at("peer-transport-security.client-cert-file"),
    Flag::new("peer-client-key-file", Kind::Text, "", "The key for --peer-client-cert-file.")
        .at("peer-transport-security.client-key-file"),
    Flag::new("peer-trusted-ca-file", Kind::Text, "", "Certificate authority of member certificates.")
        .at("peer-transport-security.trusted-ca-file"),
    Flag::new(
        "peer-cert-allowed-cn",
        Kind::List,
        "",
        "Allowed common names in member certificates, separated by commas.",
    )
    .at("peer-transport-security.allowed-cn"),
    Flag::new(
        "peer-cert-allowed-hostname",
        Kind::List,
        "",
        "Allowed host names in member certificates, separated by commas.",
    )
    .at("peer-transport-security.allowed-hostname"),
    Flag::new("peer-auto-tls", Kind::Bool, "false", "Use TLS for members with an automatically created certificate.")
        .at("peer-transport-security.auto-tls"),
    Flag::new(
        "self-signed-cert-validity",
        Kind::Unsigned,
        "1",
        "Validity of automatically created certificates, in years.",
    ),
    Flag::new("peer-crl-file", Kind::Text, "", "Revocation list for member certificates.")
        .nowhere(),
    Flag::new(
        "cipher-suites",
        Kind::List,
        "",
        "Cipher suites of TLS 1.2, separated by commas; empty for secure defaults.",
    ),
    Flag::new(
        "cors",
        Kind::Origins,
        "",
        "Origins of other sites whose pages may call the member, separated by commas; * for all.",
    ),
    Flag::new(
        "host-whitelist",
        Kind::Hosts,
        "*",
        "Allowed host names in requests without TLS, separated by commas; * for all.",
    ),
    Flag::new("tls-min-version", Kind::Text, "TLS1.2", "Lowest version of TLS: TLS1.2 or TLS1.3."),
    Flag::new(
        "tls-max-version",
        Kind::Text,
        "",
        "Highest version of TLS: TLS1.2 or TLS1.3; empty for the newest.",
    ),
];

/// Flags of authentication.
pub(super) const AUTH: &[Flag] = &[
    Flag::new("auth-token", Kind::Text, "simple", "Kind of tokens: simple, or jwt with its options."),
    Flag::new(
        "bcrypt-cost",
        Kind::Unsigned,
        "10",
        "Cost of hashing passwords, 4 to 31; 10 for other values.",
    ),
    Flag::new("auth-token-ttl", Kind::Unsigned, "300", "Lifetime of an unused simple token, in seconds."),
    Flag::own(
        "auth-end-revoked-watches",
        Kind::Bool,
        "true",
        "End open watches when their user loses access. With false they continue, as in etcd.",
    )
    .with_loss("watches stay open after their user has lost access"),
    Flag::own(
        "gateway-cert-auth",
        Kind::Bool,
        "false",
        "With --client-cert-auth, the common name of a client's certificate is its user over JSON too. Not available in etcd.",
    )
    .with_loss("a certificate no longer names the user of a JSON request; give such clients passwords"),
    Flag::own(
        "root-password-file",
        Kind::Text,
        "",
        "File with the password of root, with which this member joins, has itself replaced, and keeps a backup. Not available in etcd.",
    ),
];

/// Settings that exist only in the configuration file.
pub(super) const FILE_ONLY: &[Flag] = &[Flag::new(
    "client-transport-security.allowed-cn",
    Kind::List,
    "",
    "Allowed common names in client certificates.",
)];

const IN_CLEAR: &str =
    "encryption at rest ends; etcd opens the files only after `mainstay encryption disable DIRECTORY`";

/// Flags of encryption at rest.
pub(super) const ENCRYPTION: &[Flag] = &[
    Flag::own(
        "encryption-key-file",
        Kind::Text,
        "",
        "File with the key that encrypts the data directory: 32 bytes, raw, hex or base64. With several keys, one per line, the first encrypts and any can decrypt.",
    )
    .with_loss(IN_CLEAR),
    Flag::own(
        "encryption-key-command",
        Kind::Text,
        "",
        "Command for /bin/sh that prints what --encryption-key-file would contain.",
    )
    .with_loss(IN_CLEAR),
    Flag::own(
        "encryption-kms-socket",
        Kind::Text,
        "",
        "Socket of a Kubernetes KMS v2 plugin that has the key, such as unix:///run/kms.sock.",
    )
    .with_loss(IN_CLEAR),
    Flag::own(
        "encryption-key-timeout",
        Kind::Duration,
        "10s",
        "Timeout for the key command, and for each call of the KMS plugin.",
    ),
    Flag::own(
        "encryption-rotate-every",
        Kind::Duration,
        "0s",
        "Age at which the data key is replaced and all data is encrypted again, such as 720h; 0 disables it.",
    ),
];
