//! The pages that say where a member runs, and why it does not serve yet.

pub(crate) mod placement;
pub(crate) mod startup_pages;
