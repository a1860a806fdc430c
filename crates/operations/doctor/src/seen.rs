//! The members of a cluster, each with its report or the reason why there is none.

use std::{collections::BTreeSet, fmt};

use cmdline::text::shown;

use crate::{Alarm, Depth, ETCD, Report};

/// Why there is no report of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It was added, and has never run.
    NotStarted,
    /// Nothing listens at its address.
    Stopped,
    /// It does not answer in time, or its machine cannot be reached.
    Silent,
    /// It accepts connections, but they fail, as after a refused certificate.
    Rejecting,
    /// It runs, and waits for a quorum or for its key.
    Waiting,
    /// The caller may not ask it.
    Denied,
    /// It may be well, but its address does not lead to it from here.
    Unreachable,
}

/// A missing report.
#[derive(Clone, Debug)]
pub struct Absence {
    /// For decisions.
    pub cause: Cause,
    /// For people.
    pub reason: String,
}

impl Cause {
    /// The absence with this text.
    pub fn because(self, reason: impl Into<String>) -> Absence {
        Absence { cause: self, reason: reason.into() }
    }
}

impl fmt::Display for Absence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// A member with its answer. Members leave `name` and `endpoint` empty, because everybody may read what they find.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the fields of the member list, with the address at which it was asked")]
pub struct Seen {
    pub id: u64,
    pub name: String,
    pub learner: bool,
    pub endpoint: String,
    pub status: Result<Report, Absence>,
}

impl Seen {
    /// Its name, or else its id, or else its address. Control characters are escaped.
    pub fn label(&self) -> String {
        match (self.name.as_str(), self.id) {
            ("", 0) => shown(self.endpoint.as_bytes()),
            ("", id) => format!("{id:x}"),
            (name, _) => shown(name.as_bytes()),
        }
    }

    /// The label with the word `member`, for the start of a sentence.
    pub fn title(&self) -> String {
        format!("member {}", self.label())
    }

    /// How a command names it: by its name if that is unique and safe in a shell, and otherwise by its id.
    pub fn argument(&self, all: &[Seen]) -> String {
        let is_plain = self.name.starts_with(|letter: char| letter.is_ascii_alphanumeric())
            && self.name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
        let is_unique = all.iter().all(|other| other.id == self.id || other.name != self.name);
        if is_plain && is_unique { self.name.clone() } else { format!("{:x}", self.id) }
    }

    /// Its report, if that has any figures.
    pub fn report(&self) -> Option<&Report> {
        self.status.as_ref().ok().filter(|report| report.depth > Depth::Presence)
    }

    /// Why it has no report.
    pub fn cause(&self) -> Option<Cause> {
        self.status.as_ref().err().map(|absence| absence.cause)
    }

    /// Whether it is known to have Mainstay's own flags. Advice for any other member must work for etcd.
    pub fn runs_mainstay(&self) -> bool {
        self.report().is_some_and(|report| report.depth > Depth::Status && report.release != ETCD)
    }

    /// Whether nothing is known about it, neither good nor bad.
    pub fn is_unknown(&self) -> bool {
        matches!(self.cause(), Some(Cause::Denied | Cause::Unreachable))
    }
}

/// The members that report figures, with their reports.
pub fn states(seen: &[Seen]) -> impl Iterator<Item = (&Seen, &Report)> {
    seen.iter().filter_map(|one| Some((one, one.report()?)))
}

/// The label of the member with this id, which may have been removed.
pub fn label_of(id: u64, seen: &[Seen]) -> String {
    seen.iter().find(|one| one.id == id).map_or_else(|| format!("{id:x}"), Seen::label)
}

/// The active alarms. A member that is behind may still know of one that was cleared.
pub fn alarms(seen: &[Seen]) -> BTreeSet<Alarm> {
    let newest =
        states(seen).map(|(_, report)| report).max_by_key(|report| (report.has_leader(), report.applied));
    newest.iter().flat_map(|report| &report.alarms).copied().collect()
}

/// Clusters for tests, also those of other crates.
#[doc(hidden)]
pub mod samples {
    use crate::{Cause, Depth, Id, Report, Seen};

    /// Members m1, m2 and so on, of which m1 leads. A letter for each: **u**p, **d**own, **c**ut off, **o**ld leader,
    /// **s**talled, **h**eld, **e**tcd as members see it, **w**aiting, **n**ever started, or `?`. Capitals are learners.
    pub fn members(states: &str) -> Vec<Seen> {
        let member = |(id, state): (u64, char)| {
            let up = Report { id: Id(id), leader: Id(1), term: 2, ..Report::default() };
            let status = match state.to_ascii_lowercase() {
                'u' => Ok(up),
                'c' => Ok(Report { leader: Id(0), ..up }),
                'o' => Ok(Report { leader: Id(id), term: 1, ..up }),
                's' => Ok(Report { disk_stalled: true, ..up }),
                'h' => Ok(Report { is_held: true, ..up }),
                'e' => Ok(Report { depth: Depth::Presence, ..Report::default() }),
                'd' => Err(Cause::Stopped.because("it refuses")),
                'w' => Err(Cause::Waiting.because("it waits")),
                'n' => Err(Cause::NotStarted.because("not started")),
                _ => Err(Cause::Denied.because("permission denied")),
            };
            Seen {
                id,
                name: format!("m{id}"),
                learner: state.is_uppercase(),
                endpoint: String::new(),
                status,
            }
        };
        (1..).zip(states.chars()).map(member).collect()
    }

    #[cfg(test)]
    pub(crate) fn report(member: &mut Seen) -> &mut Report {
        member.status.as_mut().unwrap()
    }
}
