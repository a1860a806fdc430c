//! Encryption and certificates that were asked for are never dropped.

use config::{Sources, flags};

use crate::common::World;

pub(crate) const PROTECTIONS: [&str; 7] = [
    "backup-encrypt-to",
    "certs-dir",
    "encryption-key-command",
    "encryption-key-file",
    "encryption-key-timeout",
    "encryption-kms-socket",
    "encryption-rotate-every",
];

/// Why a member does not start; empty if it does. `line` has its variables, its program and its flags. `f` has the text `file`.
fn refusal(line: &str, file: &str) -> String {
    let (variables, args): (Vec<&str>, Vec<&str>) =
        line.split(' ').partition(|word| word.contains('=') && !word.starts_with('-'));
    let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
    let pairs = variables.iter().filter_map(|word| word.split_once('='));
    let variables: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let read = |_: &std::path::Path| Ok(file.as_bytes().to_vec());
    let sources =
        Sources { args: &args, variables: &variables, read: &read, default_host: &|| Err(String::new()) };
    config::load(&sources).err().map(|error| error.reason()).unwrap_or_default()
}

#[test]
fn an_empty_variable_counts_as_unset_unless_it_protects() {
    for flag in flags() {
        let name = flag.variable();
        if !PROTECTIONS.contains(&flag.name) {
            World { variables: &[(&name, "")], ..World::default() }.settings(&[]);
            continue;
        }
        for rest in [" etcd", "\r etcd", "\t mainstay", " mainstay --config-file=f"] {
            let refusal = refusal(&format!("{name}={rest}"), "name: a");
            assert!(refusal.starts_with(&format!("{name} is empty")), "{name}={rest}: {refusal}");
        }
    }
}

#[test]
fn a_configuration_file_silences_no_protection() {
    for flag in flags().filter(|flag| PROTECTIONS.contains(&flag.name)) {
        for given in [format!("--{}", flag.name), flag.variable()] {
            for file in ["name: a".to_owned(), format!("{}: 2h", flag.name)] {
                let refusal = refusal(&format!("etcd --config-file=f {given}=1h"), &file);
                assert!(refusal.starts_with(&format!("{given} would be ignored")), "{file}: {refusal}");
            }
        }
    }
    for same in ["ETCD_ENCRYPTION_KEY_FILE=k\r", "--encryption-key-file=k", "ETCD_CERT_FILE=c"] {
        assert_eq!(refusal(&format!("etcd --config-file=f {same}"), "encryption-key-file: k"), "");
    }
}

#[test]
fn a_near_miss_refuses_only_if_the_protection_is_off() {
    let (etcd, mainstay) = ("/bin/etcd --config-file=f", "mainstay --config-file=f");
    for (line, file, meant) in [
        ("ETCD_ENCRYPTON_KEYFILE=k etcd", "", "ETCD_ENCRYPTION_KEY_FILE"),
        ("MAINSTAY_ENCRYPTION_KMS_SOCKET=k etcd", "", "ETCD_ENCRYPTION_KMS_SOCKET"),
        ("etcd_encryption_key_command=k etcd", "", "ETCD_ENCRYPTION_KEY_COMMAND"),
        ("\u{feff}ETCD_ENCRYPTION_KEY_FILE=k etcd", "", "ETCD_ENCRYPTION_KEY_FILE"),
        ("ETCD_ENCRYPTON_KEY_FILE=k etcd --encryption-key-command=c", "", ""),
        ("ETCD_ENCRYPTON_KEY_FILE= ENCRYPTION_KEY_FILE=k etcd", "", ""),
        ("ETCD_BACKUP_ENCRYPTED_TO=k etcd --backup-to=/b", "", "ETCD_BACKUP_ENCRYPT_TO"),
        ("ETCD_BACKUP_ENCRYPTED_TO=k etcd", "", ""),
        ("ETCD_CERT_DIR=c mainstay", "", "ETCD_CERTS_DIR"),
        ("ETCD_CERT_DIR=c /bin/etcd", "", ""),
        ("ETCD_CERT_DIR=c mainstay --cert-file=c --key-file=k", "", ""),
        ("MAINSTAY_CERTS_DIR=c mainstay", "", ""),
        (etcd, "encryptionKeyFile: k", "encryption-key-file"),
        (etcd, "ETCD_ENCRYPTION_KEY_FILE: k", "encryption-key-file"),
        (etcd, "peer-transport-security:\n  encryption-key-file: k", "encryption-key-file"),
        (etcd, "backup-to: /b\nbackup_encrypt_to: k", "backup-encrypt-to"),
        (etcd, "cert-dir: c", ""),
        (mainstay, "cert-dir: c", "certs-dir"),
        (mainstay, "nme: a", ""),
    ] {
        let refusal = refusal(line, file);
        let is_right = if meant.is_empty() {
            refusal.is_empty()
        } else {
            refusal.contains(&format!("rename it to {meant},"))
        };
        assert!(is_right, "{line}, {file}: {refusal}");
    }
}
