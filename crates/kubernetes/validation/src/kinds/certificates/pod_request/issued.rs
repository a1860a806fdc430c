//! Validates the status of a pod certificate request that a signer has granted.

use kube_model::api::certificates_v1::{PodCertificateRequest as Request, PodCertificateRequestStatus};

use super::LIFETIME_SECONDS_MIN;
use crate::{
    prelude::*,
    x509::{self, Certificate, SigningRequest},
};

const CHAIN_BYTES_MAX: usize = 100 << 10;
/// How far the start of a certificate's validity may be from now.
const SKEW_SECONDS_MAX: i64 = 5 * 60;
/// Minimum distance between the refresh time and either end of the validity period.
const MARGIN_SECONDS: i64 = 10 * 60;

pub(super) fn validate(request: Request<'_>, now: Moment, e: &mut Errors) {
    let chain = request.status().certificate_chain();
    if !e.check(chain).max_bytes(CHAIN_BYTES_MAX).ok() {
        return;
    }
    let leaf = match leaf(chain.get()) {
        Ok(leaf) => leaf,
        Err(why) => return e.invalid(chain, why),
    };
    names(&leaf, chain, e);
    let wanted = SigningRequest::parse(&request.spec().stub_pkcs10_request().get());
    if !wanted.is_ok_and(|wanted| wanted.public_key == leaf.public_key) {
        return e.invalid(chain, "leaf certificate was not issued to the requested public key");
    }
    if times_are_those_of(&leaf, request.status(), now, e) {
        let lifetime = leaf.not_after - leaf.not_before;
        let max = request.spec().max_expiration_seconds().get();
        let nanoseconds = lifetime.saturating_mul(1_000_000_000);
        if lifetime < LIFETIME_SECONDS_MIN {
            e.invalid_value(chain, nanoseconds, "leaf certificate lifetime must be >= 1 hour");
        } else if lifetime > max {
            let why = format!("leaf certificate lifetime must be <= spec.maxExpirationSeconds ({max})");
            e.invalid_value(chain, nanoseconds, why);
        } else {
            refresh(request.status().begin_refresh_at(), &leaf, e);
        }
    }
}

/// The first certificate of a chain, provided that all its certificates can be parsed.
fn leaf(chain: &str) -> Result<Certificate, &'static str> {
    let blocks = x509::blocks(chain.as_bytes());
    let (first, others) =
        blocks.split_first().ok_or("issued certificate chain must contain at least one certificate")?;
    if blocks.iter().any(|block| block.tag() != "CERTIFICATE") {
        return Err("issued certificate chain must consist entirely of CERTIFICATE PEM blocks");
    }
    let leaf =
        Certificate::parse(first.contents()).map_err(|_| "leaf certificate does not parse as valid X.509")?;
    if others.iter().all(|block| Certificate::parse(block.contents()).is_ok()) {
        Ok(leaf)
    } else {
        Err("intermediate certificate does not parse as valid X.509")
    }
}

fn names(leaf: &Certificate, chain: Text<'_>, e: &mut Errors) {
    for name in &leaf.dns_names {
        let faults = [
            (name.is_empty(), "leaf certificate should not contain empty DNSName"),
            (name.contains(".."), "leaf certificate's DNSName should not contain '..'"),
            (
                name.starts_with('.') || name.ends_with('.'),
                "leaf certificate's DNSName should not start or end with '.'",
            ),
        ];
        faults
            .into_iter()
            .filter(|(applies, _)| *applies)
            .for_each(|(_, why)| e.invalid_value(chain, name.as_str(), why));
    }
    for address in &leaf.email_addresses {
        if !address.rsplit_once('@').is_some_and(|(user, domain)| !user.is_empty() && !domain.is_empty()) {
            e.invalid_value(
                chain,
                address.as_str(),
                "leaf certificate should not contain invalid EmailAddress",
            );
        }
    }
}

fn seconds(time: Time<'_>) -> i64 {
    time.opt().map_or(0, |moment| moment.seconds)
}

fn times_are_those_of(
    leaf: &Certificate,
    status: PodCertificateRequestStatus<'_>,
    now: Moment,
    e: &mut Errors,
) -> bool {
    let start = status.not_before();
    let end = status.not_after();
    let errors_before = e.len();
    for time in [start, end] {
        e.check(time).required_because("must be present and consistent with the issued certificate");
    }
    e.check(status.begin_refresh_at())
        .required_because("must be present and in the range [notbefore+10min, notafter-10min]");
    let is_recent = (seconds(start) - now.seconds).abs() < SKEW_SECONDS_MAX;
    e.len() == errors_before
        && e.check(start)
            .that(
                seconds(start) == leaf.not_before,
                "must be set to the NotBefore time encoded in the leaf certificate",
            )
            .ok()
        && e.check(start)
            .that(is_recent, "must be set to within 5 minutes of kube-apiserver's current time")
            .ok()
        && e.check(end)
            .that(
                seconds(end) == leaf.not_after,
                "must be set to the NotAfter time encoded in the leaf certificate",
            )
            .ok()
}

fn refresh(time: Time<'_>, leaf: &Certificate, e: &mut Errors) {
    e.check(time)
        .that(
            seconds(time) >= leaf.not_before + MARGIN_SECONDS,
            "must be at least 10 minutes after status.notBefore",
        )
        .that(
            seconds(time) <= leaf.not_after - MARGIN_SECONDS,
            "must be at least 10 minutes before status.notAfter",
        );
}
