//! Tests of the binary. They are a single program, because each test program takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

#[cfg(feature = "kubernetes")]
mod apiserver;
// It covers all commands, and expects no line about features in the version.
#[cfg(feature = "default")]
mod cli;
mod features;
mod home;
mod kubeadm;
#[cfg(feature = "default")]
mod reference;
mod tour;
