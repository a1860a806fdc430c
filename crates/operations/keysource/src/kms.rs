//! The client of a plugin for Kubernetes' KMS protocol, version 2 (proto/kms.proto). The plugin encrypts and
//! decrypts data keys, and its own key never reaches this process.

mod call;
#[rustfmt::skip]
#[allow(unreachable_pub, reason = "generated")]
mod v2;

use std::{path::PathBuf, thread, time::Duration};

use cipher::{KeyBytes, WrapError, WrappedKey};
use prost::Message;
use zeroize::Zeroizing;

use self::call::CallError;
use crate::foreign;

/// The protocol's size limits: the first for a key id or a ciphertext, the second for all annotations together.
const FIELD_BYTES_MAX: usize = 1 << 10;
const ANNOTATIONS_BYTES_MAX: usize = 32 << 10;
/// What is encrypted and decrypted to see whether a plugin works. It is never used as a key.
const PROBE: KeyBytes = *b"mainstay checks this KMS plugin.";

/// A KMS plugin. Each call to it blocks for at most its timeout.
#[derive(Debug)]
pub struct Kms {
    /// The address as the user wrote it.
    address: String,
    socket: PathBuf,
    timeout: Duration,
}

impl Kms {
    /// `address` is `PATH`, `unix://PATH`, or `unix:///@NAME` for an abstract socket.
    ///
    /// # Errors
    /// For any other kind of address.
    pub fn new(address: &str, timeout: Duration) -> Result<Kms, String> {
        let path = match address.split_once("://") {
            None => address,
            Some(("unix", path)) if !path.is_empty() => path,
            Some(_) => return Err("--encryption-kms-socket must be a Unix socket: unix:///PATH".to_owned()),
        };
        let socket = path.strip_prefix("/@").map_or_else(|| path.to_owned(), |name| format!("\0{name}"));
        Ok(Kms { address: address.to_owned(), socket: socket.into(), timeout })
    }

    fn says(&self, what: &str) -> String {
        format!("the KMS plugin at {} {what}", self.address)
    }

    fn call<R: Message + Default>(&self, method: &str, request: &impl Message) -> Result<R, CallError> {
        call::call(&self.socket, method, request, self.timeout)
    }

    fn unavailable(&self, (CallError::Unreachable(what) | CallError::Refused(what)): CallError) -> WrapError {
        WrapError::Unavailable(self.says(&what))
    }

    /// The id of the key with which a healthy plugin encrypts.
    ///
    /// # Errors
    /// `Unavailable`.
    pub fn current_id(&self) -> Result<String, WrapError> {
        let status: v2::StatusResponse =
            self.call("Status", &v2::StatusRequest {}).map_err(|error| self.unavailable(error))?;
        let problem = if !["v2", "v2beta1"].contains(&status.version.as_str()) {
            format!("has the protocol version {:?}, not v2", foreign::text(&status.version))
        } else if status.healthz != "ok" {
            format!("is not healthy: {}", foreign::text(&status.healthz))
        } else if !is_field(status.key_id.as_bytes()) {
            "reports no valid key id".to_owned()
        } else {
            return Ok(status.key_id);
        };
        Err(WrapError::Unavailable(self.says(&problem)))
    }

    /// Encrypts a data key. The result is only returned if the plugin can decrypt it.
    ///
    /// # Errors
    /// `Unavailable`.
    pub fn wrap(&self, data_key: &KeyBytes) -> Result<WrappedKey, WrapError> {
        let current = self.current_id()?;
        let mut request = v2::EncryptRequest { plaintext: data_key.to_vec(), uid: uid() };
        let reply = self.call("Encrypt", &request);
        drop(Zeroizing::new(std::mem::take(&mut request.plaintext)));
        let v2::EncryptResponse { ciphertext, key_id, annotations } =
            reply.map_err(|error| self.unavailable(error))?;
        let annotated: usize = annotations.iter().map(|(name, value)| name.len() + value.len()).sum();
        let failed = |what: &str| Err(WrapError::Unavailable(self.says(what)));
        if !is_field(&ciphertext) || !is_field(key_id.as_bytes()) || annotated > ANNOTATIONS_BYTES_MAX {
            return failed("has sent a reply to Encrypt that is empty or exceeds the limits of the protocol");
        }
        if key_id != current {
            return failed(&format!("reports the key {current:?}, but has encrypted with {key_id:?}"));
        }
        let wrapped = WrappedKey { key_id, ciphertext, annotations };
        let decrypted = self.decrypt(&wrapped).map_err(|error| self.unavailable(error))?;
        if *Zeroizing::new(decrypted) == *data_key {
            Ok(wrapped)
        } else {
            failed("does not decrypt what it has just encrypted")
        }
    }

    /// Decrypts a data key.
    ///
    /// # Errors
    /// The protocol has no error for an unknown key, and plugins report an outage of their service like any other
    /// refusal. So `WrongKey` needs all of this: the plugin reports another key id, it can encrypt and decrypt with that
    /// key, and it then refuses this data key again. Every other failure is `Unavailable`, even if it never ends.
    ///
    /// A plugin also reports another id after a rotation, while it still has the old key. A caller that keeps running
    /// should therefore ask again later after `WrongKey` too.
    pub fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        self.unwrap_retrying(wrapped, &[])
    }

    /// Like [`Kms::unwrap`], but before it reports `WrongKey`, it asks again after each of the `pauses`.
    pub(crate) fn unwrap_retrying(
        &self,
        wrapped: &WrappedKey,
        pauses: &[Duration],
    ) -> Result<KeyBytes, WrapError> {
        let refusal = match self.decrypt(wrapped) {
            Err(CallError::Refused(what)) => self.says(&what),
            other => return other.map_err(|error| self.unavailable(error)),
        };
        let current = self.current_id()?;
        let wanted = &wrapped.key_id;
        if current == *wanted {
            return Err(WrapError::Unavailable(format!(
                "{refusal}. It reports the key that is needed, {wanted:?}, so this is probably temporary. If it lasts, \
                 check that the plugin may decrypt, and that this id was not given to a new key"
            )));
        }
        for pause in pauses {
            thread::sleep(*pause);
            match self.decrypt(wrapped) {
                Err(CallError::Refused(_)) => {}
                other => return other.map_err(|error| self.unavailable(error)),
            }
        }
        // Status does not show whether Decrypt works.
        self.wrap(&PROBE)?;
        match self.decrypt(wrapped) {
            Err(CallError::Refused(what)) => Err(WrapError::WrongKey(format!(
                "{}. It has the key {current:?}, and the data keys are encrypted with {wanted:?}",
                self.says(&what)
            ))),
            other => other.map_err(|error| self.unavailable(error)),
        }
    }

    fn decrypt(&self, wrapped: &WrappedKey) -> Result<KeyBytes, CallError> {
        let WrappedKey { key_id, ciphertext, annotations } = wrapped.clone();
        let request = v2::DecryptRequest { ciphertext, uid: uid(), key_id, annotations };
        let v2::DecryptResponse { plaintext } = self.call("Decrypt", &request)?;
        KeyBytes::try_from(&Zeroizing::new(plaintext)[..])
            .map_err(|_| CallError::Refused("has decrypted something that is not a data key".to_owned()))
    }
}

fn is_field(bytes: &[u8]) -> bool {
    (1..=FIELD_BYTES_MAX).contains(&bytes.len())
}

/// An id for one call, which plugins log.
fn uid() -> String {
    let mut bytes = [0; 16];
    // The call works even if the id is not unique.
    let _ = cipher::system_randomness().fill(&mut bytes);
    format!("mainstay-{:032x}", u128::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests;
