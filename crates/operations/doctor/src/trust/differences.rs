//! Finds out whether a member is the one that trusts differently.

use advice::{Advice, advice, mainstay};

use super::PortTrust;
use crate::{Action, Finding, Kind, Step, Weight};

/// The findings of a member about one of its ports, given that port of the others, each with the member's id. The last
/// two arguments are its files for authorities and revocations, quoted for a shell.
///
/// A majority proves nothing, because files are copied to one member after the other. But a rotation adds the newest
/// authority and removes older ones, and revocations only grow. So of two members that differ, at least one reports itself.
pub fn differences(
    own: &PortTrust,
    others: &[(String, &PortTrust)],
    authority_file: &str,
    list_file: &str,
) -> Vec<Finding> {
    let all = others.iter().flat_map(|(_, other)| &other.authorities).chain(&own.authorities);
    let Some((newest, _)) = all.max_by_key(|(key, since)| (**since, *key)) else { return Vec::new() };
    let finding = |differs: &dyn Fn(&PortTrust) -> bool, what: [&str; 2], why: &str, next: Advice| {
        let (id, _) = others.iter().find(|(_, other)| differs(other))?;
        Some(Finding {
            kind: Kind::TrustDiffers,
            weight: Weight::Fail,
            what: format!("a member {} that {id} {}", what[0], what[1]),
            at: Vec::new(),
            why: why.into(),
            next,
            cure: vec![Step::of(Action::FixCertificates)],
        })
    };
    let copy = format!("copy the current ca.crt to {authority_file}, on all members; no restart is needed");
    let lacking = finding(
        &|other| other.authorities.contains_key(newest) && !own.authorities.contains_key(newest),
        ["lacks an authority", "trusts"],
        "it refuses certificates that others accept",
        copy.as_str().into(),
    );
    let surplus = finding(
        &|other| own.authorities.keys().any(|key| key != newest && !other.authorities.contains_key(key)),
        ["trusts an older authority", "does not"],
        "the certificates of a replaced authority still work there",
        copy.as_str().into(),
    );
    // Lists count only where their authority is trusted.
    let unrevoked = finding(
        &|other| {
            other.authorities.keys().eq(own.authorities.keys())
                && other.revoked_hash != own.revoked_hash
                && other.revoked >= own.revoked
        },
        ["lacks revocations", "has"],
        "a revoked certificate still works there",
        advice!(
            "run `{}` where ca.key is, or copy the current ca.crl to {list_file}",
            mainstay!("cert sync")
        ),
    );
    [lacking, surplus, unrevoked].into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is an authority, the later the newer, and each digit a revocation.
    fn port(text: &str) -> PortTrust {
        let (keys, revoked): (String, String) = text.chars().partition(char::is_ascii_alphabetic);
        let authorities = keys.chars().map(|key| (key.to_string(), u64::from(key))).collect();
        PortTrust { authorities, revoked: revoked.len(), revoked_hash: revoked }
    }

    #[test]
    fn the_members_that_are_behind_report_themselves() {
        for (members, expected) in [
            (["ab1", "ab1", "ab1"], [false, false, false]),
            (["ab", "a", "a"], [false, true, true]),
            (["b", "b", "ab1"], [false, false, true]),
            (["b", "ab", "a"], [false, true, true]),
            (["a12", "a1", "a12"], [false, true, false]),
            (["a1", "a2", "a"], [true, true, true]),
        ] {
            let ports = members.map(port);
            let others: Vec<_> = ports.iter().map(|one| (String::new(), one)).collect();
            assert_eq!(
                ports.each_ref().map(|own| !differences(own, &others, "", "").is_empty()),
                expected,
                "{members:?}"
            );
        }
    }
}
