//! Compares our verdicts with those of Go's `crypto/x509`, on the chains of `tests/interop/suite/cmd/chains`.
//! `CHAINS` sets their number and `CHAINS_SEED` the seed.

use std::{
    collections::BTreeMap,
    env, io,
    process::{Command, Stdio},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::{client::danger::ServerCertVerifier, server::danger::ClientCertVerifier};
use rustls_pki_types::{CertificateDer, UnixTime};
use tls::{CertNames, Verifier};

const CHAINS_DEFAULT: usize = 1000;
const DEVIATIONS: &str = include_str!("../../../../../contract/deviations.tsv");

#[test]
fn verdicts_equal_those_of_go() {
    let count = env::var("CHAINS").map_or(CHAINS_DEFAULT, |count| count.parse().unwrap());
    let seed = env::var("CHAINS_SEED").unwrap_or_else(|_| "1".to_owned());
    let Some(lines) = generate(&seed, count) else { return };
    let mut counts = BTreeMap::<&str, usize>::new();
    let mut differences = Vec::new();
    for (number, line) in (1..).zip(lines.lines()) {
        let fields: Vec<&str> = line.split('\t').collect();
        let [time, host, trusted, presented, error, deviation, user, changes] = fields[..] else {
            panic!("line {number} does not have 8 fields: {line}");
        };
        assert!(DEVIATIONS.contains(deviation), "contract/deviations.tsv does not mention {deviation:?}");
        let (kind, expected) = match (error, deviation) {
            ("", "") => ("accepted", Some(user)),
            ("", _) => (deviation, None),
            _ => ("refused", None),
        };
        *counts.entry(kind).or_default() += 1;
        let ours = verify(time.parse().unwrap(), host, decode(trusted), &decode(presented));
        if ours.as_deref().ok() != expected {
            differences
                .push(format!("line {number}: {kind} {error} {user}, but {ours:?}; {host:?}; {changes}"));
        }
    }
    println!("seed {seed}: {counts:#?}");
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
    assert_eq!(counts.values().sum::<usize>(), count);
    assert!(counts["accepted"] > count / 4 && counts["refused"] > count / 4, "one verdict is too rare");
}

/// The output of the generator; `None` if Go is missing outside of CI.
fn generate(seed: &str, count: usize) -> Option<String> {
    let output = Command::new("go")
        .args(["run", "./cmd/chains", "-seed", seed, "-count", &count.to_string()])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/interop/suite"))
        .stderr(Stdio::inherit())
        .output();
    if output.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        assert!(env::var_os("CI").is_none(), "Go is needed when CI is set");
        eprintln!("skipped: Go is not installed");
        return None;
    }
    let output = output.unwrap();
    assert!(output.status.success(), "the generator failed");
    Some(String::from_utf8(output.stdout).unwrap())
}

fn decode(list: &str) -> Vec<CertificateDer<'static>> {
    list.split(',').map(|text| STANDARD.decode(text).unwrap().into()).collect()
}

/// Returns the user of an accepted chain, in the generator's format.
fn verify(
    time: u64,
    host: &str,
    trusted: Vec<CertificateDer<'static>>,
    presented: &[CertificateDer<'_>],
) -> Result<String, rustls::Error> {
    let now = UnixTime::since_unix_epoch(Duration::from_secs(time));
    let verifier = Verifier::new(trusted, &[], CertNames::default()).unwrap();
    let (leaf, others) = presented.split_first().unwrap();
    if host.is_empty() {
        verifier.verify_client_cert(leaf, others, now)?;
    } else {
        verifier.verify_server_cert(leaf, others, &host.try_into().unwrap(), &[], now)?;
    }
    let names = tls::der::names(leaf).unwrap_or_default();
    let user = [names.common_name.unwrap_or_default()].into_iter().chain(names.organizations);
    Ok(user.map(|name| STANDARD.encode(name)).collect::<Vec<_>>().join(","))
}
