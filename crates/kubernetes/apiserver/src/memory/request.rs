//! The memory of one request for a resource, while it is served.
//!
//! A request learns step by step how much it needs: from its body, the stored object, defaults and mutations. If the
//! memory is not free at some step, the request does not wait while it holds the rest. It fails before it has had any
//! effect, waits for the whole amount, and is served again.

use std::sync::{Arc, Mutex, MutexGuard};

use kube_model::{catalog::Resource, codec};
use kube_storage::{Entry, raw};
use os::IgnorePoison;
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{Instant, timeout_at},
};

use super::{Account, Hold, MIB, Memory, Stage, Trees};
use kube_model::status::{Result, Status};

/// Up to this much of a request's trees is charged to its user, which also makes room for the reply to a write. Only
/// requests that need more wait in line, so small requests never wait behind large ones.
const OWN_BYTES_MAX: usize = 3 * MIB;
/// Texts up to this size are not scanned, but measured after they are decoded. Their trees take a few megabytes at most.
const UNSCANNED_BYTES_MAX: usize = 16 << 10;

/// What a request does with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Delete,
    Write,
    /// A write that webhooks or policies may see.
    AdmittedWrite,
}

impl Access {
    /// How many times the size of the object's tree the request holds at once. A read has the tree and its text. A
    /// write has the sent, the old and the new object, the owners of their fields, and the object as it is read back.
    /// Admission adds the object before each change, and the review.
    pub(crate) fn copies(self) -> usize {
        match self {
            Access::Read => 3,
            Access::Delete | Access::Write => 6,
            Access::AdmittedWrite => 9,
        }
    }
}

#[derive(Debug)]
pub(crate) struct RequestMemory {
    account: Arc<Account>,
    trees: Trees,
    write_max: usize,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    access: Access,
    /// The memory for trees that `own` and `shared` cover.
    charged: usize,
    own: Hold,
    shared: Option<OwnedSemaphorePermit>,
    list: Hold,
    /// The amount that was not free, if the attempt has failed for that reason.
    missing: Option<usize>,
    has_written: bool,
}

impl RequestMemory {
    pub(crate) fn new(memory: &Memory, account: Arc<Account>) -> RequestMemory {
        let state = State {
            access: Access::Read,
            charged: 0,
            own: account.empty(),
            shared: None,
            list: account.empty(),
            missing: None,
            has_written: false,
        };
        RequestMemory {
            account,
            trees: memory.trees.clone(),
            write_max: memory.limits.write,
            state: state.into(),
        }
    }

    pub(crate) fn account(&self) -> &Arc<Account> {
        &self.account
    }

    pub(crate) fn set_access(&self, access: Access) {
        self.state().access = access;
    }

    /// Charges for the work on an object whose tree has this size. A request pays for its largest object.
    ///
    /// # Errors
    /// `RequestEntityTooLarge` for a write that can never fit. `TooManyRequests` if the memory is not free: see
    /// [`RequestMemory::wait`].
    pub(crate) fn charge(&self, tree_bytes: usize) -> Result<()> {
        let state = &mut *self.state();
        let needed = tree_bytes.saturating_mul(state.access.copies());
        if needed <= state.charged {
            return Ok(());
        }
        // An object that exists can always be read and deleted.
        let is_refusable =
            matches!(state.access, Access::Write | Access::AdmittedWrite) && !state.has_written;
        if is_refusable && needed > self.write_max {
            let message = format!(
                "Request entity too large: writing this object needs about {} MiB of memory, and one request may use {} \
                MiB. Use fewer objects and lists in it, or raise the server's memory limit.",
                needed / MIB,
                self.write_max / MIB
            );
            return Err(Status { message, ..Status::too_large(self.write_max) });
        }
        let fits = state.own.grow_to(needed.min(OWN_BYTES_MAX), Stage::Finish).is_ok()
            && (needed <= OWN_BYTES_MAX || self.trees.try_grow(&mut state.shared, needed));
        if fits {
            state.charged = needed;
        } else if !state.has_written {
            state.missing = Some(needed);
            return Err(busy());
        }
        Ok(())
    }

    /// Like [`RequestMemory::charge`], for a text that is about to be decoded.
    pub(crate) fn charge_text(&self, text: &[u8], footprint: impl FnOnce() -> usize) -> Result<()> {
        if text.len() <= UNSCANNED_BYTES_MAX { Ok(()) } else { self.charge(footprint()) }
    }

