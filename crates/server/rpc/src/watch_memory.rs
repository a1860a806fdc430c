//! What the watch streams of a network thread keep in memory together.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    rc::{Rc, Weak},
};

use bytes::Bytes;
use serve::budget::Hold;

/// The bytes of the watchers of this thread, by the client's address.
#[derive(Default)]
pub(crate) struct ConnectionWatchers(pub(crate) RefCell<BTreeMap<Rc<str>, usize>>);

/// The address and the length of a body.
type BodyId = (usize, usize);

/// The bodies that blocked streams of this thread keep in memory. Each is charged once, however many streams share it.
#[derive(Default)]
pub(crate) struct UnreadBodies(Rc<RefCell<BTreeMap<BodyId, Weak<ChargedBody>>>>);

pub(crate) struct ChargedBody {
    /// Keeps the address from being reused.
    body: Bytes,
    pub(crate) hold: Hold,
    all: Rc<RefCell<BTreeMap<BodyId, Weak<ChargedBody>>>>,
}

impl Drop for ChargedBody {
    fn drop(&mut self) {
        self.all.borrow_mut().remove(&id_of(&self.body));
    }
}

fn id_of(body: &Bytes) -> BodyId {
    (body.as_ptr().addr(), body.len())
}

impl UnreadBodies {
    /// Charges a body with what `reserve` returns, unless it is charged already. `None` if there is no memory.
    pub(crate) fn charge(
        &self,
        body: &Bytes,
        reserve: impl FnOnce() -> Option<Hold>,
    ) -> Option<Rc<ChargedBody>> {
        if let Some(charged) = self.0.borrow().get(&id_of(body)).and_then(Weak::upgrade) {
            return Some(charged);
        }
        let hold = reserve()?;
        let charged = Rc::new(ChargedBody { body: body.clone(), hold, all: Rc::clone(&self.0) });
        self.0.borrow_mut().insert(id_of(body), Rc::downgrade(&charged));
        Some(charged)
    }
}
