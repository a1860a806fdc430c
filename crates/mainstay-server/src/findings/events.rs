//! Reads the member's own events for its findings.

use std::time::Duration;

use incidents::{Event, EventKind};

/// A transfer reports every second. Its database is then installed, which reports nothing.
const TRANSFER_SILENCE_MAX: Duration = Duration::from_secs(10);

/// A full disk is recorded twice a second.
const FULL_SILENCE_MAX: Duration = Duration::from_secs(2);

/// What the events say about this moment.
pub(super) struct Recent {
    /// How long ago each crash was.
    pub(super) crashes: Vec<Duration>,
    /// The bytes of a database that is arriving.
    pub(super) receiving: Option<u64>,
    /// When the disk last became fast again.
    pub(super) disk_recovered_ms: Option<u64>,
    pub(super) is_disk_full: bool,
}

impl Recent {
    pub(super) fn of(summary: &node::Summary) -> Recent {
        summary.events().with(|log| Recent::at(backup::clock().0, log.events()))
    }

    fn at(now_ms: u64, events: &[Event]) -> Recent {
        let age = |event: &Event| Duration::from_millis(now_ms.abs_diff(event.end_ms()));
        let mut recent =
            Recent { crashes: Vec::new(), receiving: None, disk_recovered_ms: None, is_disk_full: false };
        for event in events.iter().filter(|event| !event.is_sum) {
            match event.kind {
                EventKind::Crashed { .. } => recent.crashes.push(age(event)),
                EventKind::Receives { bytes: bytes @ 1.. } if age(event) < TRANSFER_SILENCE_MAX => {
                    recent.receiving = Some(bytes);
                }
                EventKind::DiskRecovered => recent.disk_recovered_ms = Some(event.unix_ms),
                EventKind::DiskFull => recent.is_disk_full = age(event) < FULL_SILENCE_MAX,
                _ => {}
            }
        }
        recent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_that_has_stopped_explains_no_wait() {
        let transfer = [Event::until(60_000, 22_000, types::MemberId(1), EventKind::Receives { bytes: 7 })];
        assert_eq!([61_000, 80_000].map(|now_ms| Recent::at(now_ms, &transfer).receiving), [Some(7), None]);
    }
}
