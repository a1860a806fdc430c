//! Turns the settings into the configuration of the member and its servers.

pub(crate) mod features;
pub(crate) mod memory;
pub(crate) mod network;
pub(crate) mod plan;
pub(crate) mod root_login;
pub(crate) mod self_signed;
pub(crate) mod spelling;
pub(crate) mod tokens;
pub(crate) mod trial;
