//! The connections to other members: transport, TLS, the requests of a joining member, and requests to the
//! leader.

use std::{
    io,
    net::IpAddr,
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

use anyhow::{Context, Result};
use cluster::Rejection;
use config::{Gate, Settings};
use node::{BootError, NodeHandle, Origin, Peers, RunningCluster};
use proto::etcdserverpb as pb;
use routes::{Mount, Route};
use rpc::errors::Reason;
use rustls::ClientConfig;
use serve::{Answer, DirectBody, Routes, Sockets, Streamed};
use telemetry::log;
use tls::{CertNames, ClientTls, distrust::Distrust, watched::Watched};
use types::MemberId;
use vfs::{Disk, RealDisk};

use crate::{
    configure::spelling,
    membership::{donor::Donation, peer_port},
};

/// Connecting may take this much longer than an election timeout (upstream: `config.PeerDialTimeout`).
const DIAL_SLACK: Duration = Duration::from_secs(1);
/// How long a member with lost data keeps asking the others, which may still be starting.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);

/// The settings for connections to other members.
pub(crate) struct PeerPlan {
    /// How to connect.
    pub(crate) way: peer::DialOptions,
    /// `--raft-read-timeout`.
    pub(crate) read_timeout: Duration,
    /// The certificate that this member shows to the others.
    pub(crate) certificate: Option<PathBuf>,
}

/// The TLS settings for a member that is a client of its own cluster.
pub(crate) fn client_tls(settings: &Settings) -> client::Tls {
    let tls = settings.client_tls.clone();
    client::Tls {
        ca: tls.trusted_ca,
        cert: tls.client_cert.or(tls.cert),
        key: tls.client_key.or(tls.key),
        skip_verify: tls.auto,
        server_name: None,
    }
}

/// The settings for connections to other members.
pub(crate) fn plan(settings: &Settings) -> PeerPlan {
    plan_with(settings, Distrust::default())
}

/// Like [`plan`], for a member that knows whom the cluster distrusts.
pub(crate) fn plan_with(settings: &Settings, distrust: Distrust) -> PeerPlan {
    let tls = settings.peer_tls.clone();
    let certificate = tls.client_cert.clone().or(tls.cert.clone());
    let secure = tls.cert.is_some() || tls.client_cert.is_some() || tls.trusted_ca.is_some();
    let tls = secure.then(|| tls_source(tls, distrust));
    let way = peer::DialOptions { tls, source: source(settings) };
    PeerPlan { read_timeout: settings.raft.read_timeout, way, certificate }
}

/// With the feature gate `SetMemberLocalAddr`, connections use the first suitable advertised address as their
/// source, because the other members may compare it with the certificate. Host names and loopback addresses
/// are skipped.
fn source(settings: &Settings) -> Option<IpAddr> {
    if !settings.gates.enabled(Gate::SetMemberLocalAddr) {
        return None;
    }
    let urls = &settings.cluster.advertise_peer;
    let mut addresses = urls.iter().filter_map(|url| url.host().parse::<IpAddr>().ok());
    let source = addresses.find(|address| !address.is_loopback() && !address.is_unspecified());
    match source {
        Some(address) => log!(Info, "setting member local address", "LocalAddr" => address.to_string()),
        None => log!(Warn, "unable to set a member local address due to lack of suitable local addresses",
            "advertise-peer-urls" => urls.iter().map(ToString::to_string).collect::<Vec<_>>()),
    }
    source
}

fn tls_source(tls: config::Tls, distrust: Distrust) -> peer::TlsSource {
    let files = [&tls.trusted_ca, &tls.cert, &tls.key, &tls.client_cert, &tls.client_key];
    let files = files.into_iter().flatten().cloned().collect();
    let load = move || client_config(&tls, &distrust);
    match Watched::new(files, load.clone()) {
        Ok(watched) => Arc::new(move || Ok(watched.current())),
        // As in etcd, files that no listener needs do not prevent the start. Each connection reports them.
        Err(_) => Arc::new(move || load().map(Arc::new)),
    }
}

fn client_config(tls: &config::Tls, distrust: &Distrust) -> Result<ClientConfig, String> {
    let own = tls.client_cert.clone().zip(tls.client_key.clone());
    let tls = ClientTls {
        ca: tls.trusted_ca.clone(),
        identity: own.or(tls.cert.clone().zip(tls.key.clone())),
        // The other members' certificates are self-signed too.
        skip_verify: tls.auto,
        names: CertNames::new(tls.allowed_cns.clone(), &tls.allowed_hostnames)
            .map_err(|error| error.to_string())?,
    };
    tls.load(distrust)
}

/// Fetches the member list from the cluster that this member is joining, unless it has already joined. A member that
/// creates a new cluster asks the others as well, because it may have lost its data directory.
pub(crate) fn ask_cluster(config: &mut node::Config, plan: &PeerPlan) -> Result<()> {
    // The start itself reports unreadable files.
    if node::is_new(config, &RealDisk).is_ok_and(|new| new) {
        spelling::make_alike(config, &[]);
    }
    let mut urls = config.urls_of_others();
    urls.sort_unstable();
    if urls.is_empty() && !config.join_existing || !node::is_new(config, &RealDisk)? {
        return Ok(());
    }
    if !config.join_existing {
        config.running_cluster = look_around(config, &plan.way)?;
        return Ok(());
    }
    let timeout = config.tick * config.election_ticks + DIAL_SLACK;
    let own = &config.advertise_peer_urls;
    let peer::Listing { cluster, learners, .. } =
        peer::running_cluster(&urls, own, plan.way.clone(), timeout)
            .context("cannot fetch cluster info from peer urls")?;
    let theirs: Vec<_> = cluster.members.iter().map(|member| member.urls.clone()).collect();
    spelling::make_alike(config, &theirs);
    let own = &config.advertise_peer_urls;
    peer::check_joinable(&cluster, own, config.release, plan.way.clone(), config.request_timeout())?;
    // With more learners than its own limit allows, this member would refuse log entries that the others have accepted,
    // possibly the entry that adds it.
    if learners.len() > config.learners_max {
        return Err(Rejection::TooManyLearners.into());
    }
    config.running_cluster = Some(cluster);
    Ok(())
}

/// Starts a member with its connections to the others. Returns the server for their requests, and the client
/// for asking them. Data that is missing from the member's directory is fetched from its peers.
pub(crate) fn start(
    mut config: node::Config,
    plan: PeerPlan,
    disk: Arc<dyn Disk>,
    sockets: &Sockets,
) -> Result<(node::RunningMember, peer::Server, peer::Questions)> {
    let secret = peer::Secret::generate()?;
    // Dropped after the start, so that the port closes when its server stops. The configuration lives longer.
    let sockets = Arc::new(sockets.try_clone()?);
    let ways = Arc::new(OnceLock::new());
    let slot = Arc::clone(&ways);
    let urls = config.advertise_peer_urls.clone();
    let snap_dir = config.snap_dir();
    let dial_timeout = config.tick * config.election_ticks + DIAL_SLACK;
    let receiving = Arc::clone(&disk);
    config.donors = Some(Arc::new(peer::RepairSource {
        way: plan.way.clone(),
        dial_timeout,
        timeout: REPAIR_TIMEOUT,
        release: config.release,
        disk: Arc::clone(&disk),
        secret: secret.clone(),
        answer_donors: peer_port::answer_donors(Arc::downgrade(&sockets), secret.clone()),
    }));
    let zone = config.zone.clone();
    let settings = Arc::new(config.clone());
    let connect = move |handle: NodeHandle| -> io::Result<Box<dyn Peers>> {
        let summary = handle.summary();
        let removed = handle.clone();
        let checking = Arc::clone(&receiving);
        let donation = Donation { config: settings, disk: Arc::clone(&receiving), handle: handle.clone() };
        let transport = peer::Transport::start(peer::Config {
            id: summary.member_id,
            cluster: summary.cluster_id,
            release: summary.release,
            urls,
            zone,
            dial_timeout,
            read_timeout: plan.read_timeout,
            way: plan.way,
            secret,
            disk: receiving,
            snap_dir,
            check: Arc::new(move |path, index| node::check_received(Arc::clone(&checking), path, index)),
            donor: Some(Arc::new(donation)),
            deliver: Arc::new(move |input| handle.peer_input(input)),
            on_removed: Arc::new(move || removed.removed()),
        })?;
        // The slot is empty, because a member is started only once.
        let _ = slot.set((transport.server(), transport.questions()));
        Ok(Box::new(transport))
    };
    let member = node::start_among(config, disk, connect)?;
    let (server, questions) =
        ways.get().cloned().context("the member runs without connections to the others")?;
    Ok((member, server, questions))
}

/// The HTTP routes of raft, for the peer listeners.
pub(crate) fn routes(server: &peer::Server) -> Routes {
    peer::Server::ROUTES.into_iter().fold(Routes::default(), |routes, route| {
        let server = server.clone();
        routes.mount(route, move |peer, request| {
            let server = server.clone();
            async move {
                let is_stream = route == Route::RaftStream && request.version() == http::Version::HTTP_11;
                let request = request.map(|body| Box::pin(body) as peer::Posted);
                let response = server.answer(&peer.remote, request).await;
                if is_stream && response.status() == http::StatusCode::OK {
                    return Answer::direct(response.map(|body| Box::pin(body) as DirectBody));
                }
                response.map(|body| Box::pin(body) as Streamed).into()
            }
        })
    })
}

/// Forwards requests that only the leader can answer.
pub(crate) struct ToLeader(pub(crate) peer::Questions);

impl rpc::AskLeader for ToLeader {
    fn renew(&self, leader: MemberId, id: i64) -> rpc::Asked<i64> {
        let questions = self.0.clone();
        Box::pin(async move { questions.renew(leader, id).await.map(Ok) })
    }

    fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::LeaseTimeToLiveRequest,
    ) -> rpc::Asked<pb::LeaseTimeToLiveResponse> {
        let questions = self.0.clone();
        Box::pin(async move { questions.time_to_live(leader, &request).await.map(Ok) })
    }

    fn promote(&self, leader: MemberId, id: u64, token: Option<String>) -> rpc::Asked<Vec<pb::Member>> {
        let questions = self.0.clone();
        Box::pin(async move {
            let answer = questions.promote(leader, id, token.as_deref()).await?;
            Some(answer.map_err(|refusal| match refusal {
                peer::PromoteRefusal::NotFound => Reason::MemberNotFound,
                peer::PromoteRefusal::NotLearner => Reason::MemberNotLearner,
                peer::PromoteRefusal::NotReady => Reason::LearnerNotReady,
            }))
        })
    }
}

