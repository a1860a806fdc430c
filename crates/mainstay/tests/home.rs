//! A user with a home directory of their own.

use std::{fs, path::PathBuf, process::Command};

pub(crate) struct Home(tempfile::TempDir);

impl Home {
    pub(crate) fn new() -> Home {
        let home = Home(tempfile::tempdir().unwrap());
        fs::create_dir(home.path("bin")).unwrap();
        for name in ["bin/mainstay", "bin/etcdctl"] {
            std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_mainstay"), home.path(name)).unwrap();
        }
        home
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// A shell that first reads the file `profile`, if there is one.
    pub(crate) fn shell(&self, line: &str) -> Command {
        let mut shell = Command::new("bash");
        shell.args(["--norc", "-c", line]).current_dir(self.0.path()).env_clear();
        shell
            .env("PATH", format!("{}:/usr/bin:/bin", self.path("bin").display()))
            .env("BASH_ENV", self.path("profile"));
        shell.env("HOME", self.0.path()).env("TMPDIR", self.0.path());
        shell
    }

    /// The exit code, and standard error followed by standard output.
    pub(crate) fn run(&self, line: &str) -> (Option<i32>, String) {
        let output = self.shell(line).output().unwrap();
        (output.status.code(), String::from_utf8([output.stderr, output.stdout].concat()).unwrap())
    }

    #[track_caller]
    pub(crate) fn says(&self, line: &str, code: i32, part: &str) -> String {
        let (ended, text) = self.run(line);
        assert!(
            ended == Some(code) && text.contains(part),
            "{line}: {ended:?}, and {part:?} is expected in\n{text}"
        );
        text
    }
}
