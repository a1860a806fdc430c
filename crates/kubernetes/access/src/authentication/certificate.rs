//! The user of a client certificate.

use std::collections::BTreeMap;

use kube_model::user::User;
use tls::der::{Names, element, from_subject};

use super::CREDENTIAL;
use crate::subjects::authenticated;

/// The attribute of a subject that holds the user's UID: 1.3.6.1.4.1.57683.2.
const UID: &[u8] = &[0x2b, 0x06, 0x01, 0x04, 0x01, 0x83, 0xc2, 0x53, 0x02];
/// The tags of UTF8String, PrintableString and IA5String, whose bytes are UTF-8.
const TEXT_TAGS: [u8; 3] = [0x0c, 0x13, 0x16];

/// The certificate that a client presented in the TLS handshake.
#[derive(Clone, Copy, Debug)]
pub enum ClientCertificate<'a> {
    /// No certificate.
    Absent,
    /// A certificate that has expired, was issued by another CA, or has an ambiguous UID.
    Invalid,
    /// A currently valid certificate.
    Valid {
        /// The names in it.
        names: &'a Names,
        /// Empty if the subject has none.
        uid: &'a str,
    },
}

impl<'a> ClientCertificate<'a> {
    /// A certificate that is valid now and chains to a trusted CA.
    pub fn verified(names: &'a Names, der: &'a [u8]) -> ClientCertificate<'a> {
        uid_of(der).map_or(ClientCertificate::Invalid, |uid| ClientCertificate::Valid { names, uid })
    }

    pub(super) fn user(self) -> Option<User> {
        let ClientCertificate::Valid { names, uid } = self else { return None };
        let name = names.common_name.clone().filter(|name| !name.is_empty())?;
        let hash: String = names.hash.iter().map(|byte| format!("{byte:02x}")).collect();
        let extra = BTreeMap::from([(CREDENTIAL.to_owned(), vec![format!("X509SHA256={hash}")])]);
        Some(authenticated(User { name, uid: uid.to_owned(), groups: names.organizations.clone(), extra }))
    }
}

/// Empty if the subject has no UID. `None` if it has several, or one that is empty or not a text.
fn uid_of(certificate: &[u8]) -> Option<&str> {
    // RFC 5280, 4.1.2.4: a list of sets of attributes, each with its type and its value.
    let (_, mut sets, _) = element(from_subject(certificate)?)?;
    let mut uid = "";
    while !sets.is_empty() {
        let (_, mut attributes, other_sets) = element(sets)?;
        while !attributes.is_empty() {
            let (_, attribute, other_attributes) = element(attributes)?;
            let (_, kind, value) = element(attribute)?;
            if kind == UID {
                let (tag, text, _) = element(value)?;
                if !uid.is_empty() || text.is_empty() || !TEXT_TAGS.contains(&tag) {
                    return None;
                }
                uid = str::from_utf8(text).ok()?;
            }
            attributes = other_attributes;
        }
        sets = other_sets;
    }
    Some(uid)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    fn certificate(uids: &[(u64, &str)]) -> Vec<u8> {
        let mut params = CertificateParams::default();
        for (last, uid) in uids {
            params.distinguished_name.push(DnType::CustomDnType(vec![1, 3, 6, 1, 4, 1, 57683, *last]), *uid);
        }
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[test]
    fn a_certificate_has_at_most_one_uid() {
        assert_eq!(uid_of(&certificate(&[(3, "other")])), Some(""));
        assert_eq!(uid_of(&certificate(&[(2, "")])), None);
        let mut two = certificate(&[(2, "first"), (3, "second")]);
        assert_eq!(uid_of(&two), Some("first"));
        // The generator cannot repeat an attribute, so the other one is given the same type afterwards.
        let other = [&UID[..UID.len() - 1], &[3]].concat();
        let at = two.windows(other.len()).rposition(|bytes| bytes == other).unwrap();
        two[at..at + UID.len()].copy_from_slice(UID);
        assert_eq!(uid_of(&two), None);
    }
}
