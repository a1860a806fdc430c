//! Asks the other initial members before a member without a log creates a cluster. The same flags describe a
//! first start and the start after a lost disk; only the other members can tell the two apart.
//!
//! Each of them must confirm that it has no data. Under the name `etcd`, where any majority can start a new cluster, members
//! that do not answer are ignored unless there is a sign of data loss.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use cluster::InitialCluster;
use config::Settings;
use node::BootError;
use peer::Presence;
use serve::Traffic;
use telemetry::log;
use vfs::RealDisk;

use crate::{
    configure::spelling,
    lifecycle::start_wait::StartWait,
    membership::{
        peer_port,
        peers::{self, LOOK_AROUND},
    },
    plan,
};

/// Pause between two rounds of requests.
const PAUSE: Duration = Duration::from_millis(200);
/// Interval between two warnings.
const REMINDER: Duration = Duration::from_secs(10);
/// How long a member with an explicit `--initial-cluster-token` waits for another cluster to shut down. etcd allows
/// a new cluster to take over the addresses of an old cluster member by member.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a member must ask all others before it creates a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// This member's data directory may have been lost.
    MayBeLost,
    /// Another cluster is running, and may be about to shut down.
    Takeover,
}

impl Doubt {
    /// The `Doubt` that caused a start to fail, if waiting can resolve it.
    pub(crate) fn of(error: &anyhow::Error, settings: &Settings) -> Option<Doubt> {
        let may_take_over =
            settings.is_given("initial-cluster-token") && !settings.cluster.replace_lost_member;
        match error.downcast_ref::<BootError>()? {
            BootError::Unconfirmed => Some(Doubt::MayBeLost),
            BootError::OtherCluster { .. } if may_take_over => Some(Doubt::Takeover),
            _ => None,
        }
    }
}

/// The result of [`confirm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmed {
    /// No member has data.
    New,
    /// A member has data, or may have data.
    NotNew,
    /// The process must stop.
    Stopped,
}

/// Waits until every other initial member has answered that it has no data. Meanwhile, this member gives the same
/// answer.
///
/// # Errors
/// Fails if the listeners for members cannot be opened, or if the directory is unreadable.
pub(crate) fn confirm(
    config: &node::Config,
    settings: &Settings,
    doubt: Doubt,
    pause: impl Fn(Duration) -> bool,
) -> Result<Confirmed> {
    let mut config = config.clone();
    spelling::make_alike(&mut config, &[]);
    let way = peers::plan(settings).way;
    let members = InitialCluster::parse(&config.initial_cluster)?.members(&config.initial_cluster_token)?;
    let others = members.into_iter().filter(|member| member.name != config.name);
    let (names, urls): (Vec<String>, Vec<String>) = others
        .flat_map(|member| member.peer_urls.into_iter().map(move |url| (member.name.clone(), url)))
        .unzip();
    // For each member that has not confirmed yet, the reason.
    let mut open: BTreeMap<&str, String> = names.iter().map(|name| (name.as_str(), String::new())).collect();
    let plan = plan::plan(settings)?;
    let _server = answer_others(&plan)?;
    let wait = StartWait::new(&plan, doctor::Awaited::Founders);
    let was_new = node::is_new(&config, &RealDisk)?;
    let begun = Instant::now();
    let mut reminder = Duration::ZERO;
    loop {
        for (name, presence) in names.iter().zip(peer::survey(&urls, way.clone(), LOOK_AROUND)?) {
            match presence {
                Presence::Waiting => _ = open.remove(name.as_str()),
                Presence::Silent(why) => _ = open.entry(name).and_modify(|reason| *reason = why),
                Presence::Member(listing) => match node::check_founding(&config, &listing.cluster) {
                    Ok(()) if listing.cluster.started.is_empty() => _ = open.remove(name.as_str()),
                    // The cluster is already running, and has never seen this member.
                    Ok(()) => return Ok(Confirmed::New),
                    Err(_) if doubt == Doubt::MayBeLost => return Ok(Confirmed::NotNew),
                    Err(error) => _ = open.insert(name, error.to_string()),
                },
            }
        }
        if open.is_empty() {
            return Ok(Confirmed::New);
        }
        // The disk may have been mounted meanwhile.
        let has_log_now = was_new && !node::is_new(&config, &RealDisk)?;
        if has_log_now || doubt == Doubt::Takeover && begun.elapsed() >= TAKEOVER_TIMEOUT {
            return Ok(Confirmed::NotNew);
        }
        if begun.elapsed() >= reminder {
            reminder += REMINDER;
            let reasons: Vec<String> = open.iter().map(|(name, why)| format!("{name}: {why}")).collect();
            let advice = match doubt {
                Doubt::MayBeLost => {
                    "start them; to create a new cluster without them, leave them out of --initial-cluster, and add them later with --join"
                }
                Doubt::Takeover => {
                    "start with --replace-lost-member if this member has lost its data directory"
                }
            };
            log!(Warn, "this member has no data, and will not create a cluster while other members may have data; waiting for them",
                "members" => reasons, "advice" => advice);
        }
        wait.go_on();
        if pause(PAUSE) {
            return Ok(Confirmed::Stopped);
        }
    }
}

/// Tells other members that this member has no data, until the server is dropped.
fn answer_others(plan: &plan::Plan) -> Result<serve::Server> {
    let mut listen = plan.network.listen.clone();
    listen.listeners.retain(|listener| listener.traffic == Traffic::Peer);
    peer_port::answer_founders(serve::open(&listen)?).context("cannot start the network threads")
}
