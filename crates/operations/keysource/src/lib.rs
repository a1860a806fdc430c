//! The sources of the key that encrypts a directory's data keys: a file, a command, or a plugin of Kubernetes'
//! KMS protocol (docs/encryption.md).
//!
//! A [`Source`] caches no key. It queries its file, command or plugin each time, so the key can change while a member
//! is running. All calls block, with a timeout. No message contains a key, or the text of the command.

mod command;
mod flags;
mod foreign;
mod keyfile;
mod kms;
mod local;
mod parse;
mod report;
mod source;

pub use flags::{FLAGS, TIMEOUT, from_flags, words_of};
pub use keyfile::{add_key, create_key_file};
pub use kms::Kms;
pub use report::{KeyReport, Problem, Report};
pub use source::Settings;
pub use source::Source;
