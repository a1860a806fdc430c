//! The names and types of the flags. Each command declares its own with a description and a default.

use cmdline::typed::{Bool, Int, Nanos, Text, Uint};

pub(crate) const ALL: Bool = Bool("all");
pub(crate) const BUMP_REVISION: Uint = Uint("bump-revision");
pub(crate) const DATA_DIR: Text = Text("data-dir");
pub(crate) const FORCE: Bool = Bool("force");
pub(crate) const FORMAT: Text = Text("format");
pub(crate) const FORMAT_VALUE: Text = Text("format-value");
pub(crate) const FROM_PAGE: Uint = Uint("from-page");
pub(crate) const INITIAL_ADVERTISE_PEER_URLS: Text = Text("initial-advertise-peer-urls");
pub(crate) const INITIAL_CLUSTER: Text = Text("initial-cluster");
pub(crate) const INITIAL_CLUSTER_TOKEN: Text = Text("initial-cluster-token");
pub(crate) const INITIAL_MEMORY_MAP_SIZE: Uint = Uint("initial-memory-map-size");
pub(crate) const KEY_ONLY: Bool = Bool("key-only");
pub(crate) const MARK_COMPACTED: Bool = Bool("mark-compacted");
pub(crate) const MAX_LEARNERS: Uint = Uint("max-learners");
pub(crate) const NAME: Text = Text("name");
pub(crate) const OUTPUT: Text = Text("output");
pub(crate) const PARSE_FORMAT: Text = Text("parse-format");
pub(crate) const REV: Int = Int("rev");
pub(crate) const SHOW_LOSS: Bool = Bool("show-loss");
pub(crate) const SKIP_HASH_CHECK: Bool = Bool("skip-hash-check");
pub(crate) const TARGET_VERSION: Text = Text("target-version");
pub(crate) const TIMEOUT: Nanos = Nanos("timeout");
pub(crate) const VALUE_ONLY: Bool = Bool("value-only");
pub(crate) const WAL_DIR: Text = Text("wal-dir");
pub(crate) const WRITE_OUT: Text = Text("write-out");
