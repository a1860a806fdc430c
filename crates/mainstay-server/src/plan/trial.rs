//! What sets the member of `mainstay trial` apart. The command itself is in the binary.
//!
//! An ordinary learner can harm its cluster. This one has no clients and no chores, so it proposes no write and no
//! alarm. The guard of its peer port withholds its data, so that no leader acts on a difference.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use config::{AutoCompaction, ClusterState, Discovery, Settings};
use proto::etcdserverpb as pb;

use crate::{
    chores::corruption::Checks,
    membership::{join, others, peers},
    plan,
};

/// The file that marks the data directory of a trial.
pub const RECORD: &str = "trial.json";
/// The start of the names of the command's files in that directory.
pub(crate) const FILE_PREFIX: &str = "trial";

/// Switches off all that a trial must not do. The settings may be a copy of a voter's, on the voter's machine.
pub fn restrain(settings: &mut Settings) {
    doctor::TRIAL_NAME.clone_into(&mut settings.member.name);
    settings.member.wal_dir = None;
    settings.cluster.advertise_client.clear();
    settings.cluster.join.clear();
    settings.cluster.discovery = Discovery::None;
    settings.cluster.state = ClusterState::Existing;
    settings.cluster.replace_lost_member = false;
    settings.listeners.client.clear();
    settings.listeners.client_http.clear();
    // With this option, it could take connections that are meant for a voter.
    settings.listeners.reuse_port = false;
    settings.storage.force_new_cluster = false;
    settings.storage.memory_mlock = false;
    settings.storage.quota_bytes = None;
    settings.storage.quota_reported = -1;
    settings.compaction.auto = AutoCompaction::Off;
    settings.compaction.auto_maintenance = false;
    settings.monitoring.audit = None;
    settings.backup = None;
}

/// The part of [`restrain`] for which there are no settings.
pub(crate) fn restrain_plan(plan: &mut plan::Plan) {
    plan.checks = Checks::default();
    plan.node.pre_vote = true;
    plan.node.compaction_hash_bytes_max = u64::MAX;
}

/// Keeps an ordinary member off a trial's directory: it would run under the trial's id, without its restraints.
pub(crate) fn check_not_a_trial(settings: &Settings) -> Result<()> {
    let dir = &settings.member.data_dir;
    ensure!(
        !dir.join(RECORD).exists(),
        "{} is the directory of a trial, which never becomes a member: give the server another --data-dir",
        dir.display()
    );
    Ok(())
}

/// The certificates with which a member of these settings calls its cluster.
pub fn client_tls(settings: &Settings) -> client::Tls {
    peers::client_tls(settings)
}

/// The address from which this machine connects to one of `endpoints`.
///
/// # Errors
/// Fails if there is no route to any of them.
pub fn own_address(endpoints: &[String]) -> Result<IpAddr> {
    join::own_address(endpoints)
}

/// Checks that the members would accept connections from a new learner. Changes nothing.
///
/// # Errors
/// Why the learner could not start.
pub fn check_addable(settings: &Settings, members: &[pb::Member]) -> Result<()> {
    join::check_addable(&plan::plan(settings)?.node, settings, members)
}

/// Sets `--initial-cluster` from a member list that contains the trial.
///
/// # Errors
/// Fails if the settings are invalid.
pub fn set_members(settings: &mut Settings, members: &[pb::Member]) -> Result<()> {
    settings.cluster.initial = others::joining(members, &plan::plan(settings)?.node).initial_cluster;
    Ok(())
}
