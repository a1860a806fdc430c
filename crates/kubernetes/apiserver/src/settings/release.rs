//! `--kubernetes-version`, `--emulated-version` and `--feature-gates`.

use golang::parse_bool;
use kube_model::release::Release;

use super::given::Given;

/// The environment variable for `--kubernetes-version`, where another program sets the command line.
pub const VERSION_VARIABLE: &str = "MAINSTAY_KUBERNETES_VERSION";

/// Kubernetes' name for itself in flags that several components share.
const COMPONENT: &str = "kube";

/// The values of the flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    version: Option<String>,
    emulated: Vec<String>,
    gates: Vec<String>,
    /// Whether the flag or the variable names a version. The variable counts once the release is selected.
    pub(crate) is_named: bool,
}

impl Wanted {
    pub(super) fn read(given: &mut Given) -> Wanted {
        let version = given.last("kubernetes-version").filter(|version| !version.is_empty());
        Wanted {
            is_named: version.is_some(),
            version,
            emulated: given.list("emulated-version"),
            gates: given.list("feature-gates"),
        }
    }

    /// `variable` is the value of [`VERSION_VARIABLE`]. What cannot be honoured is added to `ignored`.
    pub(super) fn release(&self, variable: &str, ignored: &mut Vec<String>) -> Result<Release, String> {
        let mut release = match &self.version {
            Some(version) => Release::of(version).map_err(|why| format!("--kubernetes-version {why}"))?,
            None if variable.trim().is_empty() => Release::default(),
            None => Release::of(variable).map_err(|why| format!("{VERSION_VARIABLE} {why}"))?,
        };
        for entry in &self.emulated {
            if !own_part(entry, '=').is_some_and(|version| release.emulate(version)) {
                ignored.push(format!("emulated-version={entry}"));
            }
        }
        for entry in &self.gates {
            let gate = own_part(entry, ':').and_then(|gate| gate.split_once('='));
            let gate = gate.and_then(|(name, value)| Some((name.trim(), parse_bool(value.trim())?)));
            if !gate.is_some_and(|(name, is_on)| release.set_gate(name, is_on)) {
                ignored.push(format!("feature-gates={entry}"));
            }
        }
        Ok(release)
    }
}

/// An entry without the component that may precede it. `None` if that is another component.
fn own_part(entry: &str, separator: char) -> Option<&str> {
    match entry.trim().split_once(separator) {
        Some((component, rest)) => matches!(component, "" | COMPONENT).then_some(rest),
        None => Some(entry.trim()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_wins_over_the_variable() {
        let wanted = Wanted { version: Some("1.35.1".to_owned()), ..Wanted::default() };
        assert_eq!(wanted.release("1.34", &mut Vec::new()).unwrap().version(), "v1.35.1");
        assert_eq!(Wanted::default().release("1.34.0\n", &mut Vec::new()).unwrap().version(), "v1.34.0");
        assert!(
            Wanted::default().release("latest", &mut Vec::new()).unwrap_err().starts_with(VERSION_VARIABLE)
        );
    }

    #[test]
    fn what_is_not_honoured_is_reported() {
        let gates =
            ["kube:HostnameOverride=true", "ContainerStopSignals=true", "other:EnvFiles=true", "EnvFiles"];
        let wanted = Wanted {
            version: None,
            is_named: false,
            emulated: vec!["kube=1.34".to_owned()],
            gates: gates.map(str::to_owned).into(),
        };
        let mut ignored = Vec::new();
        assert_eq!(wanted.release("", &mut ignored).unwrap().page()["emulationMinor"], "34");
        assert_eq!(
            ignored,
            gates[1..].iter().map(|gate| format!("feature-gates={gate}")).collect::<Vec<_>>()
        );
    }
}
