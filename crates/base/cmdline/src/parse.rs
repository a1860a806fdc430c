//! Parses command lines.

use crate::{
    Action, Call, Command, Flag, Flags, Kind, Positional, Program, empty, help,
    path::{Path, known},
    problem::{Problem, quote_letter},
    suggest, typed,
    words::quote,
};

/// The result of parsing a command line.
#[derive(Debug)]
pub enum Outcome<R: 'static> {
    /// Call this function.
    Run(Call<R>),
    /// Print these texts and exit successfully.
    Print {
        /// The text for standard output.
        stdout: String,
        /// The text for standard error.
        stderr: String,
    },
    /// The command line is invalid. [`Failure::text`] must be printed to standard error, and the exit code is
    /// 1.
    Failed(Failure),
}

/// The reason why a command line is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Describes the error.
    pub error: String,
    /// Describes how to correct it.
    pub advice: Advice,
}

/// The advice that is printed after the error message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// The usage of the command.
    Usage(String),
    /// A line that says what to try.
    Hint(String),
}

impl Failure {
    /// The text for standard error.
    pub fn text(&self) -> String {
        let (Advice::Usage(advice) | Advice::Hint(advice)) = &self.advice;
        format!("Error: {}\n{advice}", self.error)
    }
}

/// The path of the selected command, and the remaining words.
type Found<R> = (Path<R>, Vec<String>);

impl<R: Copy + 'static> Program<R> {
    /// Parses the words after the name of the program.
    pub fn parse(&self, words: &[String]) -> Outcome<R> {
        let (path, rest) = match self.find(words) {
            Ok(found) => found,
            Err((path, word, error)) => {
                if self.root.plain {
                    return Outcome::Failed(no_command(&path, &word));
                }
                let advice = format!("Run '{} --help' for usage.\n", help::path_name(&path));
                return Outcome::Failed(Failure { error, advice: Advice::Hint(advice) });
            }
        };
        let command = path[path.len() - 1];
        let mut flags = known(&path);
        flags.declare(&HELP, false);
        if self.root.plain
            && !command.runs()
            && let Some(word) = without_flags(&flags, &rest).first()
        {
            return Outcome::Failed(no_command(&path, word));
        }
        let usage = |problem: Problem| {
            Outcome::Failed(if self.root.plain {
                Failure { error: self.explained(&problem), advice: Advice::Hint(help::hint(&path)) }
            } else {
                let advice = Advice::Usage(format!("{}\n", help::usage(self, &path)));
                Failure { error: problem.to_string(), advice }
            })
        };
        let args = match read_words(&mut flags, &rest) {
            Ok(args) => args,
            Err(error) => return usage(error),
        };
        if flags.get(typed::Bool("help")) || !command.runs() {
            return Outcome::Print { stdout: help::page(self, &path), stderr: String::new() };
        }
        if self.root.plain
            && let Err(text) =
                flags.check_values().and_then(|()| empty::check_args(&args, command.empty_from))
        {
            return usage(Problem::Other(text));
        }
        if let Err(error) = check_args(command, &path, &args).and_then(|()| check_required(&flags)) {
            return usage(error);
        }
        match command.action {
            Action::Run(run) => {
                let names = path[1..].iter().map(|command| command.name).collect();
                Outcome::Run(Call { run, path: names, command, flags, args })
            }
            Action::Help | Action::Folder => self.explain(&args),
        }
    }

    /// The plain text of a problem. For the flag of another tool, it names ours.
    fn explained(&self, problem: &Problem) -> String {
        let typed = match problem {
            Problem::UnknownFlag(name, _) => format!("--{name}"),
            Problem::UnknownLetter(letter, _) => format!("-{letter}"),
            _ => return problem.plain(),
        };
        let known = self.root.instead.iter().find(|(other, _)| *other == typed);
        known.map_or_else(|| problem.plain(), |(_, hint)| format!("there is no flag {typed} here; {hint}"))
    }

    /// The help page of the command in `words`.
    fn explain(&self, words: &[String]) -> Outcome<R> {
        match self.find(words) {
            Ok((path, rest)) if self.root.plain && !rest.is_empty() => {
                Outcome::Failed(no_command(&path, &rest[0]))
            }
            Ok((path, _)) => Outcome::Print { stdout: help::page(self, &path), stderr: String::new() },
            Err((path, word, _)) if self.root.plain => Outcome::Failed(no_command(&path, &word)),
            Err(_) => {
                let words: Vec<_> = words.iter().map(|word| raw_quote(word)).collect();
                let usage = help::root_usage(self);
                let stderr = format!("Unknown help topic [{}]\n{usage}", words.join(" "));
                Outcome::Print { stdout: String::new(), stderr }
            }
        }
    }

    /// The index of the command's name in `words`. Flags may precede it.
    pub fn command_at(&self, words: &[String]) -> Option<usize> {
        let mut flags = known(&vec![self.root]);
        flags.declare(&HELP, false);
        let mut at = 0;
        while at < words.len() {
            match see(&flags, &words[at]) {
                Seen::End => return None,
                Seen::WithNext => at += 2,
                Seen::Alone => at += 1,
                Seen::Word(_) => return Some(at),
            }
        }
        None
    }

    /// Finds the command that `words` select. Returns it with the remaining words.
    ///
    /// # Errors
    /// Returns the last command that was found, the word that is not a command, and the error text of cobra.
    fn find(&self, words: &[String]) -> Result<Found<R>, (Path<R>, String, String)> {
        let mut path = vec![self.root];
        let mut rest = words.to_vec();
        loop {
            let here = path[path.len() - 1];
            let flags = known(&path);
            let plain = without_flags(&flags, &rest);
            let Some(word) = plain.first() else { return Ok((path, rest)) };
            if let Some(next) = self.next(here, word) {
                remove_first(&flags, &mut rest, word);
                path.push(next);
                continue;
            }
            let root_with_commands = path.len() == 1 && !here.commands.is_empty();
            if root_with_commands && matches!(here.positional, Positional::Any) {
                let name = quote(help::path_name(&path).as_str());
                let error =
                    format!("unknown command {} for {name}{}", quote(word), suggest::for_word(here, word));
                return Err((path, word.clone(), error));
            }
            return Ok((path, rest));
        }
    }

    fn next(&self, here: &Command<R>, word: &str) -> Option<&'static Command<R>> {
        if let Some(exact) = here.commands.iter().find(|command| command.name == word) {
            return Some(exact);
        }
        let mut alike =
            here.commands.iter().filter(|command| self.prefixes && command.name.starts_with(word));
        match (alike.next(), alike.next()) {
            (Some(only), None) => Some(only),
            _ => None,
        }
    }
}

