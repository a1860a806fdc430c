//! When a certificate ends, and when it should be renewed.

use crate::der::Certificate;

const DAY: i64 = 24 * 3600;
/// How long before its end a certificate is due.
const NOTICE_MAX: i64 = 30 * DAY;
/// Short-lived certificates are due only in this last part of their life. Programs that renew them, such as
/// cert-manager, usually do so when a third is left.
const NOTICE_PART: i64 = 4;

/// The period in which a certificate is valid, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// Its start.
    pub not_before: i64,
    /// Its end, inclusive.
    pub not_after: i64,
}

impl Validity {
    /// `None` if the certificate is invalid.
    pub fn of(certificate: &[u8]) -> Option<Validity> {
        let fields = Certificate::parse(certificate)?;
        Some(Validity { not_before: fields.not_before()?, not_after: fields.not_after()? })
    }

    /// Whether the certificate should have been renewed by `now`.
    pub fn is_due(self, now: i64) -> bool {
        self.not_after - now < NOTICE_MAX.min((self.not_after - self.not_before) / NOTICE_PART)
    }
}