    /// The size of the trees that exist at once while a batch of stored objects is read.
    pub(crate) fn of_batch<'e>(resource: &Resource, batch: impl Iterator<Item = &'e Entry>) -> usize {
        let footprint = |entry: &Entry| codec::stored_footprint(resource, raw(entry));
        match resource.converter {
            // A webhook converts all of them in one call. Otherwise they are decoded one at a time.
            Some(_) => batch.map(footprint).sum(),
            None => batch
                .filter(|entry| entry.value.len() > UNSCANNED_BYTES_MAX)
                .map(footprint)
                .max()
                .unwrap_or(0),
        }
    }

    /// The memory for which a job with trees of this size waits in line.
    pub(crate) fn shared_part(bytes: usize) -> usize {
        if bytes > OWN_BYTES_MAX { bytes } else { 0 }
    }

    /// Charges for a list whose reply has grown to this size.
    ///
    /// # Errors
    /// As for [`Hold::grow_to`].
    pub(crate) fn charge_list(&self, bytes: usize) -> Result<()> {
        self.state().list.grow_to(bytes, Stage::Finish)
    }

    /// Records that the request may have had an effect. From now on, it is neither refused nor served again for memory.
    pub(crate) fn note_write(&self) {
        self.state().has_written = true;
    }

    /// Whether the request has failed because memory was not free, and can be served again.
    pub(crate) fn is_short(&self) -> bool {
        let state = self.state();
        state.missing.is_some() && !state.has_written
    }

    /// Releases all memory, and waits for the amount that the last attempt needed.
    ///
    /// # Errors
    /// `TooManyRequests` at the deadline.
    pub(crate) async fn wait(&self, deadline: Instant) -> Result<()> {
        let needed = {
            let state = &mut *self.state();
            state.charged = 0;
            state.own.set(0);
            state.list.set(0);
            state.shared = None;
            // Defaults and owners add to an object, and another wait would begin at the end of the line.
            state.missing.take().map_or(0, |missing| missing.saturating_add(missing / 4))
        };
        let own = self.account.hold_by(needed.min(OWN_BYTES_MAX), Stage::Finish, deadline).await?;
        let shared = timeout_at(deadline, self.trees.reserve(RequestMemory::shared_part(needed))).await;
        let shared = shared.map_err(|_| busy())??;
        let state = &mut *self.state();
        state.charged = needed.min(self.write_max);
        state.own = own;
        state.shared = Some(shared);
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }
}

fn busy() -> Status {
    let message =
        "Too many requests: other large requests use the memory that this one needs. Please try again later.";
    Status { message: message.to_owned(), ..Status::too_many_requests() }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::memory::Limits;

    fn request(memory: &Memory, access: Access) -> RequestMemory {
        let request = RequestMemory::new(memory, memory.accounts.of("jane"));
        request.set_access(access);
        request
    }

    #[tokio::test]
    async fn requests_that_both_need_more_do_not_wait_for_each_other() {
        let memory = Memory::new(Limits::within(Some(1 << 30)));
        let [first, second, small] = [(); 3].map(|()| request(&memory, Access::Write));
        for request in [&first, &second] {
            request.charge(20 * MIB).unwrap();
        }
        for request in [&first, &second] {
            assert!(request.charge(60 * MIB).unwrap_err().code == 429 && request.is_short());
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        let serve = async |request: RequestMemory| {
            request.wait(deadline).await.unwrap();
            small.charge(100_000).unwrap();
            request.charge(60 * MIB).unwrap();
        };
        tokio::join!(serve(first), serve(second));
        assert_eq!(memory.trees.free_bytes(), memory.limits.trees);
    }

    #[tokio::test]
    async fn only_a_request_without_an_effect_is_refused() {
        let memory = Memory::new(Limits::within(Some(1 << 30)));
        let write = request(&memory, Access::Write);
        assert!(write.charge(100 * MIB).unwrap_err().code == 413 && !write.is_short());
        let delete = request(&memory, Access::Delete);
        delete.charge(100 * MIB).unwrap();
        assert_eq!(write.charge(MIB).unwrap_err().code, 429);
        assert_eq!(write.wait(Instant::now()).await.unwrap_err().code, 429);
        write.note_write();
        assert!(write.charge(100 * MIB).is_ok() && !write.is_short());
    }
}
