//! Errors of commands, with a remedy.

use advice::{Advice, Cluster, advice, mainstay};
use client::{Error, Reason};
use survey::Survey;

/// Exit code for general errors.
pub(crate) const FAILED: u8 = 1;
/// Exit code for an invalid command line.
pub(crate) const MISUSED: u8 = 2;
/// Exit code for an unhealthy cluster.
pub(crate) const UNHEALTHY: u8 = 3;
/// Exit code for an undo that has skipped keys.
pub(crate) const INCOMPLETE: u8 = 4;
/// Exit code for a closed output pipe. Shells report the same code for programs killed by SIGPIPE.
pub(crate) const CLOSED_PIPE: u8 = 141;

/// The result of a command.
pub(crate) type Done<T = ()> = Result<T, Failed>;

/// The error of a command.
#[derive(Clone, Debug)]
pub(crate) struct Failed {
    pub(crate) code: u8,
    /// The problem and its reason; empty if they were already printed.
    pub(crate) what: String,
    /// The remedy; empty if there is none.
    pub(crate) next: Advice,
    /// Whether no member has answered in time, perhaps because the cluster has lost its quorum.
    pub(crate) unanswered: bool,
    /// Why a member has refused the request.
    pub(crate) reason: Option<Reason>,
}

impl Failed {
    pub(crate) fn new(what: impl Into<String>) -> Failed {
        Failed { code: FAILED, what: what.into(), next: Advice::default(), unanswered: false, reason: None }
    }

    pub(crate) fn misused(what: impl Into<String>) -> Failed {
        Failed { code: MISUSED, ..Failed::new(what) }
    }

    /// The refusal of a command that can see a loss, and has changed nothing. Each choice is a purpose and its command.
    pub(crate) fn in_doubt<'a>(what: &str, choices: impl IntoIterator<Item = (&'a str, String)>) -> Failed {
        let lines: Vec<String> =
            choices.into_iter().map(|(purpose, command)| format!("{purpose}:\n         {command}")).collect();
        Failed::new(format!("not done: {what}")).next(lines.join("\n       "))
    }

    /// An error without text, because everything was already printed.
    pub(crate) fn quietly(code: u8) -> Failed {
        Failed { code, ..Failed::new("") }
    }

    #[must_use]
    pub(crate) fn next(self, next: impl Into<Advice>) -> Failed {
        Failed { next: next.into(), ..self }
    }

    /// Replaces the description of the problem.
    #[must_use]
    pub(crate) fn about(self, what: String) -> Failed {
        Failed { what, ..self }
    }

    /// The worst finding, for commands that have nothing to show without a member.
    pub(crate) fn of_survey(survey: &Survey) -> Failed {
        survey.found.first().map_or_else(
            || Failed::new("no member answers"),
            |worst| Failed::new(worst.title()).next(&worst.next),
        )
    }

    /// The text for standard error, with commands for `cluster`.
    pub(crate) fn render(&self, cluster: &Cluster) -> String {
        // The text may come from a server.
        usertext::escape::controls(match (self.what.as_str(), self.next.render(cluster).as_str()) {
            ("", _) => String::new(),
            (what, "") => format!("Error: {what}\n"),
            (what, next) => format!("Error: {what}\nTry:   {next}\n"),
        })
    }

    #[cfg(test)]
    pub(crate) fn text(&self) -> String {
        self.render(&Cluster::default())
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        let text = survey::describe(&error);
        let next = error.reason().and_then(remedy).unwrap_or_else(|| hint(&text));
        Failed { unanswered: error.is_unanswered(), reason: error.reason(), ..Failed::new(text).next(next) }
    }
}

impl From<survey::Error> for Failed {
    fn from(error: survey::Error) -> Failed {
        match error {
            survey::Error::Call(error) => error.into(),
            survey::Error::NoPages(error) => {
                Failed::from(*error).next("--http-endpoints, if members use --listen-client-http-urls")
            }
            survey::Error::Unreadable { .. } => Failed::new(error.to_string()),
            survey::Error::UnknownHold(key) => Failed::new(error.to_string())
                .next(advice!("`{}`, if no tool is going to stop a member", mainstay!("del {key}"))),
        }
    }
}

