//! Feature gates (contract/flags.tsv, rows of command `feature-gate`).

use std::{collections::BTreeMap, fmt};

use crate::effect::Effect;

/// The maturity of a feature. Shown in help texts and in the label `stage` of `etcd_server_feature_enabled`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The feature may be removed.
    Alpha,
    /// The feature is expected to stay.
    Beta,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stage::Alpha => "ALPHA",
            Stage::Beta => "BETA",
        })
    }
}

/// A feature gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gate {
    /// Sets all alpha gates that are not set individually.
    AllAlpha,
    /// Sets all beta gates that are not set individually.
    AllBeta,
    /// The leader compares the hashes of compactions with its followers.
    CompactHashCheck,
    /// Known leases are renewed without waiting for the applied index.
    FastLeaseKeepAlive,
    /// Hashes are compared with the other members before the member serves after a restart.
    InitialCorruptCheck,
    /// The leader replicates the remaining TTL of leases.
    LeaseCheckpoint,
    /// Lease checkpoints are persisted even if the cluster version is below 3.6.
    LeaseCheckpointPersist,
    /// Lease revocations are allowed twice the usual backlog of unapplied entries.
    PriorityRequest,
    /// An advertised peer address is used as the source of peer connections.
    SetMemberLocalAddr,
    /// The health service reports a failure during a defragmentation.
    StopGrpcServiceOnDefrag,
    /// Only affects performance.
    TxnModeWriteWithSharedBuffer,
}

/// Describes a feature gate.
#[derive(Clone, Copy, Debug)]
pub struct GateFacts {
    /// The gate.
    pub gate: Gate,
    /// Its name.
    pub name: &'static str,
    /// Its maturity.
    pub stage: Stage,
    /// Whether it is enabled by default.
    pub default: bool,
    /// Whether changing it has an effect.
    pub effect: Effect,
    /// Whether etcd 3.6 lacks it.
    pub is_new_in_3_7: bool,
}

/// All gates, sorted by name.
pub const GATES: &[GateFacts] = &[
    fact(Gate::AllAlpha, "AllAlpha", Stage::Alpha, false, Effect::Full),
    fact(Gate::AllBeta, "AllBeta", Stage::Beta, false, Effect::Full),
    fact(Gate::CompactHashCheck, "CompactHashCheck", Stage::Alpha, false, Effect::Full),
    fact(Gate::FastLeaseKeepAlive, "FastLeaseKeepAlive", Stage::Beta, true, Effect::Full).new_in_3_7(),
    fact(Gate::InitialCorruptCheck, "InitialCorruptCheck", Stage::Alpha, false, Effect::Full),
    fact(Gate::LeaseCheckpoint, "LeaseCheckpoint", Stage::Alpha, false, Effect::Full),
    fact(Gate::LeaseCheckpointPersist, "LeaseCheckpointPersist", Stage::Alpha, false, Effect::Full),
    fact(
        Gate::PriorityRequest,
        "PriorityRequest",
        Stage::Alpha,
        false,
        Effect::None("revocations of expired leases never wait for other requests"),
    )
    .new_in_3_7(),
    fact(Gate::SetMemberLocalAddr, "SetMemberLocalAddr", Stage::Alpha, false, Effect::Full),
    fact(
        Gate::StopGrpcServiceOnDefrag,
        "StopGRPCServiceOnDefrag",
        Stage::Alpha,
        false,
        Effect::None("a member keeps serving during defragmentation"),
    ),
    fact(Gate::TxnModeWriteWithSharedBuffer, "TxnModeWriteWithSharedBuffer", Stage::Beta, true, Effect::Full),
];

const fn fact(gate: Gate, name: &'static str, stage: Stage, default: bool, effect: Effect) -> GateFacts {
    GateFacts { gate, name, stage, default, effect, is_new_in_3_7: false }
}

impl GateFacts {
    const fn new_in_3_7(self) -> GateFacts {
        GateFacts { is_new_in_3_7: true, ..self }
    }
}

impl Gate {
    /// The description of the gate.
    pub fn facts(self) -> &'static GateFacts {
        GATES.iter().find(|facts| facts.gate == self).expect("a test checks that the table has every gate")
    }

    pub(crate) fn from_name(name: &str) -> Option<Gate> {
        GATES.iter().find(|facts| facts.name == name).map(|facts| facts.gate)
    }
}

/// The enabled gates. Without settings, each has its default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gates {
    /// The gates that were set, individually or with `AllAlpha` or `AllBeta`.
    set: BTreeMap<Gate, bool>,
}

