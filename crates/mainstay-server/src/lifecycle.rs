//! The life of a member: its start, its servers, its restarts within the process, and its stop.

pub(crate) mod causes;
pub(crate) mod cure;
pub(crate) mod dry_start;
pub(crate) mod life;
pub(crate) mod running;
pub(crate) mod setup;
pub(crate) mod starting;
pub(crate) mod stop;