const TOO_LARGE: &str =
    "a smaller value; or a larger --max-request-bytes on every member, whose default is 1572864";

/// The remedy for a refusal.
fn remedy(reason: Reason) -> Option<Advice> {
    Some(match reason {
        Reason::NoUser => "log in with --user NAME:PASSWORD".into(),
        Reason::AuthenticationFailed => "check name and password in --user NAME:PASSWORD".into(),
        Reason::PermissionDenied => {
            advice!(
                "`{}` shows the roles of a user, `role get ROLE` what a role may do",
                mainstay!("etcdctl user get NAME")
            )
        }
        Reason::InvalidToken => "log in again with --user NAME:PASSWORD".into(),
        Reason::NoSpace => {
            advice!(
                "`{}` frees the space of old revisions; if the keys themselves fill the database, delete some first. To undo a mistake from the cluster's history, raise --quota-backend-bytes instead",
                mainstay!("compact")
            )
        }
        Reason::Compacted => "a newer --revision; older revisions are gone, except from a backup".into(),
        Reason::FutureRevision => {
            advice!("a lower --revision; `{}` shows the newest revision", mainstay!("status"))
        }
        Reason::TooFewStarted => {
            advice!("start the members that are down first; `{}` shows them", mainstay!("status"))
        }
        Reason::Unhealthy => advice!("again in five seconds, if `{}` shows all members", mainstay!("status")),
        Reason::TooLarge => TOO_LARGE.into(),
        _ => return None,
    })
}

/// A hint for an error that the released client reports only as text. It is printed, and decides nothing.
fn hint(text: &str) -> Advice {
    let renew = advice!(
        "`{}` where ca.key is, and copy the renewed files to their machines",
        mainstay!("cert renew")
    );
    let hints: [(&str, Advice); _] = [
        // First, because the text contains a prefix, which may contain any of the other texts.
        (
            "quota exceeded",
            advice!(
                "`{}` shows the limits, and `{}` what holds the space",
                mainstay!("quota list"),
                mainstay!("du")
            ),
        ),
        ("message larger than max", TOO_LARGE.into()),
        (
            "no leader",
            advice!("`{}`; a majority of the members must run and reach each other", mainstay!("status")),
        ),
        ("certificate has expired", renew.clone()),
        ("CertificateExpired", renew),
        ("CertificateRevoked", "another certificate: this one was revoked".into()),
        ("certificate is barred", "another certificate".into()),
        ("wants a client certificate", "--cert FILE --key FILE".into()),
        (
            "signed by unknown authority",
            "--cacert FILE, with the authority that signed the server's certificate".into(),
        ),
        ("(https://)", "https:// before the address in --endpoints, and --cacert FILE".into()),
        ("(http://)", "http:// before the address in --endpoints".into()),
        ("certificate", "--cacert, --cert and --key with the files of this cluster".into()),
        ("onnection refused", "check --endpoints, and whether a member runs there".into()),
        ("failed to lookup", "check the host names in --endpoints".into()),
        (
            "no answer in time",
            advice!("a longer --timeout; `{}` shows which member does not answer", mainstay!("health")),
        ),
    ];
    hints.into_iter().find(|(part, _)| text.contains(part)).map(|(_, next)| next).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_say_what_to_try() {
        let failed = Failed::from(Error::TimeUp(Some("127.0.0.1:1: connection refused".into())));
        assert_eq!(
            failed.text(),
            "Error: no answer in time: 127.0.0.1:1: connection refused\nTry:   check --endpoints, and whether a member \
             runs there\n"
        );
        assert!(failed.unanswered);
        assert_eq!(Failed::quietly(UNHEALTHY).text(), "");
        assert_eq!(Failed::new("x").text(), "Error: x\n");
    }
}
