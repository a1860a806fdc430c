//! What a member reports over HTTP, apart from its findings.

pub(crate) mod placement;
pub(crate) mod scrape;
pub(crate) mod site;
pub(crate) mod startup_pages;
