//! Compares the store with a simple model, and tests individual rules.

mod cases;
mod checkpoint;
mod fixtures;
mod harness;
mod measure;
mod model;
mod parts;
mod random;
mod restored;
mod upstream;
