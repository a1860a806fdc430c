//! Sorts the errors of stores by their cause.

use std::io;

use rustix::io::Errno;

use crate::decide::obstacle::{Cause, Obstacle, Operation};

/// An error of a store that knows its cause. It is the payload of an [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Classified {
    pub(crate) cause: Cause,
    /// The protocol's code for the error, which anyone may see; empty if there is none.
    pub(crate) code: String,
    /// The whole message. It may name servers and accounts.
    pub(crate) text: String,
}

/// The obstacle for an error that a store has classified; `None` for others, such as those of local files.
pub(super) fn of_store(operation: Operation, error: &io::Error) -> Option<Obstacle> {
    let Classified { cause, code, .. } = error.get_ref()?.downcast_ref::<Classified>()?;
    Some(Obstacle::new(operation, *cause, code))
}

/// The obstacle for an error of the operating system in the location.
pub(super) fn of_directory(operation: Operation, error: &io::Error) -> Option<Obstacle> {
    let number = error.raw_os_error()?;
    let cause = match Errno::from_raw_os_error(number) {
        Errno::ACCESS | Errno::PERM => Cause::PermissionDenied,
        Errno::NOENT | Errno::NOTDIR | Errno::STALE | Errno::NOTCONN => Cause::Missing,
        Errno::TIMEDOUT => Cause::Timeout,
        Errno::HOSTDOWN | Errno::HOSTUNREACH => Cause::Unreachable,
        // A read only writes to its local copy.
        Errno::NOSPC | Errno::DQUOT if operation == Operation::Read => return None,
        Errno::NOSPC | Errno::DQUOT => Cause::NoSpace,
        Errno::ROFS => Cause::ReadOnly,
        _ => Cause::Other,
    };
    let message = error.to_string();
    let message = message.trim_end_matches(&format!(" (os error {number})"));
    Some(Obstacle::new(operation, cause, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_public_text_has_the_message_or_the_code_and_nothing_else() {
        let denied = of_directory(Operation::List, &Errno::ACCESS.into()).unwrap();
        assert_eq!(
            (denied.cause, &*denied.text),
            (Cause::PermissionDenied, "the location cannot be listed: Permission denied")
        );
        assert_eq!(of_directory(Operation::Write, &Errno::NOSPC.into()).unwrap().cause, Cause::NoSpace);
        assert_eq!(of_directory(Operation::Read, &Errno::NOSPC.into()), None);

        let text = "arn:aws:iam::1:user/ann may not".to_owned();
        let error = io::Error::other(Classified { cause: Cause::AccessDenied, code: "Denied".into(), text });
        let found = of_store(Operation::Read, &error).unwrap();
        assert_eq!(found.text, "an object cannot be read: permission denied (Denied)");
        assert_eq!(of_store(Operation::Read, &Errno::ACCESS.into()), None, "a local file");
    }
}
