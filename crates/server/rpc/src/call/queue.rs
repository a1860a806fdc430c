//! Makes a call wait in the queue of its user ([`crate::fairness`]).

use std::{pin::pin, rc::Rc};

use serve::exchange::End;

use super::Call;
use crate::{
    fairness::{Permit, Queue},
    method::Method,
};

impl Call {
    /// The queue of the caller, while other users are active.
    #[inline]
    pub(crate) fn queue_in_force(&self) -> Option<Rc<Queue>> {
        self.queue.as_ref().filter(|queue| queue.is_in_force(self.thread.net.now())).cloned()
    }

    /// The queue in which the request must wait, if it writes keys. Locks and elections do not wait there, because they
    /// last for as long as their clients like.
    #[inline]
    pub(super) fn queue_of_write(&self) -> Option<Rc<Queue>> {
        self.queue_in_force()
            .filter(|_| matches!(self.method, Method::Put | Method::Txn | Method::DeleteRange))
    }

    /// Waits until a write of this size may go to the member.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(super) async fn wait_to_write(&mut self, queue: Rc<Queue>, bytes: usize) -> Result<(), End> {
        self.permit = Some(self.exchange.wait(pin!(queue.write_permit(bytes))).await??);
        Ok(())
    }

    /// Waits until a list may go to the member.
    ///
    /// # Errors
    /// Returns why the call must end.
    pub(crate) async fn wait_to_list(&mut self, queue: Rc<Queue>) -> Result<Permit, End> {
        Ok(self.exchange.wait(pin!(queue.list_permit())).await??)
    }
}
