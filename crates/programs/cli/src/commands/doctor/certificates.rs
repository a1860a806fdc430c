//! Checks the user's own certificate.

use std::path::Path;

use doctor::{Finding, Holder};
use tls::validity::Validity;
use usertext::escape::shell_path;

use crate::commands::cert::now;

/// The certificate of this command. Members see it too rarely to warn of its end.
pub(super) fn of_own(file: &Path) -> Option<Finding> {
    let chain = tls::certificates(file).ok()?;
    let validity = Validity::of(chain.first()?)?;
    let next = format!("renew {}, for example with `mainstay cert renew`", shell_path(file));
    Holder::Client.finding(validity, now(), next)
}
