//! Reads an unfinished command line, for completion. Mistakes in it are ignored.

use crate::{Command, Flag, Flags, Program, path::known};

/// What precedes the word that is being typed.
#[derive(Debug)]
pub struct Cursor<R: 'static> {
    /// The command so far.
    pub command: &'static Command<R>,
    /// Its flags, with the values so far.
    pub flags: Flags,
    /// Its arguments so far.
    pub args: Vec<String>,
    /// The flag whose value comes next.
    pub value_of: Option<Flag>,
}

impl<R: 'static> Program<R> {
    /// Reads the finished words after the name of the program.
    pub fn cursor(&self, words: &[String]) -> Cursor<R> {
        let mut path = vec![self.root];
        let mut args = Vec::new();
        let mut given = Vec::new();
        let mut value_of: Option<Flag> = None;
        for word in words {
            let below = path[path.len() - 1].commands.iter().find(|below| below.name == word);
            if let Some(flag) = value_of.take() {
                given.push((flag.name, word.as_str()));
            } else if let Some(pair) = word.strip_prefix("--").and_then(|flag| flag.split_once('=')) {
                given.push(pair);
            } else if let Some(name) = word.strip_prefix('-') {
                let flags = known(&path);
                let entry = match name.strip_prefix('-') {
                    Some(long) => flags.find(long),
                    None => name.parse().ok().and_then(|letter| flags.find_short(letter)),
                };
                value_of = entry.map(|entry| entry.flag).filter(Flag::takes_word);
            } else if let Some(below) = below {
                path.push(below);
            } else {
                args.push(word.clone());
            }
        }
        let mut flags = known(&path);
        for (name, value) in given {
            // The command will report it.
            let _ = flags.set(name, value);
        }
        Cursor { command: path[path.len() - 1], flags, args, value_of }
    }
}
