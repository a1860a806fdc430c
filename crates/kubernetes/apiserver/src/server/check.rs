//! `--check`: says what would not work if this server took the place of a kube-apiserver. It opens what a start opens,
//! and writes neither to the store nor to the files that the flags name.

mod calls;
pub(super) mod cluster;
mod differences;
mod flags;
mod objects;
mod report;

use std::{io, path::Path, thread};

use kube_access::Access;
use serve::Address;

pub use self::report::Report;
use super::{STACK_BYTES, StartError, access, identity, listen, open_engine, reload, unusable_listener};
use crate::{backend_tls::BackendTls, background::apis, encryption::Encryption, settings::Settings};

/// `given` is the list of [`crate::Command::Check`]. `scratch` is an empty directory for the keys that a start would make.
///
/// # Errors
/// When no thread can be started. Everything else is in the report.
pub fn check(mut settings: Settings, given: &[(String, String)], scratch: &Path) -> io::Result<Report> {
    let mut report = Report::default();
    flags::check(&settings, given, &mut report);
    let given = given.to_vec();
    settings.cert_dir = Some(scratch.to_owned());
    settings.audit.log =
        settings.audit.log.map(|path| if path.as_os_str() == "-" { path } else { scratch.join("audit.log") });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let work = move || {
        if let Err(error) = open_files(&settings)
            .and_then(|files| runtime.block_on(read_store(settings, &given, files, &mut report)))
        {
            report.problem(
                format!("the server would not start, so no object was read: {error}"),
                "mend this, and check again",
            );
        }
        runtime.shutdown_background();
        report
    };
    let worker = thread::Builder::new().stack_size(STACK_BYTES).spawn(work)?;
    worker.join().map_err(|_| io::Error::other("the check has panicked"))
}

type Files = (Access, BackendTls, Encryption);

fn open_files(settings: &Settings) -> Result<Files, StartError> {
    let encryption = settings.encryption.as_deref().map(Encryption::read).transpose();
    let encryption =
        encryption.map_err(|error| StartError::Encryption(error.to_string()))?.unwrap_or_default();
    let (tls, _) = identity::create(settings)?;
    // This loads the certificates, and does not listen. The running server has the real port.
    serve::reserve(&listen(Address::Tcp("127.0.0.1:0".to_owned()), tls, settings))
        .map_err(|error| unusable_listener(&error))?;
    let access = access(settings, &identity::directory(settings))?;
    reload::manifests(&access.admission).map_err(StartError::File)?;
    Ok((access, BackendTls::read(settings).map_err(StartError::File)?, encryption))
}

async fn read_store(
    settings: Settings,
    given: &[(String, String)],
    files: Files,
    report: &mut Report,
) -> Result<(), StartError> {
    let (access, backends, encryption) = files;
    let endpoints = settings.endpoints(&settings.etcd_servers);
    let opened = open_engine(settings, &endpoints, access, backends, encryption, String::new()).await;
    let engine = opened.map_err(|error| StartError::Store(error.to_string()))?;
    if engine.store.cache.any().is_empty() {
        report.problem(
            format!("the store has no keys below {}/", engine.settings.etcd_prefix),
            "give the --etcd-servers and the --etcd-prefix of the running server",
        );
        return Ok(());
    }
    apis::refresh(&engine);
    cluster::check(&engine, report).await;
    objects::check(&engine, report);
    differences::check(&engine, given, report);
    calls::check(&engine, report).await;
    Ok(())
}
