//! Signs with cosign, and verifies each signature as a user would.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use tempfile::NamedTempFile;

use crate::dist::output;

/// A private key that cosign has been able to open.
pub(super) struct Signer {
    key: String,
    public: NamedTempFile,
}

impl Signer {
    pub(super) fn new(key: String) -> Result<Signer> {
        const NEEDED: &str = "signing needs cosign 3";
        // Earlier versions write another format.
        let version = output(Command::new("cosign").args(["version", "--json"])).context(NEEDED)?;
        let version: serde_json::Value = serde_json::from_str(&version).context(NEEDED)?;
        let version = version["gitVersion"].as_str().unwrap_or_default().trim_start_matches('v');
        ensure!(!version.starts_with("1.") && !version.starts_with("2."), "{NEEDED}, not {version}");
        ensure!(!key.contains("PRIVATE KEY"), "--key takes the name of a key, not its content");
        let text = output(Command::new("cosign").args(["public-key", "--key", &key]))
            .context("cannot open the key; its password belongs in COSIGN_PASSWORD")?;
        let public = NamedTempFile::new()?;
        fs::write(&public, text)?;
        Ok(Signer { key, public })
    }

    /// Writes the signature beside the file.
    pub(super) fn sign_file(&self, file: &Path) -> Result<()> {
        let bundle = file.with_added_extension("sigstore.json");
        for mut command in [self.signing("sign-blob"), self.verifying("verify-blob")] {
            output(command.arg("--bundle").arg(&bundle).arg(file))?;
        }
        Ok(())
    }

    /// Signs what is in a registry. `place` is its reference, with any flags that the registry needs.
    pub(super) fn sign_pushed(&self, place: &[String]) -> Result<()> {
        // Users may also pin the image of one architecture.
        output(self.signing("sign").arg("--recursive").args(place))?;
        output(self.verifying("verify").args(place)).map(drop)
    }

    /// Attaches a signed bill of materials to an image.
    pub(super) fn attest(&self, place: &[String], parts: &Path) -> Result<()> {
        output(self.signing("attest").args(["--type=cyclonedx", "--predicate"]).arg(parts).args(place))?;
        output(self.verifying("verify-attestation").arg("--type=cyclonedx").args(place)).map(drop)
    }

    fn signing(&self, action: &str) -> Command {
        let mut cosign = Command::new("cosign");
        // By default, cosign fetches a list of Sigstore's services, and writes to their public log.
        cosign.args([action, "--key", &self.key, "--use-signing-config=false", "--tlog-upload=false"]);
        cosign
    }

    fn verifying(&self, action: &str) -> Command {
        let mut cosign = Command::new("cosign");
        cosign.args([action, "--insecure-ignore-tlog", "--key"]).arg(self.public.path());
        cosign
    }
}
