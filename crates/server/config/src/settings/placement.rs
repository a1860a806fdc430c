//! Where a member runs, and whether it should lead.

use std::time::Duration;

use golang::{duration, quote};

use super::Problem;
use crate::values::Values;

/// The longest name of a zone, as for the value of a label in Kubernetes.
const ZONE_BYTES_MAX: usize = 63;

/// Where a member runs, and whether it should lead.
#[derive(Clone, Debug)]
pub struct Placement {
    /// Its failure domain; empty if it has none.
    pub zone: String,
    /// Higher leads.
    pub leader_priority: i64,
    /// The round trip to a quorum above which this member, as the leader, is a finding. Never zero.
    pub warning_quorum_round_trip: Duration,
}

impl Placement {
    pub(super) fn build(values: &Values) -> Result<Placement, Problem> {
        let zone = values.text("zone");
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if zone.len() > ZONE_BYTES_MAX || !zone.bytes().all(is_plain) {
            return Err(Problem::Flags(format!(
                "--zone {} is not a valid name: use up to {ZONE_BYTES_MAX} letters, digits, '-', '_' and '.', such as eu-west-1a",
                quote(&zone)
            )));
        }
        let warning = values.nanos("warning-quorum-round-trip");
        if warning <= 0 {
            return Err(Problem::Flags(format!(
                "--warning-quorum-round-trip must be >0 (set to {}): give the longest round trip that you accept, such as 80ms",
                duration::format(warning)
            )));
        }
        Ok(Placement {
            zone,
            leader_priority: values.signed("leader-priority"),
            warning_quorum_round_trip: values.wait("warning-quorum-round-trip"),
        })
    }
}
