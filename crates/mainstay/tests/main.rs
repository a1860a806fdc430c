//! Tests of the binary. They are a single program, because each test program takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod apiserver;
mod cli;
mod home;
mod kubeadm;
mod reference;
mod tour;
