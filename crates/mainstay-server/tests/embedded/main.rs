//! Members inside this process, as users of the library start them.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

mod reconnections;

use std::{
    io::{ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::fs::MetadataExt,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use mainstay_client::{Client, Settings};
use mainstay_server::{Config, Error, Level, Member, TestCluster};

/// Long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

async fn connect(endpoint: &str) -> Client {
    Client::connect(Settings::new([endpoint]).timeout(TIMEOUT)).await.unwrap()
}

/// Puts a value with retries, so that an election does not fail the test.
async fn put(endpoint: &str, key: &str, value: &str) {
    let client = connect(endpoint).await;
    for _ in 0..20 {
        if client.put(key, value).await.is_ok() {
            return;
        }
    }
    panic!("{endpoint} takes no write");
}

async fn value(endpoint: &str, key: &str) -> Option<String> {
    Some(connect(endpoint).await.get(key).await.unwrap()?.value.to_string())
}

fn request(endpoint: &str, path: &str) -> std::io::Result<TcpStream> {
    let mut stream = TcpStream::connect(endpoint.trim_start_matches("http://"))?;
    write!(stream, "GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")?;
    Ok(stream)
}

fn answer(mut stream: TcpStream, timeout: Duration) -> std::io::Result<String> {
    let mut text = String::new();
    stream.set_read_timeout(Some(timeout))?;
    stream.read_to_string(&mut text).map(|_| text)
}

fn metric(endpoint: &str, name: &str) -> f64 {
    let page = answer(request(endpoint, "/metrics").unwrap(), TIMEOUT).unwrap();
    page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap().parse().unwrap()
}

/// Collects the lines of a log.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Lines {
    fn of(&self, config: Config) -> Config {
        let lines = self.clone();
        config.log(Level::Info, move |line| lines.0.lock().unwrap().push(line.to_owned()))
    }

    fn has(&self, text: &str) -> bool {
        self.0.lock().unwrap().iter().any(|line| line.contains(text))
    }
}

#[tokio::test]
async fn data_survives_a_stop_and_a_drop() {
    let dir = tempfile::tempdir().unwrap();
    for start in 1..=3 {
        let member = Member::start(Config::new(dir.path())).unwrap();
        assert!(member.is_running() && member.is_leader());
        let client = Client::connect(member.client_settings().timeout(TIMEOUT)).await.unwrap();
        client.put("key", "value").await.unwrap();
        assert_eq!(client.get("key").await.unwrap().unwrap().version, start);
        let endpoint = member.endpoints().remove(0);
        if start == 1 {
            member.stop().unwrap();
        } else {
            drop(member);
        }
        assert!(
            client.timeout(Duration::from_millis(100)).get("key").await.is_err(),
            "{endpoint} still serves"
        );
    }
}

#[tokio::test]
async fn a_member_listens_only_in_a_private_directory() {
    let dir = tempfile::tempdir().unwrap();
    // A directory that was used with ports still starts.
    Member::start(Config::new(dir.path()).free_ports()).unwrap().stop().unwrap();
    let member = Member::start(Config::new(dir.path())).unwrap();
    let endpoint = member.endpoints().remove(0);
    put(&endpoint, "key", "value").await;
    let sockets = Path::new(endpoint.strip_prefix("unix://").unwrap()).parent().unwrap();
    assert_eq!(sockets.metadata().unwrap().mode() & 0o777, 0o700);
    assert_eq!(sockets.read_dir().unwrap().count(), 2, "one for clients, and one for peers");
    drop(member);
    assert!(!sockets.exists());
}

#[tokio::test]
async fn members_share_no_data_metrics_or_log() {
    let dir = tempfile::tempdir().unwrap();
    let logs = [Lines::default(), Lines::default()];
    let start = |number: usize, name| {
        Member::start(logs[number].of(Config::new(dir.path().join(name)).flag("name", name).free_ports()))
            .unwrap()
    };
    let members = [start(0, "first-one"), start(1, "second-one")];
    let [one, other] = members.each_ref().map(|member| member.endpoints().remove(0));
    put(&one, "key", "value").await;
    assert_eq!(value(&other, "key").await, None);
    assert_eq!([&one, &other].map(|at| metric(at, "etcd_mvcc_put_total")), [1.0, 0.0]);
    assert_eq!(logs.each_ref().map(|log| log.has("first-one")), [true, false]);
    assert_eq!(logs.each_ref().map(|log| log.has("second-one")), [false, true]);
    let variables = answer(request(&one, "/debug/vars").unwrap(), TIMEOUT).unwrap();
    assert!(variables.contains("--name=first-one") && !variables.contains("embedded-"), "{variables}");
}

#[tokio::test]
async fn no_thread_counts_in_the_metrics_of_the_process() {
    let before = format!("{:?}", *telemetry::metrics());
    let backups = tempfile::tempdir().unwrap();
    // A member that is behind gets a snapshot, which exercises the runtimes' thread pools.
    let mut cluster = TestCluster::start_with(3, |_, config| {
        let config = config.flag("snapshot-count", 5).flag("snapshot-catchup-entries", 1);
        config.flag("backup-to", backups.path().display()).flag("auto-maintenance", true)
    })
    .unwrap();
    let endpoints = cluster.endpoints();
    cluster.kill(2).unwrap();
    for number in 0..50 {
        put(&endpoints[0], "key", &number.to_string()).await;
    }
    cluster.restart(2).unwrap();
    assert_eq!(value(&endpoints[2], "key").await.as_deref(), Some("49"));
    drop(cluster);
    assert_eq!(format!("{:?}", *telemetry::metrics()), before);
    // Other tests have run members in this process, too.
    assert_eq!(telemetry::metrics().server_proposals_applied_total.value(), 0);
}

#[tokio::test]
async fn a_killed_leader_hands_nothing_over_and_loses_nothing() {
    let logs: [Lines; 3] = Default::default();
    let mut cluster = TestCluster::start_with(3, |number, config| logs[number].of(config)).unwrap();
    let endpoints = cluster.endpoints();
    let first = cluster.leader().unwrap();
    put(&endpoints[first], "before", "1").await;
    cluster.kill(first).unwrap();
    assert_eq!(request(&endpoints[first], "/version").unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert!(!logs[first].has("leadership transfer"));
    let second = cluster.leader().unwrap();
    assert_ne!(second, first);
    put(&endpoints[second], "after", "2").await;
    cluster.restart(first).unwrap();
    assert_eq!(value(&endpoints[first], "before").await.as_deref(), Some("1"));
    assert_eq!(value(&endpoints[first], "after").await.as_deref(), Some("2"));

    // Without a majority, members wait for each other.
    (0..3).for_each(|number| cluster.kill(number).unwrap());
    cluster.restart(0).unwrap();
    assert!(matches!(cluster.leader(), Err(Error::Failed(why)) if why.contains("no majority")));
    cluster.restart(1).unwrap();
    assert_eq!(value(&endpoints[0], "after").await.as_deref(), Some("2"));
}

#[test]
fn a_stopped_leader_hands_over() {
    let logs: [Lines; 3] = Default::default();
    let mut cluster = TestCluster::start_with(3, |number, config| logs[number].of(config)).unwrap();
    let first = cluster.leader().unwrap();
    cluster.stop(first).unwrap();
    assert!(logs[first].has("leadership transfer"));
    assert_ne!(cluster.leader().unwrap(), first);
}

#[tokio::test]
async fn a_paused_leader_accepts_connections_and_answers_only_when_it_resumes() {
    let mut cluster = TestCluster::start(3).unwrap();
    let endpoints = cluster.endpoints();
    let first = cluster.leader().unwrap();
    cluster.pause(first);
    let waiting = request(&endpoints[first], "/version").unwrap();
    let second = cluster.leader().unwrap();
    assert_ne!(second, first);
    put(&endpoints[second], "key", "new").await;
    let silence = answer(waiting.try_clone().unwrap(), Duration::from_millis(1)).unwrap_err();
    assert_eq!(silence.kind(), ErrorKind::WouldBlock);
    cluster.resume(first);
    assert!(answer(waiting, TIMEOUT).unwrap().contains("etcdserver"));
    assert_eq!(value(&endpoints[first], "key").await.as_deref(), Some("new"));
    // Dropping the cluster must not wait for a paused member.
    cluster.pause(second);
}

#[tokio::test]
async fn a_member_with_tls_hands_out_a_client_with_tls() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = TestCluster::start(1).unwrap();
    // The port of a member that is down stays reserved.
    let url = cluster.endpoints()[0].replace("http:", "https:");
    cluster.kill(0).unwrap();
    let config = Config::new(dir.path())
        .flag("listen-client-urls", &url)
        .flag("advertise-client-urls", &url)
        .flag("listen-peer-urls", "http://127.0.0.1:0")
        .flag("socket-reuse-port", true)
        .flag("auto-tls", true);
    let member = Member::start(config).unwrap();
    Client::connect(member.client_settings().timeout(TIMEOUT))
        .await
        .unwrap()
        .put("key", "value")
        .await
        .unwrap();
}

#[test]
fn mistakes_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let config = || Config::new(dir.path().join("data"));
    for (config, text) in [
        (config().flag("nonsense", 1), "-nonsense"),
        (config().flag("snapshot-count", "many"), "snapshot-count"),
        (config().flag("--election-timeout", 1), "--election-timeout"),
        (config().flag("log-level", "debug"), "Config::log"),
        (config().flag("ui", true), "web page"),
        (Config::new(""), "empty"),
    ] {
        let error = Member::start(config).unwrap_err();
        assert!(matches!(&error, Error::Config(why) if why.contains(text)), "{error}");
    }
    assert!(matches!(TestCluster::start(0), Err(Error::Config(_))));
    assert!(!dir.path().join("data").exists());

    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", taken.local_addr().unwrap());
    let error = Member::start(config().flag("listen-peer-urls", &url)).unwrap_err();
    assert!(matches!(&error, Error::Failed(why) if why.contains("address already in use")), "{error}");

    // Its only peer never answers.
    let alone = config()
        .flag("listen-peer-urls", "http://127.0.0.1:0")
        .flag("listen-client-urls", "http://127.0.0.1:0")
        .flag("advertise-client-urls", "http://127.0.0.1:1")
        .flag("initial-advertise-peer-urls", "http://127.0.0.1:2")
        .flag("initial-cluster", "default=http://127.0.0.1:2,other=http://127.0.0.1:3")
        .start_timeout(Duration::from_millis(50));
    assert!(matches!(Member::start(alone), Err(Error::NotReady(_))));
}

#[tokio::test]
async fn a_write_survives_its_leader() -> Result<(), Box<dyn std::error::Error>> {
    let mut cluster = mainstay_server::TestCluster::start(3)?;
    cluster.client().await?.put("key", "value").await?;
    let leader = cluster.leader()?;
    cluster.kill(leader)?;
    let next = cluster.leader()?;
    assert!(cluster.client_of(next).await?.get("key").await?.is_some());
    Ok(())
}

#[test]
fn the_manual_shows_code_that_is_compiled() {
    let sources = [include_str!("../../examples/embedded.rs"), include_str!("main.rs")];
    let blocks = include_str!("../../../../docs/embed.md").split("```rust\n").skip(1);
    let blocks: Vec<&str> = blocks.filter_map(|rest| rest.split("```").next()).collect();
    assert_eq!(blocks.len(), sources.len());
    for (block, source) in blocks.iter().zip(sources) {
        assert!(source.contains(block), "{block}");
    }
}
