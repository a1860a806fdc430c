//! How writes affect the objects of a resource, from `data/rules.tsv`.

use std::{borrow::Cow, collections::BTreeMap, sync::LazyLock};

use crate::tables::{self, rows};

static RULES: LazyLock<BTreeMap<(&str, &str), Rules>> =
    LazyLock::new(|| rows(tables::RULES).map(|row| ((row.get(0), row.get(1)), Rules::read(&row))).collect());

/// The syntax of a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NameForm {
    /// `a.b-c`
    #[default]
    Subdomain,
    /// `a-b`
    Label,
    /// `a-b`, starting with a letter.
    Dns1035,
    /// Anything that can be part of a path.
    Path,
}

/// When `metadata.generation` increases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Generation {
    #[default]
    Never,
    /// It is always 1.
    One,
    /// When one of these parts changes.
    With(Vec<&'static str>),
    /// When anything changes except metadata and, if `status` is set, the status.
    Content { status: bool },
}

#[derive(Clone, Debug, Default)]
pub struct Rules {
    pub generation: Generation,
    /// An update must specify the revision that it is based on.
    pub conditional: bool,
    /// An update creates the object if it does not exist.
    pub upsert: bool,
    /// A deletion returns the deleted object.
    pub returned: bool,
    /// Dependents are not garbage-collected.
    pub ungarbaged: bool,
    pub name: NameForm,
    /// Fields that a write of the object cannot change.
    pub reset: Vec<&'static str>,
    /// Fields that a write of the status cannot change.
    pub status_reset: Vec<&'static str>,
    /// A new object brings its status: kubelets create nodes with it.
    pub reported: bool,
    /// A warning for every client, such as that the version is deprecated. Usually empty.
    pub warning: Cow<'static, str>,
}

impl Rules {
    fn read(row: &tables::Row) -> Rules {
        let traits = row.list(3);
        Rules {
            generation: match row.get(2) {
                "" => Generation::Never,
                "-" => Generation::One,
                _ => Generation::With(row.list(2)),
            },
            conditional: traits.contains(&"conditional"),
            upsert: traits.contains(&"upsert"),
            returned: traits.contains(&"returned"),
            ungarbaged: traits.contains(&"ungarbaged"),
            name: match row.get(4) {
                "label" => NameForm::Label,
                "path" => NameForm::Path,
                _ => NameForm::Subdomain,
            },
            reset: row.list(5),
            status_reset: row.list(6),
            reported: traits.contains(&"reported"),
            warning: row.get(7).into(),
        }
    }

    /// The rules of a built-in resource.
    pub fn built_in(group: &str, plural: &str) -> Rules {
        let rules: &BTreeMap<(&str, &str), Rules> = &RULES;
        rules.get(&(group, plural)).cloned().unwrap_or_default()
    }

    /// The rules of a custom resource. `status` says whether it has the subresource `status`.
    pub fn custom(status: bool) -> Rules {
        Rules {
            generation: Generation::Content { status },
            conditional: true,
            reset: if status { vec!["status"] } else { Vec::new() },
            ..Rules::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_of_resources() {
        let deployments = Rules::built_in("apps", "deployments");
        assert_eq!(deployments.generation, Generation::With(vec!["spec", "annotations"]));
        assert_eq!(
            (deployments.reset, deployments.status_reset),
            (vec!["status"], vec!["spec", "metadata.labels"])
        );
        assert!(Rules::built_in("coordination.k8s.io", "leases").conditional);
        assert_eq!(Rules::built_in("", "services").name, NameForm::Label);
    }
}