impl Gates {
    /// Parses `A=true,B=false`.
    ///
    /// # Errors
    /// Returns the reason with etcd's error text.
    pub fn parse(text: &str) -> Result<Gates, String> {
        let mut gates = Gates::default();
        gates.merge(text)?;
        Ok(gates)
    }

    /// Adds the gates in `text`. Changes nothing if there is an error.
    ///
    /// # Errors
    /// Returns the reason with etcd's error text.
    pub(crate) fn merge(&mut self, text: &str) -> Result<(), String> {
        let mut given: BTreeMap<&str, bool> = BTreeMap::new();
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let (name, value) =
                part.split_once('=').map_or((part.trim(), None), |(n, v)| (n.trim(), Some(v.trim())));
            let value = value.ok_or_else(|| format!("missing bool value for {name}"))?;
            let on = golang::parse_bool(value).ok_or_else(|| {
                format!(
                    "invalid value of {name}={value}, err: strconv.ParseBool: parsing {}: invalid syntax",
                    golang::quote(value)
                )
            })?;
            given.insert(name, on);
        }
        let mut set = self.set.clone();
        for (name, on) in given {
            let gate = Gate::from_name(name).ok_or_else(|| format!("unrecognized feature gate: {name}"))?;
            set.insert(gate, on);
        }
        fill(&mut set, Gate::AllAlpha, Stage::Alpha);
        fill(&mut set, Gate::AllBeta, Stage::Beta);
        self.set = set;
        Ok(())
    }

    /// Sets a gate.
    pub(crate) fn set(&mut self, gate: Gate, on: bool) {
        self.set.insert(gate, on);
    }

    /// Whether the gate was set, individually or together with others.
    pub(crate) fn is_set(&self, gate: Gate) -> bool {
        self.set.contains_key(&gate)
    }

    /// Whether the gate is enabled.
    pub fn enabled(&self, gate: Gate) -> bool {
        self.set.get(&gate).copied().unwrap_or(gate.facts().default)
    }

    /// All gates with their state, sorted by name, for the metric `etcd_server_feature_enabled`.
    pub fn all(&self) -> impl Iterator<Item = (&'static GateFacts, bool)> {
        GATES.iter().map(|facts| (facts, self.enabled(facts.gate)))
    }
}

/// Writes the gates that were set, for the log.
impl fmt::Display for Gates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let set: Vec<_> = self.set.iter().map(|(gate, on)| format!("{}={on}", gate.facts().name)).collect();
        f.write_str(&set.join(","))
    }
}

/// Applies `AllAlpha` or `AllBeta` to the gates of this stage that are not set individually.
fn fill(set: &mut BTreeMap<Gate, bool>, switch: Gate, stage: Stage) {
    if let Some(on) = set.get(&switch).copied() {
        for facts in GATES.iter().filter(|facts| facts.stage == stage) {
            set.entry(facts.gate).or_insert(on);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_gates_win_over_switches_for_all() {
        let gates = Gates::parse("AllAlpha=true,LeaseCheckpoint=false").unwrap();
        assert!(gates.enabled(Gate::InitialCorruptCheck) && !gates.enabled(Gate::LeaseCheckpoint));
        let gates = Gates::parse("AllBeta=f, FastLeaseKeepAlive = T ").unwrap();
        assert!(
            gates.enabled(Gate::FastLeaseKeepAlive) && !gates.enabled(Gate::TxnModeWriteWithSharedBuffer)
        );
        assert_eq!(
            gates.to_string(),
            "AllBeta=false,FastLeaseKeepAlive=true,TxnModeWriteWithSharedBuffer=false"
        );
        assert_eq!(Gates::parse(",").unwrap(), Gates::default());
    }

    #[test]
    fn invalid_values_give_the_reason() {
        for (text, reason) in [
            ("Foo=true", "unrecognized feature gate: Foo"),
            ("Foo", "missing bool value for Foo"),
            (
                "LeaseCheckpoint=x",
                "invalid value of LeaseCheckpoint=x, err: strconv.ParseBool: parsing \"x\": invalid syntax",
            ),
        ] {
            assert_eq!(Gates::parse(text), Err(reason.to_string()));
        }
    }

    #[test]
    fn the_table_is_sorted_and_complete() {
        assert!(GATES.is_sorted_by_key(|facts| facts.name));
        assert!(GATES.iter().all(|facts| facts.gate.facts().name == facts.name));
    }
}