/// How long a new member waits for the answers of the others. A busy member with data must not count as absent.
pub(crate) const LOOK_AROUND: Duration = Duration::from_secs(3);

/// The most relevant answer from the other members. An answer that forbids a new cluster takes priority.
///
/// # Errors
/// Fails if no request can be made at all.
pub(crate) fn look_around(config: &node::Config, way: &peer::DialOptions) -> Result<Option<RunningCluster>> {
    let clusters = peer::survey_origins(&config.urls_of_others(), way.clone(), LOOK_AROUND)?;
    Ok(clusters.into_iter().min_by_key(|running| match node::check_founding(config, running) {
        Err(error) if error.needs_replacement() => 0,
        Err(BootError::OtherCluster { .. }) => 1,
        Ok(()) if !running.started.is_empty() => 2,
        Ok(()) if matches!(running.origin, Some(Origin::Restored(_))) => 3,
        Ok(()) => 4,
        // A member that is still catching up reports an incomplete member list.
        Err(_) => 5,
    }))
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead, BufReader, Write},
        net::TcpListener,
        thread,
    };

    use super::*;

    /// Starts a fake member whose cluster has a learner at `new`. Returns the fake member's URL.
    fn member(new: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let members = format!(
            r#"[{{"id":1,"peerURLs":["{url}"],"clientURLs":["{url}"]}},{{"id":2,"peerURLs":["{new}"],"isLearner":true}}]"#
        );
        thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let body = match head[0].split(' ').nth(1) {
                    Some("/members") => members.as_str(),
                    Some("/version") => r#"{"etcdcluster":"3.7.0"}"#,
                    _ => "false",
                };
                let length = body.len();
                write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nx-etcd-cluster-id: c1\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
                )
                .unwrap();
            }
        });
        url
    }

    #[test]
    fn joining_needs_a_sufficient_learner_limit() {
        let dir = tempfile::tempdir().unwrap();
        let own = "http://127.0.0.1:1";
        let mut config = node::Config {
            initial_cluster: format!("old={},new={own}", member(own)),
            advertise_peer_urls: vec![own.into()],
            join_existing: true,
            learners_max: 0,
            ..node::Config::new("new", dir.path())
        };
        let plan = PeerPlan {
            way: peer::DialOptions::default(),
            read_timeout: peer::READ_TIMEOUT,
            certificate: None,
        };
        let refused = ask_cluster(&mut config, &plan).unwrap_err();
        assert_eq!(refused.to_string(), "membership: too many learner members in cluster");
        config.learners_max = 1;
        ask_cluster(&mut config, &plan).unwrap();
        assert!(config.running_cluster.is_some());
    }
}
