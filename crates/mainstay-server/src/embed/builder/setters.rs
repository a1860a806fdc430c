//! Typed forms of the common flags. [`Config::flag`] sets all others.

use std::{path::Path, time::Duration};

use super::Config;

fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.as_ref().to_owned()).collect::<Vec<_>>().join(",")
}

impl Config {
    /// The name of the member, which must be unique in its cluster. The default is `default`.
    pub fn name(self, name: &str) -> Config {
        self.flag("name", name)
    }

    /// Listens for clients at these URLs, and advertises them.
    pub fn client_urls(self, urls: impl IntoIterator<Item = impl AsRef<str>>) -> Config {
        let urls = list(urls);
        self.flag("listen-client-urls", &urls).flag("advertise-client-urls", urls)
    }

    /// Listens for other members at these URLs, and advertises them.
    pub fn peer_urls(self, urls: impl IntoIterator<Item = impl AsRef<str>>) -> Config {
        let urls = list(urls);
        self.flag("listen-peer-urls", &urls).flag("initial-advertise-peer-urls", urls)
    }

    /// The names and peer URLs of all members of a new cluster, including this one.
    pub fn initial_cluster<'a>(self, members: impl IntoIterator<Item = (&'a str, &'a str)>) -> Config {
        self.flag("initial-cluster", list(members.into_iter().map(|(name, url)| format!("{name}={url}"))))
    }

    /// Adds the member to the running cluster at these endpoints, unless it has joined before.
    pub fn join(self, endpoints: impl IntoIterator<Item = impl AsRef<str>>) -> Config {
        self.flag("join", list(endpoints))
    }

    /// Uses TLS on all ports, with the certificates that `mainstay cert` has written to this directory.
    pub fn certs_dir(self, dir: impl AsRef<Path>) -> Config {
        self.flag("certs-dir", dir.as_ref().display())
    }

    /// Encrypts the data directory with the key in this file.
    pub fn encryption_key_file(self, file: impl AsRef<Path>) -> Config {
        self.flag("encryption-key-file", file.as_ref().display())
    }

    /// Keeps a backup in a directory, or at the URL of a bucket. Needs the feature `backups`.
    pub fn backup_to(self, location: &str) -> Config {
        self.flag("backup-to", location)
    }

    /// The size of the database at which writes are refused.
    pub fn quota_bytes(self, bytes: u64) -> Config {
        self.flag("quota-backend-bytes", bytes)
    }

    /// Compacts the revisions that are older than this. By default, nothing is compacted.
    pub fn history_retention(self, retention: Duration) -> Config {
        let retention = format!("{}ms", retention.as_millis());
        self.flag("auto-compaction-mode", "periodic").flag("auto-compaction-retention", retention)
    }

    /// The time between two heartbeats of the leader, in whole milliseconds. The default is 100 ms.
    pub fn heartbeat_interval(self, interval: Duration) -> Config {
        self.flag("heartbeat-interval", interval.as_millis())
    }

    /// The time without a leader before an election: from five heartbeats to 50 seconds. The default is one second.
    pub fn election_timeout(self, timeout: Duration) -> Config {
        self.flag("election-timeout", timeout.as_millis())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Error;

    fn settings(config: &Config) -> String {
        format!("{:?}", config.load().unwrap().1)
    }

    #[test]
    fn setters_mean_what_the_flags_mean() {
        let typed = Config::new("d")
            .name("a")
            .client_urls(["http://127.0.0.1:1", "http://127.0.0.1:2"])
            .peer_urls(["http://127.0.0.1:3"])
            .initial_cluster([("a", "http://127.0.0.1:3"), ("b", "http://127.0.0.1:4")])
            .encryption_key_file("key")
            .quota_bytes(1 << 33)
            .history_retention(Duration::from_secs(90))
            .heartbeat_interval(Duration::from_millis(50))
            .election_timeout(Duration::from_secs(2));
        let flags = [
            ("name", "a"),
            ("listen-client-urls", "http://127.0.0.1:1,http://127.0.0.1:2"),
            ("advertise-client-urls", "http://127.0.0.1:1,http://127.0.0.1:2"),
            ("listen-peer-urls", "http://127.0.0.1:3"),
            ("initial-advertise-peer-urls", "http://127.0.0.1:3"),
            ("initial-cluster", "a=http://127.0.0.1:3,b=http://127.0.0.1:4"),
            ("encryption-key-file", "key"),
            ("quota-backend-bytes", "8589934592"),
            ("auto-compaction-mode", "periodic"),
            ("auto-compaction-retention", "90000ms"),
            ("heartbeat-interval", "50"),
            ("election-timeout", "2000"),
        ];
        let untyped =
            flags.into_iter().fold(Config::new("d"), |config, (name, value)| config.flag(name, value));
        assert_eq!(settings(&typed), settings(&untyped));
        let joining = Config::new("d").join(["a:1", "b:2"]);
        assert_eq!(joining.load().unwrap().1.cluster.join, ["a:1", "b:2"]);
        assert!(Config::new("d").join([""; 0]).load().unwrap().1.cluster.join.is_empty());
    }

    #[test]
    fn values_are_checked_like_flags() {
        let hasty = Config::new("d").election_timeout(Duration::from_millis(100));
        assert!(matches!(hasty.load(), Err(Error::Config(reason)) if reason.contains("election-timeout")));
    }

    /// `.ci/long` also runs this without the features.
    #[test]
    fn flags_need_their_features() {
        for (config, feature, is_built) in [
            (Config::new("d").backup_to("/backup"), "", true),
            (Config::new("d").backup_to("s3://bucket/a"), "`object-stores`", cfg!(feature = "object-stores")),
            (Config::new("d").flag("discovery-srv", "a.test"), "`discovery`", cfg!(feature = "discovery")),
            (Config::new("d").flag("enable-distributed-tracing", true), "`traces`", cfg!(feature = "traces")),
        ] {
            let refusal = config.load().err().map(|error| error.to_string());
            assert_eq!(
                refusal.as_ref().map(|text| text.contains(feature)),
                (!is_built).then_some(true),
                "{refusal:?}"
            );
        }
    }
}
