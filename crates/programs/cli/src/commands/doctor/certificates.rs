//! Finds certificates that expire soon.

use std::path::Path;

use doctor::{Finding, Holder, Kind, Seen, Weight};
use tls::validity::Validity;
use usertext::escape::shell_path;

use crate::{
    commands::{
        cert::{DAY, now},
        fleet::certificate::{self, SOON_DAYS},
    },
    context::Context,
    fail::Done,
    output::count,
};

/// Checks the certificate that each member presents.
pub(super) async fn look(context: &Context, seen: &[Seen], found: &mut Vec<Finding>) -> Done {
    let settings = context.settings()?;
    // Members that are down are reported elsewhere.
    let ends = certificate::ends(seen, &settings).await;
    found.extend(ends.into_iter().filter_map(|(member, end)| judge(member, end - now())));
    found.extend(settings.tls.cert.as_deref().and_then(of_own));
    Ok(())
}

/// The certificate of this command. Members see it too rarely to warn of its end.
fn of_own(file: &Path) -> Option<Finding> {
    let chain = tls::certificates(file).ok()?;
    let validity = Validity::of(chain.first()?)?;
    let next = format!("renew {}, for example with `mainstay cert renew`", shell_path(file));
    Holder::Client.finding(validity, now(), next)
}

/// The finding, if any, for a certificate that expires in this many seconds.
fn judge(member: String, seconds: i64) -> Option<Finding> {
    let (weight, what) = match seconds.div_euclid(DAY) {
        ..0 => (Weight::Fail, "the certificate has expired".to_owned()),
        days @ 0..SOON_DAYS => (Weight::Warn, format!("the certificate expires in {}", count(days, "day"))),
        _ => return None,
    };
    Some(Finding { kind: Kind::MemberCertificate,
        weight,
        what,
        at: vec![member],
        why: "clients refuse a member without a valid certificate".into(),
        next: "renew it, for example with `mainstay cert renew`; the member reads its `--cert-file` without a restart"
            .into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiring_certificates_are_reported() {
        let verdict =
            |days: i64| judge("m1".into(), days * DAY + 1).map(|finding| (finding.weight, finding.what));
        assert_eq!(verdict(30), None);
        assert_eq!(verdict(29), Some((Weight::Warn, "the certificate expires in 29 days".into())));
        assert_eq!(verdict(-1), Some((Weight::Fail, "the certificate has expired".into())));
    }
}
