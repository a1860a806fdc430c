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
            warnings.for_each(|notice| tell("Warning", &line(notice)));
            let ignored = settings.ignored.iter().map(|one| format!("{}\nTry:   {}", one.what, one.next));
            let errors: Vec<String> = check_settings(&settings).iter().map(text_of).chain(ignored).collect();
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
        Err(LoadError::Plain(text)) => (1, vec![text]),
        Err(LoadError::Logged { notices, .. }) => (1, notices.last().map(line).into_iter().collect()),
    };
    errors.iter().for_each(|error| tell("Error", error));
    ExitCode::from(code)
}

fn line(notice: &Notice) -> String {
    let error = notice.fields.iter().find(|(name, _)| *name == "error").and_then(|(_, value)| value.as_str());
    let fields: String = notice.fields.iter().map(|(name, value)| format!(" {name}={value}")).collect();
    error.map_or_else(|| format!("{}{fields}", notice.message), str::to_owned)
}

fn tell(level: &str, text: &str) {
    // The exit code still has the verdict.
    let _ = writeln!(io::stderr(), "{level}: {}", usertext::secret::scrub(text));
}
