//! The checks of a start that write nothing, open no port, and run no command.

use anyhow::{Error, Result};
use config::Settings;
use keysource::Source;

use crate::{backups, features, plan};

/// The reasons why a member would not start with these settings. The data directory and the other members are not looked at.
pub fn check_settings(settings: &Settings) -> Vec<Error> {
    let checks =
        [features::check(settings), certificates(settings), backups::plan(settings).map(drop), key(settings)];
    checks.into_iter().filter_map(Result::err).collect()
}

fn certificates(settings: &Settings) -> Result<()> {
    let mut listen = plan::plan(settings)?.network.listen;
    // A start would make these certificates.
    listen.listeners.retain(|listener| {
        let tls =
            if listener.traffic == rpc::Traffic::Peer { &settings.peer_tls } else { &settings.client_tls };
        !(tls.auto && tls.is_empty())
    });
    Ok(listen.check_certificates()?)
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
