//! Commands that `cargo xtask fuzz` passes to the program in `FUZZ_COMMAND`: `list` prints one line per target, and
//! `seeds` writes the seeds of `FUZZ_TARGET` to the directory `FUZZ_DIR`.

use std::{env, fs, io, path::Path, process};

/// Runs the command and exits. Returns if there is no command, so that fuzzing begins.
pub fn run_command() {
    let done = match env::var("FUZZ_COMMAND").as_deref() {
        Ok("list") => list(),
        Ok("seeds") => seeds(),
        _ => return,
    };
    if let Err(error) = done {
        eprintln!("{error}");
        process::exit(1);
    }
    process::exit(0);
}

#[expect(clippy::unnecessary_wraps, reason = "all commands have the same signature")]
fn list() -> io::Result<()> {
    for target in crate::TARGETS {
        println!("{}\t{}\t{}", target.name, target.len_max, target.what);
    }
    Ok(())
}

fn seeds() -> io::Result<()> {
    let variable = |name: &str| env::var(name).map_err(io::Error::other);
    let target =
        crate::target(&variable("FUZZ_TARGET")?).ok_or_else(|| io::Error::other("no such target"))?;
    let dir = variable("FUZZ_DIR")?;
    for (number, seed) in (target.seeds)().iter().enumerate() {
        fs::write(Path::new(&dir).join(format!("seed-{number:03}")), seed)?;
    }
    Ok(())
}
