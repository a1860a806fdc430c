//! What plugins need to know about the server: its flags, and the sections of its admission configuration.

mod event_limits;
mod node_selectors;
mod security;
mod tolerations;

use std::path::{Path, PathBuf};

use kube_json::Value;
use kube_model::{object, release};
use telemetry::log;

pub(super) use self::{
    event_limits::{EventLimits, LimitType},
    node_selectors::{NodeSelectors, parse_labels},
    security::SecuritySettings,
    tolerations::{TolerationSettings, read_tolerations},
};
use super::config::{self, Section};
use crate::files::FileError;

/// The plugins that can take their objects from files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are named after the plugins")]
pub enum ManifestKind {
    MutatingPolicy,
    MutatingWebhook,
    ValidatingPolicy,
    ValidatingWebhook,
}

impl ManifestKind {
    /// The kinds of objects that the plugin's directory may have.
    pub fn kinds(self) -> &'static [&'static str] {
        match self {
            ManifestKind::MutatingPolicy => &["MutatingAdmissionPolicy", "MutatingAdmissionPolicyBinding"],
            ManifestKind::MutatingWebhook => &["MutatingWebhookConfiguration"],
            ManifestKind::ValidatingPolicy => {
                &["ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"]
            }
            ManifestKind::ValidatingWebhook => &["ValidatingWebhookConfiguration"],
        }
    }
}

/// The settings of all plugins.
#[derive(Debug)]
pub struct PluginSettings {
    /// Whether the server creates the `default` service account of each namespace.
    pub(super) has_controllers: bool,
    /// How long a pod tolerates a node that is not ready, and a node that is unreachable.
    pub(super) toleration_seconds: [i64; 2],
    pub(super) security: SecuritySettings,
    pub(super) node_selectors: NodeSelectors,
    pub(super) tolerations: TolerationSettings,
    pub(super) event_limits: EventLimits,
    pub(super) manifests: Vec<(ManifestKind, PathBuf)>,
}

impl PluginSettings {
    /// The defaults. `has_controllers` says whether the server creates the `default` service accounts, and
    /// `toleration_seconds` how long a pod tolerates a node that is not ready, and one that is unreachable.
    pub fn new(has_controllers: bool, toleration_seconds: [i64; 2]) -> PluginSettings {
        PluginSettings {
            has_controllers,
            toleration_seconds,
            security: SecuritySettings::default(),
            node_selectors: NodeSelectors::default(),
            tolerations: TolerationSettings::default(),
            event_limits: EventLimits::default(),
            manifests: Vec::new(),
        }
    }

    /// Applies an `AdmissionConfiguration`. The sections of plugins that are not enabled are skipped with a warning.
    ///
    /// # Errors
    /// Names the file, the plugin and the field that is wrong or not supported.
    pub fn configure(&mut self, path: &Path, is_enabled: impl Fn(&str) -> bool) -> Result<(), FileError> {
        let is_wanted = |plugin: &str| {
            if !is_enabled(plugin) {
                log!(Warn, "the admission configuration names a plugin that is not enabled", "plugin" => plugin);
            }
            is_enabled(plugin)
        };
        for section in config::read(path, is_wanted)? {
            self.apply(&section).map_err(|why| FileError::new(path, format!("{}: {why}", section.plugin)))?;
        }
        Ok(())
    }

    /// Whether `EventRateLimit` has limits, without which it cannot run.
    pub fn has_event_limits(&self) -> bool {
        !self.event_limits.is_empty()
    }

    fn add_manifests(&mut self, kind: ManifestKind, content: &Value) -> Result<(), String> {
        const FIELD: &str = "staticManifestsDir";
        const GATE: &str = "ManifestBasedAdmissionControlConfig";
        let mut others = content.clone();
        object::remove(&mut others, FIELD);
        config::check_empty(&others)?;
        match config::word(content, FIELD)? {
            "" => {}
            _ if !release::is_on(GATE) => return Err(format!("{FIELD} needs the feature gate {GATE}")),
            path if Path::new(path).is_relative() => return Err(format!("{FIELD} must be an absolute path")),
            path => self.manifests.push((kind, path.into())),
        }
        Ok(())
    }

