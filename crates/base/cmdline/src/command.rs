//! Commands as static data.

use crate::Flag;

/// A command, or a group of commands. Created with `Command { name: "get", ..Command::NEW }`.
#[derive(Debug)]
pub struct Command<R: 'static> {
    /// The name on the command line.
    pub name: &'static str,
    /// The text after the name in the usage line: `[options] <key> [range_end]`.
    pub usage: &'static str,
    /// The description in the list of commands.
    pub short: &'static str,
    /// The description on the help page; empty to use `short`.
    pub long: &'static str,
    /// Examples for the help page.
    pub example: &'static str,
    /// The [`Group::id`] under which the command is listed.
    pub group: &'static str,
    /// Flags of this command only.
    pub flags: &'static [Flag],
    /// Flags of this command and all its subcommands.
    pub persistent: &'static [Flag],
    /// The subcommands.
    pub commands: &'static [&'static Command<R>],
    /// The effect of the command.
    pub action: Action<R>,
    /// The arguments that it accepts.
    pub positional: Positional,
    /// The index of the first argument that may be empty, such as a value or a prefix. Only used if `plain` is set.
    pub empty_from: usize,
    /// Whether the usage line ends with `[flags]`.
    pub flags_in_usage: bool,
    /// Whether the command rejects the persistent flags of its parent commands.
    pub alone: bool,
    /// Words that users may mistake for subcommands, each with the command to suggest instead. The root also lists flags
    /// of other tools, with their dashes. Only used if `plain` is set.
    pub instead: &'static [(&'static str, &'static str)],
    /// For the root command. If set, errors are in plain English with a one-line hint, and an unknown command or an
    /// empty value is an error. Otherwise the tool behaves like cobra, which shows the help text for an unknown command and succeeds.
    pub plain: bool,
}

/// The effect of a command.
#[derive(Clone, Copy, Debug)]
pub enum Action<R> {
    /// Shows the help text, because the command only groups subcommands.
    Folder,
    /// Calls this function.
    Run(R),
    /// Shows the help text of the command that the arguments name.
    Help,
}

/// The arguments that a command accepts.
#[derive(Clone, Copy, Debug)]
pub enum Positional {
    /// Any; the command checks them.
    Any,
    /// None.
    Never,
    /// Exactly one of these words.
    OneOf(&'static [&'static str]),
    /// Exactly this number.
    Exactly(usize),
    /// At least this number.
    AtLeast(usize),
    /// A number between these two, inclusive.
    Between(usize, usize),
}

/// A heading in the list of commands.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// The id that commands refer to.
    pub id: &'static str,
    /// The visible text.
    pub title: &'static str,
}

/// A root command and its options.
#[derive(Debug)]
pub struct Program<R: 'static> {
    /// The root command.
    pub root: &'static Command<R>,
    /// Headings for the root's subcommands. If empty, the subcommands are shown in a single list.
    pub groups: &'static [Group],
    /// Whether a unique prefix of a command's name is sufficient.
    pub prefixes: bool,
    /// A line at the end of each help page.
    pub after_help: &'static str,
}

impl<R: 'static> Command<R> {
    /// An empty command.
    pub const NEW: Command<R> = Command {
        name: "",
        usage: "",
        short: "",
        long: "",
        example: "",
        group: "",
        flags: &[],
        persistent: &[],
        commands: &[],
        action: Action::Folder,
        positional: Positional::Any,
        empty_from: usize::MAX,
        flags_in_usage: true,
        alone: false,
        instead: &[],
        plain: false,
    };

    /// Whether the command can be called.
    pub(crate) fn runs(&self) -> bool {
        !matches!(self.action, Action::Folder)
    }

    /// The command `help`.
    pub const fn help(group: &'static str) -> Command<R> {
        Command {
            name: "help",
            usage: "[command]",
            short: "Shows the help of a command",
            long: "Shows the help of a command or of a nested subcommand.",
            group,
            action: Action::Help,
            ..Command::NEW
        }
    }
}
