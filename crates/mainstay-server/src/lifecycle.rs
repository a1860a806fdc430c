//! The life of a member: its start, its servers, its restarts within the process, and its stop.

pub(crate) mod cure;
pub(crate) mod founding;
pub(crate) mod life;
pub(crate) mod lost_disks;
pub(crate) mod running;
pub(crate) mod start_wait;
pub(crate) mod starting;
pub(crate) mod stop;
