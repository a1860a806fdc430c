//! Checks the compatibility with earlier releases; see the documentation of the crate.

mod backups;
mod chart;
mod commands;
mod data;
mod kubernetes;
mod libraries;
mod server;
mod tools;
mod users_of_client;
