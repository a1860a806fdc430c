//! Certificate policies (RFC 5280, 6.1), which `webpki` ignores. An authority can require that all certificates
//! below it share a policy.
//!
//! We accept every policy, so the RFC's policy tree is not needed. It is enough to track the policies that
//! the next certificate may continue.

use std::collections::BTreeSet;

use crate::der::{self, Certificate};

/// 2.5.29.32.0
const ANY_POLICY: &[u8] = &[0x55, 0x1d, 0x20, 0x00];
/// Tags in the policy constraints.
const REQUIRE_EXPLICIT: u8 = 0x80;
const INHIBIT_MAPPING: u8 = 0x81;

/// Whether the policies allow a chain, given from the leaf upwards and without its trusted certificate.
pub(super) fn allows(chain: &[Certificate<'_>]) -> bool {
    evaluate(chain) == Some(true)
}

/// Returns `None` if an extension is malformed.
fn evaluate(chain: &[Certificate<'_>]) -> Option<bool> {
    let mut valid = BTreeSet::from([ANY_POLICY]);
    // How many more certificates until a policy is required, mappings are forbidden, and `ANY_POLICY` is ignored.
    let mut until_required = usize::MAX;
    let mut mappings_left = usize::MAX;
    let mut any_left = usize::MAX;
    let mut all_have_policies = true;
    for (height, certificate) in chain.iter().enumerate().rev() {
        // A self-issued CA certificate (a key rollover) does not decrement these counters.
        let counts = height == 0 || certificate.issuer != certificate.subject;
        let mut own = policies(certificate)?;
        all_have_policies &= !own.is_empty();
        let continues_all = own.remove(ANY_POLICY) && (any_left > 0 || !counts);
        own.retain(|policy| valid.contains(policy) || valid.contains(ANY_POLICY));
        if !continues_all {
            valid.clear();
        }
        valid.extend(own);
        if height > 0 && all_have_policies {
            valid = mapped(&valid, certificate, mappings_left > 0)?;
        }
        for left in [&mut until_required, &mut mappings_left, &mut any_left] {
            *left = left.saturating_sub(usize::from(counts));
        }
        for (tag, digits) in certificate.items(der::POLICY_CONSTRAINTS)? {
            match tag {
                REQUIRE_EXPLICIT => until_required = until_required.min(der::unsigned(digits)?),
                INHIBIT_MAPPING => mappings_left = mappings_left.min(der::unsigned(digits)?),
                _ => return None,
            }
        }
        if let Some(value) = certificate.extension(der::INHIBIT_ANY_POLICY) {
            any_left = any_left.min(der::unsigned(der::element(value)?.1)?);
        }
    }
    Some(until_required > 0 || !valid.is_empty())
}

fn policies<'a>(certificate: &Certificate<'a>) -> Option<BTreeSet<&'a [u8]>> {
    certificate.items(der::POLICIES)?.into_iter().map(|(_, policy)| Some(der::element(policy)?.1)).collect()
}

/// Applies a CA's policy mappings, or removes the mapped policies if mappings are not `allowed`.
fn mapped<'a>(
    valid: &BTreeSet<&'a [u8]>,
    authority: &Certificate<'a>,
    allowed: bool,
) -> Option<BTreeSet<&'a [u8]>> {
    let mut kept = valid.clone();
    let mut added = Vec::new();
    for (_, mapping) in authority.items(der::POLICY_MAPPINGS)? {
        let [(_, from), (_, to)] = der::elements(mapping)?[..] else { return None };
        if allowed && [from, to].contains(&ANY_POLICY) {
            return None;
        }
        kept.remove(from);
        if allowed && valid.contains(from) {
            added.push(to);
        }
    }
    kept.extend(added);
    Some(kept)
}
