//! What a member refuses although a trusted authority has signed it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

use rustls::CertificateError;

use crate::{der, issued, revocation::List};

/// The error for the certificate of a removed member. The other side gets the alert `access_denied`.
pub const BARRED: CertificateError = CertificateError::ApplicationVerificationFailure;

/// The union of revocation lists, and the bars of removed members. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Distrust(Arc<RwLock<State>>);

#[derive(Debug, Default)]
struct State {
    revocations: Revocations,
    bars: Bars,
    /// Grows with each change.
    version: u64,
}

/// The lists of a member.
#[derive(Clone, Debug, Default)]
pub struct Revocations {
    /// None is empty, and none covers another.
    pub lists: Vec<Arc<List>>,
    /// The ids of all lists that `lists` cover.
    pub applied: BTreeSet<String>,
    /// The ids of the lists that the operator has reset, and which are never applied again.
    pub ignored: BTreeSet<String>,
}

/// The certificates of removed members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bars {
    /// The organization that marks the certificates of members.
    pub organization: &'static str,
    /// By common name: a certificate is barred if its [`issued::key_since`] is less than this.
    pub before: BTreeMap<String, u64>,
}

impl Bars {
    fn contains(&self, certificate: &[u8]) -> Option<bool> {
        let before = self.before.get(&der::common_name(certificate)?)?;
        let is_member = der::names(certificate)?.organizations.iter().any(|one| one == self.organization);
        Some(is_member && issued::key_since(certificate)? < *before)
    }
}

impl Distrust {
    /// Continues with the lists of an earlier run.
    pub fn new(revocations: Revocations) -> Distrust {
        Distrust(Arc::new(RwLock::new(State { revocations, ..State::default() })))
    }

    /// Adds the entries of a list.
    pub fn add(&self, list: Arc<List>) {
        let mut state = self.write();
        let Revocations { lists, applied, ignored } = &mut state.revocations;
        if ignored.contains(&list.id) || !applied.insert(list.id.clone()) {
            return;
        }
        if !list.entries.is_empty() && !lists.iter().any(|known| known.covers(&list)) {
            lists.retain(|known| !list.covers(known));
            lists.push(list);
        }
        state.version += 1;
    }

    /// Replaces the bars.
    pub fn set_bars(&self, bars: Bars) {
        let mut state = self.write();
        state.version += u64::from(state.bars != bars);
        state.bars = bars;
    }

    /// A copy of the bars.
    pub fn bars(&self) -> Bars {
        self.read().bars.clone()
    }

    /// A copy of the lists.
    pub fn revocations(&self) -> Revocations {
        self.read().revocations.clone()
    }

    /// A number that changes whenever a verdict may have changed.
    pub fn version(&self) -> u64 {
        self.read().version
    }

    /// A list counts only where its authority is among the `trusted` keys, so a leaked authority loses all power when it
    /// is replaced.
    pub(crate) fn check(
        &self,
        certificate: &[u8],
        trusted: &BTreeSet<String>,
    ) -> Result<(), CertificateError> {
        let State { revocations, bars, .. } = &*self.read();
        if revocations.lists.iter().any(|list| trusted.contains(&list.key) && list.revokes(certificate)) {
            return Err(CertificateError::Revoked);
        }
        if !bars.before.is_empty() && bars.contains(certificate).unwrap_or(false) {
            return Err(BARRED);
        }
        Ok(())
    }

    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
