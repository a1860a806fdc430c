//! Notices a `--join` that names another cluster than the data directory has. The flag only counts at the first start.
//!
//! The member keeps serving, because the address may be what is outdated. Its start does not wait for the answer either.

use std::{
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use anyhow::Result;
use config::Settings;
use doctor::{Finding, Kind, Weight};
use proto::etcdserverpb as pb;
use telemetry::log;
use types::MemberId;
use usertext::escape::shell_path;

use crate::membership::others::{Others, Trouble};

/// The first pause between two attempts. It doubles each time.
const PAUSE: Duration = Duration::from_secs(1);
const ATTEMPTS: u32 = 7;

/// Asks the cluster in `--join` whether it lists this member, which has published itself, and sets `finding` if not.
///
/// # Errors
/// Fails if the thread cannot be started.
pub(crate) fn check(
    config: &node::Config,
    settings: &Settings,
    own: MemberId,
    finding: &Arc<OnceLock<Finding>>,
) -> Result<()> {
    let others = Others::new(config, settings)?;
    let config = config.clone();
    let addresses = settings.cluster.join.join(",");
    // It is gone when the member has stopped.
    let finding = Arc::downgrade(finding);
    // Ids alone prove nothing: all members that were first started without flags have the same one.
    let urls = config.advertise_client_urls.clone();
    let is_own = move |member: &pb::Member| {
        member.id == own.0 && member.client_ur_ls.iter().all(|url| urls.contains(url))
    };
    let body = move || {
        for attempt in (0..ATTEMPTS).take_while(|_| finding.strong_count() > 0) {
            let trouble = match others.members() {
                Ok((_, members)) if members.iter().any(&is_own) => return,
                Ok(_) => {
                    let found = of_other_cluster(&config, &addresses);
                    log!(Warn, &found.what, "data-dir" => config.data_dir.display().to_string());
                    if let Some(finding) = finding.upgrade() {
                        finding.get_or_init(|| found);
                    }
                    return;
                }
                Err(trouble) => trouble,
            };
            if attempt == 0 {
                log!(Warn, "--join has no effect, because the data directory already belongs to a cluster; whether that is the same one cannot be checked now",
                    "join" => addresses.clone());
            }
            if matches!(trouble, Trouble::Forever(_)) {
                return;
            }
            thread::sleep(PAUSE * (1 << attempt));
        }
    };
    thread::Builder::new().name("join-check".into()).spawn(telemetry::scope::inherit(body))?;
    Ok(())
}

fn of_other_cluster(config: &node::Config, addresses: &str) -> Finding {
    let next = format!(
        "to join that cluster, stop the member, move {} away, and start it again; to keep this data, leave out --join",
        shell_path(&config.data_dir)
    );
    Finding {
        kind: Kind::JoinIgnored,
        weight: Weight::Warn,
        what: format!(
            "--join is ignored: the data directory belongs to another cluster than the one at {addresses}"
        ),
        at: Vec::new(),
        why:
            "the flag only counts at the first start, so this member's clients do not see that cluster's data"
                .into(),
        next: next.as_str().into(),
        cure: Vec::new(),
    }
}
