//! The findings of the doctor.

use advice::{Advice, Cluster, Command};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use crate::{Action, Kind, Step, Urgency};

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Weight {
    /// Nothing needs to be done.
    Note,
    /// This will become a problem.
    Warn,
    /// A problem exists.
    Fail,
}

impl Weight {
    /// The name in lower case.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// The colour of a cluster, which every command and page shows. The worst is the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// No finding alerts.
    Green,
    /// A warning alerts.
    Amber,
    /// A failure alerts.
    Red,
}

impl Health {
    /// That of a cluster with these findings.
    pub fn of<'a>(found: impl IntoIterator<Item = &'a Finding>) -> Health {
        match found.into_iter().filter(|finding| finding.alerts()).map(|finding| finding.weight).max() {
            None => Health::Green,
            Some(Weight::Fail) => Health::Red,
            Some(_) => Health::Amber,
        }
    }

    /// The name in lower case.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// A problem and its remedy. Members exchange it as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// What it is about.
    #[serde(rename = "id")]
    pub kind: Kind,
    /// Its severity.
    pub weight: Weight,
    /// The problem.
    pub what: String,
    /// The affected members or pages; equal findings are merged. Empty if the whole cluster is affected.
    pub at: Vec<String>,
    /// Its consequence.
    pub why: String,
    /// The remedy, for people.
    #[serde(flatten, serialize_with = "encode", deserialize_with = "decode")]
    pub next: Advice,
    /// The same for programs. Empty if a person has to decide.
    #[serde(default)]
    pub cure: Vec<Step>,
}

/// The remedy in JSON: as text, and in parts if it has commands.
#[derive(Serialize, Deserialize)]
struct Remedy {
    #[serde(deserialize_with = "advice::printable")]
    next: String,
    #[serde(default, skip_serializing_if = "Advice::lacks_commands")]
    parts: Advice,
}

fn encode<S: Serializer>(advice: &Advice, to: S) -> Result<S::Ok, S::Error> {
    Remedy { next: advice.encode(), parts: advice.clone() }.serialize(to)
}

fn decode<'de, D: Deserializer<'de>>(from: D) -> Result<Advice, D::Error> {
    let Remedy { next, parts } = Remedy::deserialize(from)?;
    Ok(if parts.is_empty() { next.into() } else { parts })
}

impl Finding {
    /// Renders the advice for `cluster`. JSON for users needs that; JSON for members does not.
    #[must_use]
    pub fn advising_for(self, cluster: &Cluster) -> Finding {
        Finding { next: self.next.render(cluster).into(), ..self }
    }

    /// Leads the commands of the cure to `cluster`.
    #[must_use]
    pub fn curing(mut self, cluster: &Cluster) -> Finding {
        for step in self.cure.iter_mut().filter(|step| step.action == Action::Run && !step.args.is_empty()) {
            let launcher = Command::new(step.args[1..].join(" ")).launcher(cluster);
            step.args.splice(..1, launcher);
        }
        self
    }

    /// The problem and the affected members.
    pub fn title(&self) -> String {
        if self.at.is_empty() { self.what.clone() } else { format!("{} ({})", self.what, self.at.join(", ")) }
    }

    /// Makes it a finding about this member.
    #[must_use]
    pub fn located(mut self, member: String) -> Finding {
        for step in self.cure.iter_mut().filter(|step| step.action != Action::Run) {
            step.member.clone_from(&member);
        }
        Finding { at: vec![member], ..self }
    }

    /// Replaces the ids of members with what `label` returns for them; it gets the other words too. Commands keep the
    /// ids: unlike names, they are unique and safe in a shell.
    #[must_use]
    pub fn named(mut self, label: impl Fn(&str) -> String) -> Finding {
        for step in self.cure.iter_mut().filter(|step| step.action != Action::Run) {
            step.member = label(&step.member);
            step.args = step.args.iter().map(|arg| label(arg)).collect();
        }
        let prose = |text: &str| text.split(' ').map(&label).collect::<Vec<_>>().join(" ");
        Finding { what: prose(&self.what), at: self.at.iter().map(|id| label(id)).collect(), ..self }
    }

    /// Whether the affected members work now, but might not start or rejoin after a stop.
    pub fn blocks_restart(&self) -> bool {
        match self.kind {
            Kind::TlsFiles | Kind::RestartUnsafe | Kind::CertificateUsage | Kind::ChecksStalled => true,
            // Open connections outlive their certificates.
            Kind::MemberCertificate | Kind::AuthorityCertificate => self.weight == Weight::Fail,
            _ => self.cure.iter().any(|step| step.action == Action::FixKey),
        }
    }

    /// The finding for something that could not be asked, and without which the cluster cannot be called healthy.
    pub fn unchecked(what: String, member: String, next: &str) -> Finding {
        Finding {
            kind: Kind::Unchecked,
            weight: Weight::Warn,
            what,
            at: vec![member],
            why: "it may have problems that are not shown here".into(),
            next: next.into(),
            cure: Vec::new(),
        }
    }

    /// Whether it says only that something important is not known.
    pub fn is_doubt(&self) -> bool {
        self.kind == Kind::Unchecked && self.weight > Weight::Note
    }

    /// Whether a cluster with this finding must not be called healthy.
    pub fn alerts(&self) -> bool {
        match self.kind.urgency() {
            Urgency::Alerts | Urgency::AlertsIfLasting | Urgency::AlertsInCommands => {
                self.weight >= Weight::Warn
            }
            Urgency::AlertsIfFailure => self.weight == Weight::Fail,
            Urgency::Advises | Urgency::FoundByCommands => false,
        }
    }
}

/// Merges findings that differ only in the affected members, and puts the worst first.
pub fn ranked(found: Vec<Finding>) -> Vec<Finding> {
    let mut all: Vec<Finding> = Vec::new();
    for mut finding in found {
        let equal = |other: &&mut Finding| (&other.what, &other.next) == (&finding.what, &finding.next);
        match all.iter_mut().find(equal) {
            Some(other) => {
                finding.at.retain(|member| !other.at.contains(member));
                other.at.extend(finding.at);
                finding.cure.retain(|step| !other.cure.contains(step));
                other.cure.extend(finding.cure);
            }
            None => all.push(finding),
        }
    }
    all.sort_by_key(|finding| std::cmp::Reverse(finding.weight));
    all
}

/// The [`ranked`] findings, as objects with `id`, `weight`, `what`, `at`, `why`, `next`, `cure` and `alerts`.
pub fn document(found: Vec<Finding>) -> Value {
    let object = |finding: &Finding| {
        let mut object = json!(finding);
        object["alerts"] = finding.alerts().into();
        object
    };
    ranked(found).iter().map(object).collect()
}

#[cfg(test)]
mod tests {
    use advice::{advice, mainstay};

    use super::*;

    #[test]
    fn commands_from_members_reach_the_users_cluster() {
        let next = advice!("`mainstay a`\x1b: {}; `{}`", mainstay!("top"), mainstay!("du"));
        let sent = json!(Finding { next, ..Finding::unchecked(String::new(), String::new(), "") });
        let shown = |sent: &Value| {
            Finding::deserialize(sent).unwrap().next.render(&Cluster::default().with_flag("context", "s"))
        };
        assert_eq!(shown(&sent), r"`mainstay a`\u001b: mainstay --context=s top; `mainstay --context=s du`");
    }
}
