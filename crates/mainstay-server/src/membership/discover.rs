//! Finds the members of a new cluster if they are not listed in a flag.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use cluster::InitialCluster;
use config::{Discovery, DiscoveryService, Settings};
use discovery::SystemNames;
use telemetry::log;
use vfs::RealDisk;

/// Sets the members of a new cluster. With a discovery service, this waits until all of them have registered.
///
/// # Errors
/// Fails if the members cannot be found, or if this one is not among them.
pub(crate) fn find_members(config: &mut node::Config, settings: &Settings) -> Result<()> {
    let discovery = &settings.cluster.discovery;
    if matches!(discovery, Discovery::None) {
        return Ok(());
    }
    if !node::is_new(config, &RealDisk)? {
        if let Discovery::Dns { .. } = discovery {
            return Ok(());
        }
        log!(Warn, "discovery token is ignored since cluster already initialized; valid logs are found",
            "data-dir" => config.data_dir.display().to_string());
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot prepare for discovery")?;
    match discovery {
        Discovery::None => Ok(()),
        Discovery::Service(service) => runtime.block_on(ask_service(config, service)),
        Discovery::Dns { domain, suffix } => runtime.block_on(ask_dns(config, domain, suffix)),
    }
}

async fn ask_service(config: &mut node::Config, service: &DiscoveryService) -> Result<()> {
    if config.join_existing {
        bail!("discovery URL should not be set when joining existing initial cluster");
    }
    log!(Info, "Bootstrapping cluster using v3 discovery.");
    let named: Vec<String> =
        config.advertise_peer_urls.iter().map(|url| format!("{}={url}", config.name)).collect();
    let own = named.join(",");
    let members = InitialCluster::parse(&own)?.members(&service.token)?;
    let id = members.first().context("this member has no peer URL to register")?.id;
    let settings = client_settings(service);
    match discovery::join(&settings, &service.token, id, &own).await {
        Ok(found) => {
            config.initial_cluster = found;
            config.initial_cluster_token = service.token.clone();
            Ok(())
        }
        Err(error) => {
            let error = anyhow::anyhow!("failed to join discovery cluster ({error})");
            log!(Warn, "failed to bootstrap; discovery token was already used",
                "discovery-token" => service.token.clone(),
                "discovery-endpoints" => service.endpoints.join(","), "error" => error.to_string());
            log!(Warn, "do not reuse discovery token; generate a new one to bootstrap a cluster");
            Err(error)
        }
    }
}

fn client_settings(service: &DiscoveryService) -> client::Settings {
    // Zero disables pings, by means of a timer that never fires.
    let keepalive =
        |given: Duration| if given.is_zero() { Duration::from_secs(u64::from(u32::MAX)) } else { given };
    client::Settings {
        endpoints: service.endpoints.clone(),
        secure: !service.insecure || service.cert.is_some() || service.ca.is_some(),
        tls: client::Tls {
            ca: service.ca.clone(),
            cert: service.cert.clone(),
            key: service.key.clone(),
            skip_verify: service.skip_verify,
            server_name: None,
        },
        login: service.login.as_ref().map(|(user, password)| (user.clone(), password.expose().clone())),
        dial_timeout: service.dial_timeout,
        request_timeout: Some(service.request_timeout),
        keepalive_time: keepalive(service.keepalive_time),
        keepalive_timeout: service.keepalive_timeout,
        ..client::Settings::default()
    }
}

async fn ask_dns(config: &mut node::Config, domain: &str, suffix: &str) -> Result<()> {
    let names =
        SystemNames::new().context("error setting up initial cluster: cannot use the system's resolver")?;
    let found = discovery::from_dns(&names, domain, suffix, &config.name, &config.advertise_peer_urls).await;
    let problems = found.problems.join("\n");
    if !problems.is_empty() {
        log!(Warn, "failed to resolve during SRV discovery", "error" => problems.clone());
    }
    if found.members.is_empty() {
        bail!("error setting up initial cluster: {problems}");
    }
    for member in &found.members {
        log!(Info, "got bootstrap from DNS for etcd-server", "node" => member.clone());
    }
    let cluster = found.members.join(",");
    if InitialCluster::parse(&cluster)
        .context("error setting up initial cluster")?
        .urls_of(&config.name)
        .is_none()
    {
        bail!(
            "error setting up initial cluster: cannot find local etcd member {:?} in SRV records",
            config.name
        );
    }
    config.initial_cluster = cluster;
    Ok(())
}
