//! Tools that know nothing of the other modules.

pub(crate) mod causes;
pub(crate) mod housekeeping;
pub(crate) mod pause;
