//! `mainstay repair`: reports what a damaged data directory has lost.

use cmdline::{Action, Call, Command, Positional, Program};
use snapshots::Failure;

use super::{Run, answer, print};
use crate::{flag, loss};

pub(super) static PROGRAM: Program<Run> = Program {
    root: &Command {
        plain: true,
        name: "mainstay repair",
        usage: "--show-loss <data-dir>",
        short: "Shows what a damaged data directory has lost",
        long: "Reads the data directory of a member that is stopped and says which rows of the database and which entries of the log cannot be read any more, and what `mainstay recover` gets back. Never writes.\n\nA member of a cluster needs none of this: when it starts, it fetches the lost data from the others. A single member refuses to start: continue with `mainstay recover plan`, or restore a backup.",
        flags: &[
            flag::SHOW_LOSS.help("say what is lost"),
            flag::WAL_DIR.help("where the log is, if not in the data directory"),
            keysource::FLAGS[0],
            keysource::FLAGS[1],
            keysource::FLAGS[2],
            keysource::FLAGS[3],
        ],
        positional: Positional::Exactly(1),
        action: Action::Run(Run(run_repair)),
        ..Command::NEW
    },
    groups: &[],
    prefixes: false,
    after_help: "",
};

/// Runs `mainstay repair`. `words` are the words after it. Returns the exit code: 1 if a part of the files is lost or
/// nothing can be read.
pub fn repair(words: &[String]) -> u8 {
    answer(&PROGRAM, words)
}

fn run_repair(call: &Call<Run>) -> Result<String, Failure> {
    if !call.flags.get(flag::SHOW_LOSS) {
        return Err(Failure::bad_args(
            "a member repairs itself from the others when it starts; this command only has --show-loss"
                .to_owned(),
        ));
    }
    let wal_dir = Some(call.flags.get(flag::WAL_DIR)).filter(|dir| !dir.is_empty());
    let loss =
        loss::read(call.args[0].as_ref(), wal_dir.map(AsRef::as_ref), super::key(&call.flags)?.as_ref())?;
    if loss.any {
        print(&loss.text);
        return Err(Failure::new(match loss.survivor {
            Some(survivor) if survivor.complete => {
                "the files are damaged, but `mainstay recover` gets every write back; see above"
            }
            _ => "something is lost, see above; a snapshot restores the data as of when it was saved",
        }));
    }
    Ok(loss.text)
}
