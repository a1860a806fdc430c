//! JSON patch, merge patch and strategic merge patch. Server-side apply is in `fields`.

mod json;
mod merge;
mod strategic;

pub(crate) use json::{patch as json_patch, patch_if as json_patch_if};
pub(crate) use merge::patch as merge_patch;
pub(crate) use strategic::patch as strategic_patch;
