//! The benchmarks that only print their figures. The words after a name are flags of the program that measures.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};

use super::{ETCD, Tools, apiservers, build_etcd, build_generator, done, go_run};
use crate::dist;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    /// The command of `tests/bench` with the benchmark's name.
    Member,
    Comparison,
    ApiServers,
    Caches,
}

const BENCHMARKS: [(&str, Program); 6] = [
    ("compare", Program::Comparison),
    ("scale", Program::Member),
    ("large", Program::Member),
    ("slow", Program::Member),
    ("apiserver-load", Program::ApiServers),
    ("caches", Program::Caches),
];

pub(super) fn names() -> String {
    BENCHMARKS.map(|(name, _)| name).join(", ")
}

pub(super) struct Benchmark<'a> {
    name: &'static str,
    program: Program,
    binary: Option<PathBuf>,
    generator: Option<PathBuf>,
    flags: Vec<&'a str>,
}

impl<'a> Benchmark<'a> {
    /// Returns `None` if the first word names none of these benchmarks.
    pub(super) fn parse(words: &'a [String]) -> Result<Option<Benchmark<'a>>> {
        let mut words = words.iter().map(String::as_str);
        let first = words.next();
        let Some((name, program)) = BENCHMARKS.into_iter().find(|(name, _)| Some(*name) == first) else {
            return Ok(None);
        };
        let mut benchmark = Benchmark { name, program, binary: None, generator: None, flags: Vec::new() };
        while let Some(word) = words.next() {
            let mut file = || {
                let path = words.next().with_context(|| format!("{word} needs a value"))?;
                fs::canonicalize(path).with_context(|| format!("cannot open {path}"))
            };
            match word {
                "--binary" => benchmark.binary = Some(file()?),
                "--generator" => benchmark.generator = Some(file()?),
                _ => benchmark.flags.push(word),
            }
        }
        Ok(Some(benchmark))
    }

    /// Builds what the benchmark needs, and runs it. Fails if it misses one of its limits.
    pub(super) fn run(&self, root: &Path) -> Result<()> {
        let binary = || self.binary.clone().map_or_else(|| dist::build(root), Ok);
        let generator = || self.generator.clone().map_or_else(|| build_generator(root), Ok);
        let server = || anyhow::Ok(format!("{} server", binary()?.display()));
        let flags = &self.flags;
        match self.program {
            Program::Member => done(Command::new(generator()?).arg(self.name).arg(server()?).args(flags)),
            Program::Comparison => {
                build_etcd(root)?;
                let etcd = root.join(ETCD).display().to_string();
                let tools = Tools::with_generator(root, generator()?)?;
                done(&mut tools.compare(&server()?, &etcd, flags.iter().copied()))
            }
            Program::ApiServers => {
                build_etcd(root)?;
                done(&mut apiservers(root, &binary()?, flags.iter().copied())?)
            }
            Program::Caches => done(go_run(root, "./cmd/caches").args(flags).arg(generator()?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn other_flags_than_ours_are_passed_on() {
        let line = words("slow --secs 3 --binary / --rate 5");
        let benchmark = Benchmark::parse(&line).unwrap().unwrap();
        assert_eq!((benchmark.program, benchmark.binary), (Program::Member, Some("/".into())));
        assert_eq!(benchmark.flags, ["--secs", "3", "--rate", "5"]);
        assert!(Benchmark::parse(&words("readme slow")).unwrap().is_none());
        assert!(Benchmark::parse(&words("slow --binary")).is_err());
    }

    #[test]
    fn no_name_hides_a_part() {
        assert!(super::super::PARTS.iter().all(|(part, _)| BENCHMARKS.iter().all(|(name, _)| name != part)));
    }
}
