//! Tests of the binary. They are one program, because each takes seconds to link.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod apiserver;
mod cli;
mod kubeadm;
