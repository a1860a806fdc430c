//! What a rollback to etcd means for settings. `TestRollbackIsChecked` in the interop suite compares this with etcd.

use config::{
    Emulate, Sources,
    rollback::{Etcd, Fate, review},
};

/// The fate and the first word of each text. Every file has the content `file`.
fn fates(line: &str, file: &str, has_users: bool) -> Vec<(Fate, String)> {
    let (flags, variables): (Vec<&str>, Vec<&str>) = line.split(' ').partition(|word| word.starts_with('-'));
    let args: Vec<String> = ["etcd"].iter().chain(&flags).map(|word| (*word).to_owned()).collect();
    let pairs = variables.iter().filter_map(|word| word.split_once('='));
    let variables: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let sources = Sources {
        args: &args,
        variables: &variables,
        read: &|_| Ok(file.as_bytes().to_vec()),
        default_host: &|| Err(String::new()),
    };
    let found = review(&sources, Etcd { release: Emulate::V3_7, has_users }).unwrap();
    found.into_iter().map(|(fate, text)| (fate, text.split([' ', ':']).next().unwrap().to_owned())).collect()
}

#[test]
fn a_rollback_judges_a_setting_by_its_place() {
    use Fate::{Ends, Ignored, Rejected};
    let key = "ETCD_ENCRYPTION_KEY_FILE";
    type Fates<'a> = &'a [(Fate, &'a str)];
    let cases: [(&str, &str, Fates<'_>); _] = [
        ("--config-file=f --ui ETCD_MAX_REQUEST_BYTES=1MB", "name: a", &[(Rejected, "--ui")]),
        ("--config-file=f", "max-request-bytes: '100'", &[(Rejected, "max-request-bytes")]),
        ("--max-request-bytes=1MB --max-request-bytes=100", "", &[(Rejected, "--max-request-bytes")]),
        ("--experimental-corrupt-check-time=1h", "", &[(Rejected, "--experimental-corrupt-check-time")]),
        ("ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=1h", "", &[(Ends, "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME")]),
        ("ETCD_ENCRYPTION_KEY_FILE=k --name=a", "", &[(Ignored, key), (Ends, key)]),
        ("--client-crl-file=c", "-----BEGIN X509 CRL-----", &[(Rejected, "--client-crl-file")]),
        ("--client-crl-file=c --auto-compaction-retention=5", "0", &[]),
    ];
    for (line, file, expected) in cases {
        let expected = Vec::from_iter(expected.iter().map(|(fate, name)| (*fate, (*name).to_owned())));
        assert_eq!(fates(line, file, false), expected, "{line}");
    }
}

#[test]
fn a_rollback_ends_a_default_protection_only_where_it_applies() {
    assert_eq!(fates("--name=a", "", true), [(Fate::Ends, "--auth-end-revoked-watches".to_owned())]);
    assert_eq!(fates("--name=a", "", false), []);
}
