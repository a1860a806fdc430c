//! The read-only commands of bbolt's tool, with the same flags and output. Like bbolt, they take a shared lock on the
//! file.

mod format;
mod pages;
mod trees;

use std::{io::Write, path::Path};

use crate::flag;
use bolt::Snapshot;
use cmdline::{Action, Call, Command, Flag, Outcome, Positional, Program, typed};
use golang::quote_bytes;
use snapshots::{
    Failure,
    dbfile::{self, For, LockTimeout},
};

/// The function of a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run(fn(&Call<Run>, &mut dyn Write) -> Result<(), Failure>);

const FORMATS: &[&str] = &["auto", "ascii-encoded", "hex", "bytes", "redacted"];
const FORMAT_HELP: &str = "output format: auto, ascii-encoded, hex, bytes or redacted";

const fn format_flag(name: typed::Text, help: &'static str) -> Flag {
    name.help(help).default("auto").values(FORMATS)
}

const fn command(
    name: &'static str,
    usage: &'static str,
    short: &'static str,
    positional: Positional,
    run: fn(&Call<Run>, &mut dyn Write) -> Result<(), Failure>,
) -> Command<Run> {
    Command { name, usage, short, positional, action: Action::Run(Run(run)), ..Command::NEW }
}

const FILE: &str = "<bbolt-file>";
const ONE: Positional = Positional::Exactly(1);

const BUCKETS: Command<Run> = command("buckets", FILE, "Lists the top-level buckets", ONE, trees::buckets);
const CHECK: Command<Run> = Command {
    flags: &[flag::FROM_PAGE.help("check only this page and the pages below it")],
    ..command("check", FILE, "Checks the structure of all pages", ONE, trees::check)
};
const DUMP: Command<Run> = command(
    "dump",
    "<bbolt-file> pageid [pageid...]",
    "Shows the bytes of pages in hexadecimal",
    Positional::AtLeast(2),
    pages::dump,
);
const GET: Command<Run> = Command {
    flags: &[
        format_flag(flag::FORMAT, FORMAT_HELP),
        flag::PARSE_FORMAT.help("format of KEY: ascii-encoded or hex").default("ascii-encoded"),
    ],
    ..command("get", "PATH [BUCKET..] KEY", "Shows the value of a key", Positional::AtLeast(3), trees::get)
};
const INFO: Command<Run> = command("info", FILE, "Shows the page size", ONE, trees::info);
const INSPECT: Command<Run> =
    command("inspect", FILE, "Shows all buckets with their numbers of keys", ONE, trees::inspect);
const KEYS: Command<Run> = Command {
    flags: &[format_flag(flag::FORMAT, FORMAT_HELP).short('f')],
    ..command(
        "keys",
        "<bbolt-file> <buckets>",
        "Lists the keys of a bucket",
        Positional::AtLeast(2),
        trees::keys,
    )
};
const PAGE: Command<Run> = Command {
    flags: &[
        flag::ALL.help("show every page"),
        format_flag(flag::FORMAT_VALUE, "format of values: auto, ascii-encoded, hex, bytes or redacted"),
    ],
    ..command(
        "page",
        "<bbolt-file> [pageid...]",
        "Shows the decoded contents of pages",
        Positional::AtLeast(1),
        pages::page,
    )
};
const PAGE_ITEM: Command<Run> = Command {
    flags: &[
        format_flag(flag::FORMAT, FORMAT_HELP),
        flag::KEY_ONLY.help("leave out the value"),
        flag::VALUE_ONLY.help("leave out the key"),
    ],
    ..command(
        "page-item",
        "[options] <bbolt-file> pageid itemid",
        "Shows one key and value of a leaf page",
        Positional::Exactly(3),
        pages::page_item,
    )
};
const PAGES: Command<Run> = command("pages", FILE, "Lists all pages with their types", ONE, pages::pages);
const STATS: Command<Run> = command(
    "stats",
    FILE,
    "Shows statistics about pages, trees and buckets",
    Positional::Between(1, 2),
    trees::stats,
);
const HELP: Command<Run> = Command::help("");

static PROGRAM: Program<Run> = Program {
    root: &Command {
        name: "bbolt",
        short: "Inspects bbolt files, like the bbolt tool",
        commands: &[
            &BUCKETS, &CHECK, &DUMP, &GET, &HELP, &INFO, &INSPECT, &KEYS, &PAGE, &PAGE_ITEM, &PAGES, &STATS,
        ],
        ..Command::NEW
    },
    groups: &[],
    prefixes: false,
    after_help: "",
};

/// Runs a command line: the words after `bbolt`.
pub(crate) fn run(words: &[String], out: &mut dyn Write, complaints: &mut dyn Write) -> u8 {
    match PROGRAM.parse(words) {
        Outcome::Print { stdout, stderr } => {
            let _ = out.write_all(stdout.as_bytes());
            let _ = complaints.write_all(usertext::secret::scrub(&stderr).as_bytes());
            0
        }
        Outcome::Failed(failure) => {
            let _ = complaints.write_all(usertext::secret::scrub(&failure.text()).as_bytes());
            1
        }
        Outcome::Run(call) => match (call.run.0)(&call, out).and_then(|()| out.flush().map_err(unwritten)) {
            Ok(()) => 0,
            Err(failure) => {
                let _ = out.flush();
                let text = format!("Error: {failure}\n{}\n", PROGRAM.usage_of(&call));
                let _ = complaints.write_all(usertext::secret::scrub(&text).as_bytes());
                failure.code as u8
            }
        },
    }
}

/// The error when standard output cannot be written.
fn unwritten(error: std::io::Error) -> Failure {
    Failure::new(format!("write: {}", golang::io_text(&error)))
}

fn check_source(path: &str) -> Result<&Path, Failure> {
    let shown = quote_bytes(path.as_bytes());
    match std::fs::metadata(path) {
        Ok(_) => snapshots::keys::check_clear(Path::new(path)).map(|()| Path::new(path)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            Err(Failure::new(format!("source database file {shown} doesn't exist")))
        }
        Err(error) => Err(Failure::new(format!(
            "failed to open source database file {shown}: {}",
            golang::path_error("stat", Path::new(path), &error)
        ))),
    }
}

/// Waits without a time limit while another process writes, as bbolt does.
const TIMEOUT: LockTimeout = None;

fn open(path: &str) -> Result<Snapshot, Failure> {
    Ok(dbfile::open(&snapshots::LocalFile::clear(check_source(path)?), For::Reading, TIMEOUT)?.snapshot())
}
