//! Single settings that need files, limits or checks before they can be used.

pub(crate) mod features;
pub(crate) mod memory;
pub(crate) mod root_login;
pub(crate) mod self_signed;
pub(crate) mod spelling;
pub(crate) mod tokens;
