//! `mainstay server --check-config`: judges flags, variables and the configuration file. It writes nothing, and opens no port.

use std::{
    io::{self, Write},
    process::ExitCode,
};

use config::{Command, LoadError, Notice, Severity, Sources};
use mainstay_server::program::{check_settings, text_of};

pub(crate) const FLAG: &str = "--check-config";
pub(crate) const USAGE: &str = "\n  mainstay server --check-config [flags]\n    Check the flags, variables and files of a member, without starting it.\n";

/// The exit code is that of a start with these arguments. It is also 1 if a setting would be ignored.
pub(crate) fn run(args: &[String], variables: &[(String, String)]) -> ExitCode {
    let args: Vec<String> = args.iter().filter(|word| *word != FLAG).cloned().collect();
    let sources =
        Sources { args: &args, variables, read: &usertext::read_file, default_host: &config::default_host };
    let (code, errors) = match config::load(&sources) {
        Ok(Command::Start(settings)) => {
            let warnings = settings.notices.iter().filter(|notice| notice.severity != Severity::Info);
            let (unknown, others): (Vec<_>, Vec<_>) = warnings.partition(|notice| notice.is_ignored_setting);
            others.iter().for_each(|notice| tell("Warning", &notice.line()));
            let mut errors: Vec<String> = check_settings(&settings).iter().map(text_of).collect();
            errors.extend(unknown.into_iter().map(Notice::line));
            errors.extend(settings.ignored.iter().map(|one| format!("{}\nTry:   {}", one.what, one.next)));
            if errors.is_empty() {
                let (name, dir) = (&settings.member.name, settings.member.data_dir.display());
                let printed =
                    writeln!(io::stdout(), "the configuration is valid: member {name:?}, data in {dir}");
                return printed.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
            }
            (1, errors)
        }
        Ok(Command::Help | Command::Version) => {
            (2, vec![format!("{FLAG} cannot be used with --help or --version")])
        }
        Err(LoadError::Usage(text)) => (2, vec![text]),
        Err(error) => (1, vec![error.reason()]),
    };
    errors.iter().for_each(|error| tell("Error", error));
    ExitCode::from(code)
}

fn tell(level: &str, text: &str) {
    // The exit code still has the verdict.
    let _ = writeln!(io::stderr(), "{level}: {}", usertext::secret::scrub(text));
}
