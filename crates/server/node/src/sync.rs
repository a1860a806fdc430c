//! The locks of [`crate::inbox`]. `tests/lending` compiles that module with those of a model checker instead.

pub(crate) use std::sync::{Condvar, Mutex, MutexGuard, atomic::AtomicBool};