/// The flag `--help`, which every command has. It is declared only after the command has been found.
const HELP: Flag = Flag::new("help", Kind::Bool, "false", "").short('h');

/// The error for an unknown subcommand, with similar names.
fn no_command<R>(path: &Path<R>, word: &str) -> Failure {
    let here = path[path.len() - 1];
    let name = help::path_name(path);
    let names: Vec<_> = here.commands.iter().map(|command| command.name).collect();
    let known =
        here.instead.iter().find(|(other, _)| *other == word).map(|(_, instead)| (*instead).to_owned());
    let advice = known.unwrap_or_else(|| match suggest::near(word, true, names.iter().copied()).as_slice() {
        [] if path.len() == 1 => format!("`{name} help` lists all commands"),
        [] => format!("one of {}", names.join(", ")),
        near => near.iter().map(|near| format!("{name} {near}")).collect::<Vec<_>>().join(", or "),
    });
    Failure {
        error: format!("{name} has no command {}", quote(word)),
        advice: Advice::Hint(format!("Try:   {advice}\n")),
    }
}

fn check_args<R>(command: &Command<R>, path: &Path<R>, args: &[String]) -> Result<(), Problem> {
    let name = || quote(&help::path_name(path));
    let fits = match command.positional {
        Positional::Any => true,
        Positional::Never => match args.first() {
            None => true,
            Some(word) if path[0].plain => {
                return Err(Problem::Other(format!("unexpected extra argument {}", quote(word))));
            }
            Some(word) => {
                return Err(Problem::Other(format!("unknown command {} for {}", quote(word), name())));
            }
        },
        Positional::OneOf(words) => match args {
            [word] if words.contains(&word.as_str()) => true,
            [word] => {
                let hint = suggest::for_word(command, word);
                return Err(Problem::Other(format!("invalid argument {} for {}{hint}", quote(word), name())));
            }
            _ => false,
        },
        Positional::Exactly(count) => args.len() == count,
        Positional::AtLeast(min) => args.len() >= min,
        Positional::Between(min, max) => (min..=max).contains(&args.len()),
    };
    if fits { Ok(()) } else { Err(Problem::Count(command.positional, args.to_vec())) }
}

fn check_required(flags: &Flags) -> Result<(), Problem> {
    let missing: Vec<_> = flags
        .iter()
        .filter(|entry| entry.flag.required && !entry.changed)
        .map(|entry| entry.flag.name)
        .collect();
    if missing.is_empty() { Ok(()) } else { Err(Problem::Required(missing)) }
}

/// How a word is classified before the command has been identified.
enum Seen<'a> {
    /// `--`: all words after it are arguments.
    End,
    /// A flag whose value is the next word.
    WithNext,
    /// A flag that does not use the next word.
    Alone,
    /// A word that is not a flag.
    Word(&'a str),
}

