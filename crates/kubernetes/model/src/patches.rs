//! JSON patch, merge patch and strategic merge patch. Server-side apply is in `fields`.

mod json;
mod merge;
mod strategic;

pub use json::{OPERATIONS_MAX, patch as json_patch, patch_if as json_patch_if};
pub use merge::patch as merge_patch;
pub use strategic::patch as strategic_patch;
