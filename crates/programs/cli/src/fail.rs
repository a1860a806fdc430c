//! Errors of commands, with a remedy.

use client::{Code, Error, Reason};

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
    pub(crate) next: String,
    /// Whether no member has answered in time, perhaps because the cluster has lost its quorum.
    pub(crate) unanswered: bool,
    /// Why a member has refused the request.
    pub(crate) reason: Option<Reason>,
}

impl Failed {
    pub(crate) fn new(what: impl Into<String>) -> Failed {
        Failed { code: FAILED, what: what.into(), next: String::new(), unanswered: false, reason: None }
    }

    pub(crate) fn misused(what: impl Into<String>) -> Failed {
        Failed { code: MISUSED, ..Failed::new(what) }
    }

    /// An error without text, because everything was already printed.
    pub(crate) fn quietly(code: u8) -> Failed {
        Failed { code, ..Failed::new("") }
    }

    #[must_use]
    pub(crate) fn next(self, next: impl Into<String>) -> Failed {
        Failed { next: next.into(), ..self }
    }

    /// Replaces the description of the problem.
    #[must_use]
    pub(crate) fn about(self, what: String) -> Failed {
        Failed { what, ..self }
    }

    /// The text for standard error.
    pub(crate) fn text(&self) -> String {
        // The text may come from a server.
        usertext::escape::controls(match (self.what.as_str(), self.next.as_str()) {
            ("", _) => String::new(),
            (what, "") => format!("Error: {what}\n"),
            (what, next) => format!("Error: {what}\nTry:   {next}\n"),
        })
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        let text = match &error {
            // Either the server's timeout or the request's deadline has expired.
            Error::Refused(status) if status.code() == Code::DeadlineExceeded => {
                "no answer in time".to_owned()
            }
            Error::Refused(status) => status.message().to_owned(),
            Error::TimeUp(Some(cause)) => format!("no answer in time: {cause}"),
            Error::TimeUp(None) => "no answer in time".to_owned(),
            other => other.to_string(),
        };
        let next = error.reason().and_then(remedy).unwrap_or_else(|| hint(&text));
        Failed { unanswered: error.is_unanswered(), reason: error.reason(), ..Failed::new(text).next(next) }
    }
}

const TOO_LARGE: &str = "a smaller value; or a larger --max-request-bytes on every member";

/// The remedy for a refusal.
fn remedy(reason: Reason) -> Option<&'static str> {
    Some(match reason {
        Reason::NoUser => "log in with --user NAME:PASSWORD",
        Reason::AuthenticationFailed => "check name and password in --user NAME:PASSWORD",
        Reason::PermissionDenied => {
            "`mainstay etcdctl user get NAME` shows the roles of a user, `role get ROLE` what a role may do"
        }
        Reason::InvalidToken => "log in again with --user NAME:PASSWORD",
        Reason::NoSpace => {
            "`mainstay compact` frees the space of old revisions; if the keys themselves fill the database, delete some first. To undo a mistake from the cluster's history, raise --quota-backend-bytes instead"
        }
        Reason::Compacted => "a newer --revision; older revisions are gone, except from a backup",
        Reason::FutureRevision => "a lower --revision; `mainstay status` shows the newest revision",
        Reason::TooFewStarted => "start the members that are down first; `mainstay status` shows them",
        Reason::Unhealthy => "again in five seconds, if `mainstay status` shows all members",
        Reason::TooLarge => TOO_LARGE,
        _ => return None,
    })
}

/// A hint for an error that the released client reports only as text. It is printed, and decides nothing.
fn hint(text: &str) -> &'static str {
    const RENEW: &str = "`mainstay cert renew` where ca.key is, and copy the renewed files to their machines";
    const ADVICE: &[(&str, &str)] = &[
        // First, because the text contains a prefix, which may contain any of the other texts.
        ("quota exceeded", "`mainstay quota list` shows the limits, and `mainstay du` what holds the space"),
        ("message larger than max", TOO_LARGE),
        ("no leader", "`mainstay status`; a majority of the members must run and reach each other"),
        ("certificate has expired", RENEW),
        ("CertificateExpired", RENEW),
        ("CertificateRevoked", "another certificate: this one was revoked"),
        ("certificate is barred", "another certificate"),
        ("wants a client certificate", "--cert FILE --key FILE"),
        (
            "signed by unknown authority",
            "--cacert FILE, with the authority that signed the server's certificate",
        ),
        ("(https://)", "https:// before the address in --endpoints, and --cacert FILE"),
        ("(http://)", "http:// before the address in --endpoints"),
        ("certificate", "--cacert, --cert and --key with the files of this cluster"),
        ("onnection refused", "check --endpoints, and whether a member runs there"),
        ("failed to lookup", "check the host names in --endpoints"),
        ("no answer in time", "a longer --timeout; `mainstay health` shows which member does not answer"),
    ];
    ADVICE.iter().find(|(part, _)| text.contains(part)).map_or("", |(_, next)| next)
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
