//! The space that prefixes occupy, and limits for prefixes and users (docs/quota.md).
//!
//! A limit is an ordinary key below [`RULES_PREFIX`] (`rule`), so every member and every backup has it. Each member
//! checks the writes of its own clients before it proposes them ([`Quotas::admit`]). Applying an entry never depends on
//! a limit, so members cannot differ, even if some of them know nothing of limits.
//!
//! A check must not cost a walk of the key index. So each limited prefix has an `account`, which is measured once and
//! then follows the applied changes. Compaction only reduces the real use, so an account is measured again only before
//! it refuses a write. `accounts` finds the accounts of a key, `writes` reads the keys of an encoded entry, and `leases`
//! counts the leases of users.
//!
//! [`Scan`] lists the children of a prefix with their sizes, and [`Survey`] compares all limits with their use. Both
//! work in bounded steps. [`Holders`] finds the few prefixes that hold most of the space.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod account;
mod accounts;
mod children;
mod enforce;
mod holders;
mod keys;
mod leases;
mod name;
mod prefix_map;
mod refusal;
mod rule;
mod scan;
mod survey;
mod writes;

pub use children::{Child, Readable};
pub use enforce::{Quotas, Request};
pub use holders::Holders;
pub use keys::{child_of, prefix_range};
pub use mvcc::{Usage, stored_len};
pub use name::Name;
pub use refusal::{Exceeded, Refusal};
pub use rule::{Amount, Limit, RULES_PREFIX, Resource, Scope, Target};
pub use scan::{Breakdown, CHILDREN_MAX, Scan, Tally};
pub use survey::{Gauge, Ignored, Report, RuleStatus, Sources, Survey};