fn see<'a>(flags: &Flags, word: &'a str) -> Seen<'a> {
    // An unknown flag may belong to a subcommand. Like cobra, assume that such a flag takes a value.
    let takes = |entry: Option<&crate::Entry>| entry.is_none_or(|entry| entry.flag.takes_word());
    if word == "--" {
        return Seen::End;
    }
    if let Some(name) = word.strip_prefix("--") {
        return if !name.contains('=') && takes(flags.find(name)) { Seen::WithNext } else { Seen::Alone };
    }
    match word.strip_prefix('-') {
        Some(rest) => {
            let mut letters = rest.chars();
            match (letters.next(), letters.next()) {
                (Some(letter), None) if letter != '=' && takes(flags.find_short(letter)) => Seen::WithNext,
                _ => Seen::Alone,
            }
        }
        None => Seen::Word(word),
    }
}

/// The words that are neither flags nor, as far as known, values of flags.
fn without_flags(flags: &Flags, words: &[String]) -> Vec<String> {
    let mut plain = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match see(flags, word) {
            Seen::End => break,
            Seen::WithNext => {
                if words.len() <= 1 {
                    break;
                }
                words.next();
            }
            Seen::Word(word) if !word.is_empty() => plain.push(word.to_owned()),
            Seen::Alone | Seen::Word(_) => {}
        }
    }
    plain
}

/// Removes the name of a command from the words.
fn remove_first(flags: &Flags, words: &mut Vec<String>, name: &str) {
    let mut at = 0;
    while at < words.len() {
        match see(flags, &words[at]) {
            Seen::End => return,
            Seen::WithNext => at += 2,
            Seen::Word(word) if word == name => {
                words.remove(at);
                return;
            }
            Seen::Alone | Seen::Word(_) => at += 1,
        }
    }
}

/// Sets flags from words, and returns the arguments. Flags and arguments may be mixed.
///
/// # Errors
/// Describes the invalid word, with the text of pflag.
pub fn parse_flags(flags: &mut Flags, words: &[String]) -> Result<Vec<String>, String> {
    read_words(flags, words).map_err(|problem| problem.to_string())
}

fn read_words(flags: &mut Flags, words: &[String]) -> Result<Vec<String>, Problem> {
    let mut args = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word == "--" {
            args.extend(words.cloned());
            break;
        }
        if let Some(text) = word.strip_prefix("--") {
            if text.starts_with(['-', '=']) {
                return Err(Problem::BadFlag(word.clone()));
            }
            let (name, value) = match text.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (text, None),
            };
            let Some(entry) = flags.find(name) else { return Err(unknown_flag(flags, name)) };
            let name = entry.flag.name;
            let value = match value {
                Some(value) => value,
                None if !entry.flag.takes_word() => "true",
                None => match words.next() {
                    Some(value) => {
                        flags.note_next_word(name, value);
                        value
                    }
                    None => return Err(Problem::NoValue(entry.flag, word.clone())),
                },
            };
            flags.assign(name, value)?;
        } else if word.len() > 1 && word.starts_with('-') {
            read_letters(flags, &word[1..], &mut words)?;
        } else {
            args.push(word.clone());
        }
    }
    Ok(args)
}

/// Parses the letters after a single dash: several switches, of which the last may be a flag with a value.
fn read_letters<'a>(
    flags: &mut Flags,
    mut letters: &'a str,
    words: &mut impl Iterator<Item = &'a String>,
) -> Result<(), Problem> {
    while let Some(letter) = letters.chars().next() {
        let rest = &letters[letter.len_utf8()..];
        let Some(entry) = flags.find_short(letter) else {
            return Err(Problem::UnknownLetter(letter, letters.to_owned()));
        };
        let flag = entry.flag;
        let shown = format!("{} in -{letters}", quote_letter(letter));
        let value = match rest.strip_prefix('=') {
            Some(value) if !value.is_empty() => {
                letters = "";
                value
            }
            _ if !flag.takes_word() => {
                letters = rest;
                "true"
            }
            _ if !rest.is_empty() => {
                letters = "";
                rest
            }
            _ => {
                letters = "";
                words.next().ok_or(Problem::NoValue(flag, shown))?
            }
        };
        flags.assign(flag.name, value)?;
    }
    Ok(())
}

/// Quotes a word like Go's `%#q`.
fn raw_quote(word: &str) -> String {
    let plain = |c: char| c != '`' && (c == '\t' || !c.is_control());
    if word.chars().all(plain) { format!("`{word}`") } else { quote(word) }
}

fn unknown_flag(flags: &Flags, name: &str) -> Problem {
    let names = flags.iter().filter(|entry| !entry.flag.hidden).map(|entry| entry.flag.name);
    let mut near = suggest::near(name, true, names);
    near.sort_by_key(|other| !other.starts_with(name));
    Problem::UnknownFlag(name.to_owned(), near)
}
