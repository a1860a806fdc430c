//! Revocation lists whose signature is verified, and what their entries mean (docs/format/trust.md).

use std::{collections::BTreeSet, ops::Bound};

use crypto::digest::{SHA256, digest};

use crate::{
    chain::may_sign,
    der::{Certificate, RevocationList, common_name},
    issued::{self, Signed},
};

/// The start of an entry that stands for a name. No certificate has such a serial number, so other programs ignore it.
const OF_NAME: [u8; 4] = *b"Msn1";
/// A serial number of this length is random, and so identifies a certificate among those of all authorities.
pub const UNIQUE_SERIAL_BYTES: usize = 7;

/// Serial numbers without leading zeros, and the results of [`name_entry`].
pub type Entries = BTreeSet<Vec<u8>>;

/// The entry that revokes all certificates with this common name whose [`issued::key_since`] is less than `before`.
pub fn name_entry(name: &str, before: u64) -> Vec<u8> {
    [&OF_NAME, &digest(&SHA256, name.as_bytes()).as_ref()[..10], &before.to_be_bytes()[2..]].concat()
}

/// Whether an entry is one of [`name_entry`].
pub fn is_name_entry(entry: &[u8]) -> bool {
    entry.len() == 20 && entry.starts_with(&OF_NAME)
}

/// Whether a list of `authority` with these entries revokes a certificate.
///
/// Names and unique serial numbers also apply to the certificates of other authorities. etcd reads only one list, so
/// during a rotation one list has to serve for two authorities.
pub fn revokes(entries: &Entries, authority: &[u8], certificate: &[u8]) -> bool {
    let is_listed = issued::serial(certificate).is_some_and(|serial| {
        entries.contains(serial)
            && (serial.len() >= UNIQUE_SERIAL_BYTES || issued::has_signed(authority, certificate))
    });
    is_listed || revokes_name(entries, certificate).unwrap_or(false)
}

fn revokes_name(entries: &Entries, certificate: &[u8]) -> Option<bool> {
    // Clients may send their authority along, which may have the name of a user.
    Certificate::parse(certificate).filter(|fields| fields.is_version_1 || !may_sign(fields))?;
    let name = common_name(certificate)?;
    let own = name_entry(&name, issued::key_since(certificate)?);
    Some(*entries.range((Bound::Excluded(own), Bound::Unbounded)).next()? <= name_entry(&name, u64::MAX))
}

/// A list with the authority that has signed it. Its dates are ignored: a revocation does not expire.
#[derive(Debug)]
#[non_exhaustive]
pub struct List {
    /// The [`issued::fingerprint`] of `der`.
    pub id: String,
    /// The list as it was signed.
    pub der: Vec<u8>,
    /// The certificate of its authority.
    pub authority: Vec<u8>,
    /// The [`issued::key_id`] of its authority.
    pub key: String,
    /// What it revokes.
    pub entries: Entries,
}

impl List {
    /// `None` unless this is a list that one of `authorities` has signed.
    pub fn verify(der: &[u8], authorities: &[impl AsRef<[u8]>]) -> Option<List> {
        let signed = Signed::parse(der)?;
        let (authority, _) =
            named_in(der, authorities).find(|(_, one)| may_sign(one) && signed.is_by(one))?;
        Some(List {
            id: issued::fingerprint(der),
            der: der.to_vec(),
            authority: authority.to_vec(),
            key: issued::key_id(authority)?,
            entries: entries_of(der)?,
        })
    }

    /// See [`revokes`].
    pub fn revokes(&self, certificate: &[u8]) -> bool {
        revokes(&self.entries, &self.authority, certificate)
    }

    /// Whether `other` adds nothing to this list.
    pub fn covers(&self, other: &List) -> bool {
        self.key == other.key && self.entries.is_superset(&other.entries)
    }
}

/// The entries of a list, whoever has signed it; `None` if it is malformed.
pub(crate) fn entries_of(list: &[u8]) -> Option<Entries> {
    Some(
        RevocationList::parse(list)?
            .serials
            .into_iter()
            .map(|serial| issued::unpadded(serial).to_vec())
            .collect(),
    )
}

/// The authorities that have the name of a list's issuer.
pub(crate) fn named_in<'a>(
    list: &[u8],
    authorities: &'a [impl AsRef<[u8]>],
) -> impl Iterator<Item = (&'a [u8], Certificate<'a>)> {
    let issuer = RevocationList::parse(list).map(|list| list.issuer);
    let parsed = authorities.iter().filter_map(|one| Some((one.as_ref(), Certificate::parse(one.as_ref())?)));
    parsed.filter(move |(_, one)| issuer == Some(one.subject))
}