    fn apply(&mut self, Section { plugin, content }: &Section) -> Result<(), String> {
        match plugin.as_str() {
            "PodSecurity" => self.security = SecuritySettings::read(content)?,
            "PodNodeSelector" => self.node_selectors = NodeSelectors::read(content)?,
            "PodTolerationRestriction" => self.tolerations = TolerationSettings::read(content)?,
            "EventRateLimit" => self.event_limits = EventLimits::read(content)?,
            "MutatingAdmissionPolicy" => self.add_manifests(ManifestKind::MutatingPolicy, content)?,
            "MutatingAdmissionWebhook" => self.add_manifests(ManifestKind::MutatingWebhook, content)?,
            "ValidatingAdmissionPolicy" => self.add_manifests(ManifestKind::ValidatingPolicy, content)?,
            "ValidatingAdmissionWebhook" => self.add_manifests(ManifestKind::ValidatingWebhook, content)?,
            crate::quota::PLUGIN => config::check_empty(content)?,
            // The other plugins have no settings in Kubernetes either.
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const HEAD: &str = "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins:\n";
    const SECURITY: &str =
        "apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration";
    const LIMITS: &str = "apiVersion: eventratelimit.admission.k8s.io/v1alpha1, kind: Configuration";
    const TOLERATIONS: &str =
        "apiVersion: podtolerationrestriction.admission.k8s.io/v1alpha1, kind: Configuration";

    /// `other.yaml` lies beside the file, and limits events.
    fn read(content: &str) -> Result<PluginSettings, String> {
        let dir = tempfile::tempdir().unwrap();
        let other = format!("{{{LIMITS}, limits: [{{type: Server, qps: 1, burst: 1}}]}}");
        fs::write(dir.path().join("other.yaml"), other).unwrap();
        fs::write(dir.path().join("file.yaml"), content).unwrap();
        let mut settings = PluginSettings::new(false, [300; 2]);
        let result = settings.configure(&dir.path().join("file.yaml"), |plugin| plugin != "Other");
        result.map(|()| settings).map_err(|error| error.to_string())
    }

    #[test]
    fn a_section_can_be_in_another_file_and_disabled_plugins_are_skipped() {
        let file = format!(
            "\u{feff}{HEAD}- {{name: EventRateLimit, path: other.yaml}}\r\n- {{name: Other, path: absent.yaml}}"
        );
        assert!(read(&file).unwrap().has_event_limits());
        assert!(!read(HEAD).unwrap().has_event_limits());
        let alone = read("podNodeSelectorPluginConfig: {clusterDefaultNodeSelector: a=b}").unwrap();
        assert_eq!(alone.node_selectors.cluster_default().len(), 1);
    }

    #[test]
    fn mistakes_and_unsupported_settings_stop_the_start() {
        let section =
            |plugin: &str, fields: &str| format!("{HEAD}- {{name: {plugin}, configuration: {{{fields}}}}}");
        let security = |fields: &str| section("PodSecurity", &format!("{SECURITY}, {fields}"));
        let limit = |fields: &str| section("EventRateLimit", &format!("{LIMITS}, limits: [{fields}]"));
        for (file, expected) in [
            ("plugins: []".to_owned(), "kind: AdmissionConfiguration"),
            (format!("{HEAD}- {{name: PodSecurity, config: {{}}}}"), "unknown field \"config\""),
            (format!("{HEAD}- {{name: PodSecurity, path: absent.yaml}}"), "absent.yaml"),
            (section("PodSecurity", "defaults: {}"), "kind: PodSecurityConfiguration"),
            (security("defaults: {enforce: Restricted}"), "defaults.enforce must be"),
            (security("defaults: {warn-version: '1.30'}"), "defaults.warn-version must be"),
            (security("defaults: {enforcing: baseline}"), "unknown field"),
            (security("exemptions: {namespaces: kube-system}"), "must be a list"),
            (security("exemptions: {namespaces: [a, a]}"), "occurs twice"),
            (security("exemptions: {usernames: ['']}"), "exemptions.usernames"),
            (limit(""), "must not be empty"),
            (limit("{type: Node, qps: 1, burst: 1}"), "type must be"),
            (limit("{type: User, qps: 0, burst: 1}"), "qps must be"),
            (section("PodNodeSelector", "podNodeSelectorPluginConfig: {a: b}"), "invalid selector"),
            (
                section(
                    "PodTolerationRestriction",
                    &format!("{TOLERATIONS}, whitelist: [{{key: a, operator: In}}]"),
                ),
                "whitelist[0]",
            ),
            (section("ResourceQuota", "limitedResources: [{resource: pods}]"), "not supported"),
            (section("ValidatingAdmissionWebhook", "kubeConfigFile: f"), "not supported"),
        ] {
            let error = read(&file).unwrap_err();
            assert!(error.contains(expected), "{file}: {error}");
        }
        assert!(
            read(&section("ResourceQuota", "kind: ResourceQuotaConfiguration, limitedResources: []")).is_ok()
        );
    }
}
