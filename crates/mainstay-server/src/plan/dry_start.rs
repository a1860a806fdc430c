//! The checks of a start that write nothing, open no port, and run no command.

use std::{os::unix::fs::FileTypeExt, path::Path};

use anyhow::{Context, Error, Result, anyhow, ensure};
use cluster::InitialCluster;
use config::{Discovery, LogOutput, Settings};
use keysource::Source;

use crate::{
    backups,
    configure::{features, spelling},
    plan,
};

/// The reasons why a member would not start with these settings. Its data and the other members are not looked at.
pub fn check_settings(settings: &Settings) -> Vec<Error> {
    let checks = [
        planned(settings),
        log(settings),
        audit_log(settings),
        // Both would report a missing object store.
        features::check(settings).and_then(|()| backups::plan(settings).map(drop)),
        key(settings),
    ];
    checks.into_iter().filter_map(Result::err).collect()
}

fn planned(settings: &Settings) -> Result<()> {
    let plan = plan::plan(settings)?;
    let has_data = settings.member.data_dir.join("member").exists();
    if !has_data && settings.cluster.join.is_empty() && matches!(settings.cluster.discovery, Discovery::None)
    {
        initial_cluster(plan.node).context("--initial-cluster")?;
    }
    certificates(plan.network.listen, settings)
}

fn initial_cluster(mut config: node::Config) -> Result<()> {
    spelling::make_alike(&mut config, &[]);
    let cluster = InitialCluster::parse(&config.initial_cluster)?;
    cluster.check(&config.name)?;
    cluster.members(&config.initial_cluster_token)?;
    cluster
        .advertise_mismatch(&config.name, &config.advertise_peer_urls, "")
        .map_or(Ok(()), |why| Err(anyhow!("{why}")))
}

/// A log that rotates creates its directory.
fn log(settings: &Settings) -> Result<()> {
    for output in settings.log.outputs.iter().filter(|_| settings.log.rotation.is_none()) {
        if let LogOutput::File(name) = output {
            can_be_file("--log-outputs", Path::new(name))?;
        }
    }
    Ok(())
}

fn audit_log(settings: &Settings) -> Result<()> {
    let file = settings.monitoring.audit.as_ref().and_then(|audit| audit.file.as_deref());
    file.map_or(Ok(()), |file| can_be_file("--mainstay-audit-log", file))
}

fn can_be_file(flag: &str, name: &Path) -> Result<()> {
    let file = Path::new(".").join(name);
    ensure!(
        !file.is_dir() && file.parent().is_some_and(Path::is_dir),
        "{flag}: {} is not a file in a directory that exists",
        name.display()
    );
    Ok(())
}

fn certificates(mut listen: rpc::Listen, settings: &Settings) -> Result<()> {
    // A start would make these certificates.
    listen.listeners.retain(|listener| {
        let tls =
            if listener.traffic == rpc::Traffic::Peer { &settings.peer_tls } else { &settings.client_tls };
        !(tls.auto && tls.is_empty())
    });
    // Opening a named pipe could wait for ever, and reading one would take its content from the start.
    for tls in [&listen.client_tls, &listen.peer_tls].into_iter().flatten() {
        for file in [&tls.cert, &tls.key].into_iter().chain(&tls.trusted_ca).chain(&tls.crl) {
            ensure!(!is_pipe(file), "{} is a pipe, which cannot be checked", file.display());
        }
    }
    Ok(listen.check_certificates()?)
}

fn is_pipe(file: &Path) -> bool {
    file.metadata().is_ok_and(|meta| meta.file_type().is_fifo())
}

fn key(settings: &Settings) -> Result<()> {
    let Some(wanted) = settings.encryption.as_ref().filter(|wanted| wanted.key_file.is_some()) else {
        return Ok(());
    };
    let file = keysource::Settings {
        key_file: wanted.key_file.clone(),
        key_command: None,
        kms_socket: None,
        timeout: wanted.timeout,
    };
    Source::new(&file).map_err(Error::msg)?.current_id()?;
    Ok(())
}
