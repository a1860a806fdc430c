//! `cert revoke`: puts certificates on the list that members with `--certs-dir` read.
//!
//! Revoked certificates move to the folder `revoked`, from which the list is made. Nothing can renew them there.

use std::path::PathBuf;

use usertext::escape::shell_path;

use super::{AUTHORITY, HEADS, authority::Authority, folder, folder::Folder, rotate, row};
use crate::{
    context::Context,
    fail::{Done, Failed},
    output::{self, Format},
};

const REVOKED: &str = "revoked";
/// Has a folder for each name, with the certificates that were replaced. They have the same key, and may still be valid.
const EARLIER: &str = "earlier";

/// Keeps a copy of a certificate that is about to be replaced, so that it can be revoked with its successor.
pub(super) fn keep_earlier(folder: &Folder, name: &str, certificate: &[u8]) -> Done {
    folder.below(EARLIER).below(name).keep(certificate).map(drop)
}

pub(crate) async fn revoke(context: Context) -> Done {
    let folder = folder(&context);
    let authority = Authority::open(&folder)?;
    if rotate::has_issued(&folder)? {
        return Err(Failed::new(
            "the old authority is still trusted, and can no longer revoke its certificates",
        )
        .next("`mainstay cert rotate-ca finish` first"));
    }
    let mut files: Vec<PathBuf> = Vec::new();
    for name in &context.args {
        if name == AUTHORITY {
            return Err(
                Failed::misused("the authority cannot be revoked").next("`mainstay cert rotate-ca --help`")
            );
        }
        let current = folder.pair(name)?.certificate;
        if !authority.has_signed(&folder.certificate(&current)?) {
            let what = format!("{} is not signed by the authority in {folder}", current.display());
            return Err(Failed::new(what).next("revoke it with the tool that made it"));
        }
        files.extend(folder.below(EARLIER).below(name).files()?);
        files.push(current);
    }
    let revoked = folder.below(REVOKED);
    let mut rows = Vec::new();
    for file in &files {
        rows.push(row(&revoked.keep(&folder.certificate(file)?)?, &folder.facts(file)?));
    }
    let mut all = revoked.files()?.iter().map(|file| revoked.certificate(file)).collect::<Done<Vec<_>>>()?;
    all.retain(|certificate| authority.has_signed(certificate));
    let list = folder.write_revocations(&authority.revocations(&all)?)?;
    // Last, so that the same command can be repeated after a failure.
    files.iter().try_for_each(|file| folder.remove(file))?;
    for name in &context.args {
        folder.move_key(name, &revoked)?;
    }
    output::rows(context.format, HEADS, rows)?;
    if context.format == Format::Plain {
        let list = shell_path(&list);
        output::say(format!(
            "next:  copy {list} into the --certs-dir of each member. It then ends the connections of these certificates within seconds\n"
        ))?;
    }
    Ok(())
}
