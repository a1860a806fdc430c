//! The names and types of the flags. Each command declares its own with a description and a default.

use cmdline::typed::{Bool, Int, Nanos, Text, Uint};

pub(crate) const ALL: Bool = Bool("all");
pub(crate) const DATA_DIR: Text = Text("data-dir");
pub(crate) const FORCE: Bool = Bool("force");
pub(crate) const FORMAT: Text = Text("format");
pub(crate) const FORMAT_VALUE: Text = Text("format-value");
pub(crate) const FROM_PAGE: Uint = Uint("from-page");
pub(crate) const KEY_ONLY: Bool = Bool("key-only");
pub(crate) const MAX_LEARNERS: Uint = Uint("max-learners");
pub(crate) const OUTPUT: Text = Text("output");
pub(crate) const PARSE_FORMAT: Text = Text("parse-format");
pub(crate) const REV: Int = Int("rev");
pub(crate) const SHOW_LOSS: Bool = Bool("show-loss");
pub(crate) const TARGET_VERSION: Text = Text("target-version");
pub(crate) const TIMEOUT: Nanos = Nanos("timeout");
pub(crate) const VALUE_ONLY: Bool = Bool("value-only");
pub(crate) const WAL_DIR: Text = Text("wal-dir");
pub(crate) const WRITE_OUT: Text = Text("write-out");
