//! Locks, elections, barriers and queues. They use the same keys as Go's packages `concurrency` and
//! `recipes`, so that programs in both languages can share them.

mod barrier;
mod copies;
mod election;
mod late;
mod line;
mod lock;
mod queue;
mod standing;

pub use barrier::Barrier;
pub use copies::lost_lease;
pub use election::{Leader, Observer};
pub use lock::Lock;
pub use queue::Queue;
pub use standing::Standing;
