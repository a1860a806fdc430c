//! Checks the compatibility with earlier releases; see the documentation of the crate.

mod backups;
mod data;
mod kubernetes;
mod tools;
