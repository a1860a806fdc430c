//! The web page. A member serves it through the crate `ui`, and `mainstay ui` serves it for any cluster.
//!
//! The scripts in `assets/` are plain modules without a build step, embedded in the binary. `assets/state.js` derives the
//! state of the cluster from the figures in [`data`].

mod assets;
pub mod data;
pub mod guard;
pub mod series;

pub use assets::{Assets, protect};
