//! The settings of `PodNodeSelector`.

use std::collections::BTreeMap;

use kube_json::Value;
use kube_model::{
    names::{Format, problem},
    status::Cause,
};

use crate::{
    admission::config::{NODE_SELECTORS, word},
    files::check_fields,
};

const CLUSTER_DEFAULT: &str = "clusterDefaultNodeSelector";

type Labels = BTreeMap<String, String>;

/// Labels of nodes, by the name of a namespace or by [`CLUSTER_DEFAULT`].
#[derive(Debug, Default)]
pub(in crate::admission) struct NodeSelectors(BTreeMap<String, Labels>);

impl NodeSelectors {
    pub(super) fn read(content: &Value) -> Result<NodeSelectors, String> {
        check_fields(content, &[NODE_SELECTORS, "kind", "apiVersion"])?;
        let all = &content[NODE_SELECTORS];
        if !all.is_null() && !all.is_object() {
            return Err(format!("{NODE_SELECTORS} must be a map"));
        }
        let entry = |name: &kube_json::Key| {
            let labels = parse_labels(word(all, name)?).map_err(|why| format!("{name}: {why}"))?;
            Ok::<_, String>((name.to_string(), labels))
        };
        all.as_object()
            .into_iter()
            .flat_map(|all| all.keys())
            .map(entry)
            .collect::<Result<_, _>>()
            .map(NodeSelectors)
    }

    /// The selector of namespaces that have none of their own.
    pub(in crate::admission) fn cluster_default(&self) -> Labels {
        self.0.get(CLUSTER_DEFAULT).cloned().unwrap_or_default()
    }

    /// The only labels that the pods of a namespace may select. `None` if there is no such limit.
    pub(in crate::admission) fn allowed(&self, namespace: &str) -> Option<&Labels> {
        self.0.get(namespace).filter(|labels| !labels.is_empty())
    }
}

/// Parses `a=b,c=d`.
pub(in crate::admission) fn parse_labels(text: &str) -> Result<Labels, String> {
    let checked = |field: String, text: &str, format| match problem(format, text) {
        Some(why) => Err(Cause::joined(&[Cause::invalid(field, &text.into(), &why)])),
        None => Ok(text.to_owned()),
    };
    let label = |pair: &str| match pair.split('=').collect::<Vec<_>>()[..] {
        [key, value] => {
            let key = checked("<nil>".to_owned(), key.trim(), Format::QualifiedName)?;
            let value = checked(format!("[{key}]"), value.trim(), Format::LabelValue)?;
            Ok((key, value))
        }
        ref parts => Err(format!("invalid selector: [{}]", parts.join(" "))),
    };
    text.split(',').filter(|_| !text.is_empty()).map(label).collect()
}
