//! Reads the files of authentication, authorization, admission and encryption again when they change.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use kube_access::{admission::Admission, authentication::AuthenticationConfig};
use telemetry::log;
use tokio::{task::spawn_blocking, time::sleep};

use super::manifests;
use crate::{
    encryption::Encryption,
    engine::Engine,
    metrics::reloads::Config,
    settings::{Issuers, Settings},
};

const INTERVAL: Duration = Duration::from_secs(2);
/// A file that was refused is tried again after this many checks, because the fault may be in a file that it names.
const RETRY_EVERY: u64 = 30;

/// A file, and what it contained at the last attempt.
pub(super) struct Followed {
    config: Config,
    path: PathBuf,
    content: Option<Vec<u8>>,
    is_refused: bool,
}

pub(super) fn files(settings: &Settings) -> Vec<Followed> {
    let of_issuers = match &settings.issuers {
        Some(Issuers::File(path)) => Some(path),
        Some(Issuers::Flags(_)) | None => None,
    };
    let all = [
        (Config::Authentication, of_issuers),
        (Config::Authorization, settings.authorization_config.as_ref()),
        (Config::Encryption, settings.encryption.as_ref().filter(|_| settings.reloads_encryption)),
    ];
    let follow = |(config, path): (Config, Option<&PathBuf>)| {
        Some(Followed { config, path: path?.clone(), content: fs::read(path?).ok(), is_refused: false })
    };
    all.into_iter().filter_map(follow).collect()
}

/// Loads the admission manifests for the first time.
pub(super) fn manifests(admission: &Admission) -> Result<Vec<Followed>, String> {
    let mut all = Vec::new();
    for (kind, path) in admission.manifest_directories() {
        let mut followed =
            Followed { config: Config::Manifests, path: path.clone(), content: None, is_refused: false };
        followed.content = followed.read();
        manifests::load(admission, *kind, path).map_err(|why| format!("staticManifestsDir: {why}"))?;
        all.push(followed);
    }
    Ok(all)
}

/// Never returns.
pub(super) async fn run(engine: &Arc<Engine>, mut files: Vec<Followed>) {
    let mut round = 0_u64;
    while !files.is_empty() {
        sleep(INTERVAL).await;
        round += 1;
        let engine = Arc::clone(engine);
        let check = move || {
            files.iter_mut().for_each(|file| file.check(&engine, round.is_multiple_of(RETRY_EVERY)));
            files
        };
        // A panic was already reported by its thread.
        files = spawn_blocking(check).await.unwrap_or_default();
    }
    std::future::pending::<()>().await;
}

impl Followed {
    fn read(&self) -> Option<Vec<u8>> {
        if self.config == Config::Manifests {
            return manifests::texts(&self.path).ok().map(|texts| format!("{texts:?}").into_bytes());
        }
        fs::read(&self.path).ok()
    }

    fn check(&mut self, engine: &Engine, retries: bool) {
        let content = self.read();
        if content == self.content && !(retries && self.is_refused) {
            return;
        }
        self.content = content;
        let applied = self.apply(engine);
        self.is_refused = applied.is_err();
        engine.cluster.metrics.reloads.count(self.config, applied.is_ok());
        match applied {
            Ok(()) => log!(Info, "a changed file is in force", "path" => self.path.display().to_string()),
            Err(why) => {
                log!(Error, "a changed file cannot be used; the old one stays in force", "error" => why);
            }
        }
    }

    fn apply(&self, engine: &Engine) -> Result<(), String> {
        let access = &engine.access;
        let egress = &access.outbound.egress;
        let with_path = |why: &str| format!("{}: {why}", self.path.display());
        match self.config {
            Config::Authentication => {
                let config =
                    AuthenticationConfig::read(&self.path, egress).map_err(|error| error.to_string())?;
                access.authenticators.reconfigure(config).map_err(with_path)
            }
            Config::Authorization => {
                access.authorizers.reload(&self.path, egress).map_err(|error| error.to_string())
            }
            Config::Encryption => {
                let new = Encryption::read(&self.path).map_err(|error| error.to_string())?;
                engine.registry.encryption.take_keys(&new).map_err(with_path)?;
                engine.survey.forget();
                Ok(())
            }
            Config::Manifests => {
                let mut own =
                    access.admission.manifest_directories().iter().filter(|(_, path)| *path == self.path);
                own.try_for_each(|(kind, path)| manifests::load(&access.admission, *kind, path))
            }
        }
    }
}
