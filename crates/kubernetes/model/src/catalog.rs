//! The groups, versions and resources that are served, with everything that the engine needs to know about
//! them.

use std::sync::Arc;

use crate::{
    custom,
    status::Named,
    tables::{self, Row, rows},
    types::{TYPES, TypeId},
    webhook::Converter,
};

/// A resource in one version.
#[derive(Clone, Debug)]
pub struct Resource {
    pub group: String,
    pub version: String,
    /// The name in paths, such as `deployments`.
    pub plural: String,
    pub singular: String,
    pub kind: String,
    pub list_kind: String,
    pub namespaced: bool,
    pub verbs: Vec<&'static str>,
    pub short_names: Vec<String>,
    pub categories: Vec<String>,
    pub subresources: Vec<Subresource>,
    pub columns: Vec<Column>,
    /// Fields that a field selector can use, in addition to name and namespace.
    pub selectable: Vec<String>,
    pub schema: Schema,
    pub storage: Storage,
    /// The warning for clients of a deprecated version of a custom resource. Usually empty.
    pub deprecation: String,
    /// The paths of the fields that `scale` shows, if the resource has this subresource.
    pub scale: Option<ScalePaths>,
    /// The definition of a custom resource: its name, and the revision of its last write.
    pub definition: Option<(String, i64)>,
    /// The conversion webhook of a custom resource. Without one, versions differ only in `apiVersion`.
    pub converter: Option<Converter>,
}

/// The paths of the fields that `scale` shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScalePaths {
    pub wanted: String,
    pub there: String,
    /// The path of the selector field, which holds a string or, in built-in kinds, a label selector. Empty if there is
    /// no such field.
    pub selector: String,
}

#[derive(Clone, Debug)]
pub struct Subresource {
    pub name: String,
    /// The kind of the objects that the subresource accepts and returns. Group and version are empty if they match the
    /// resource.
    pub kind: String,
    pub group: String,
    pub version: String,
    pub verbs: Vec<&'static str>,
}

/// A column of `kubectl get`.
#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub kind: String,
    pub format: String,
    pub description: String,
    pub priority: i64,
    /// The content of the cell: a template for built-in kinds, a JSON path for custom resources.
    pub cell: String,
}

/// The schema of an object.
#[derive(Clone, Debug)]
pub enum Schema {
    BuiltIn(TypeId),
    Custom(Arc<custom::Schema>),
}

/// How objects are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Storage {
    /// The path below the prefix of all objects, such as `deployments`.
    pub path: String,
    pub version: String,
    pub group: String,
    pub encoding: Encoding,
    /// The encryption of the stored objects, if it is configured.
    pub cipher: Option<Arc<dyn Cipher>>,
}

/// Encrypts and decrypts the stored objects of a resource.
pub trait Cipher: std::fmt::Debug + Send + Sync {
    /// `key` is the object's key in the store.
    ///
    /// # Errors
    /// When the system's random number generator fails, or there is no key to encrypt with.
    fn seal(&self, key: &[u8], plain: Vec<u8>) -> Result<Vec<u8>, String>;

    /// # Errors
    /// When no key can decrypt the value.
    fn open(&self, key: &[u8], stored: &[u8]) -> Result<Vec<u8>, String>;

    /// Whether a value is encrypted the way a new value would be.
    fn is_current(&self, stored: &[u8]) -> bool;
}

/// A cipher keeps its identity when its keys change, so ciphers are equal only if they are the same instance.
impl PartialEq for dyn Cipher {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::addr_eq(self, other)
    }
}

impl Eq for dyn Cipher {}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Protobuf,
    Json,
    /// Objects are only responses, and are not stored.
    Nowhere,
}

#[derive(Clone, Debug)]
pub struct Group {
    pub name: String,
    /// The preferred version comes first.
    pub versions: Vec<Version>,
}

#[derive(Clone, Debug)]
pub struct Version {
    pub name: String,
    pub resources: Vec<Arc<Resource>>,
}

/// All groups, in the order that clients see.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    pub groups: Vec<Group>,
}

impl Resource {
    /// The resource in errors about an object: `deployments.apps`.
    pub fn named(&self) -> Named<'_> {
        Named { group: &self.group, kind: &self.plural }
    }

    /// The kind in errors about the content of an object: `Deployment.apps`.
    pub fn named_kind(&self) -> Named<'_> {
        Named { group: &self.group, kind: &self.kind }
    }

    pub fn api_version(&self) -> String {
        api_version(&self.group, &self.version)
    }

    pub fn subresource(&self, name: &str) -> Option<&Subresource> {
        self.subresources.iter().find(|subresource| subresource.name == name)
    }
}

/// The `apiVersion` of a group and version, such as `apps/v1`. The core group has no name: `v1`.
pub fn api_version(group: &str, version: &str) -> String {
    if group.is_empty() { version.to_owned() } else { [group, "/", version].concat() }
}

/// Splits an `apiVersion` into group and version.
pub fn split_api_version(text: &str) -> (&str, &str) {
    text.split_once('/').unwrap_or(("", text))
}

impl Catalog {
    /// The catalog of the built-in kinds.
    pub fn built_in() -> Catalog {
        let table: Vec<Row> = rows(tables::RESOURCES).collect();
        let columns: Vec<Row> = rows(tables::COLUMNS).collect();
        let groups = rows(tables::GROUPS).map(|row| {
            let version = |version: &str| Version {
                name: version.to_owned(),
                resources: resources_of(&table, &columns, row.get(0), version).map(Arc::new).collect(),
            };
            Group { name: row.get(0).to_owned(), versions: row.list(1).into_iter().map(version).collect() }
        });
        Catalog { groups: groups.collect() }
    }

    /// The built-in kinds, followed by custom resources.
    pub fn with(built_in: &Catalog, custom: Vec<Resource>) -> Catalog {
        let mut catalog = built_in.clone();
        let mut custom = custom;
        custom.sort_by(|a, b| {
            let groups = a.group.cmp(&b.group);
            groups.then_with(|| by_age(&a.version, &b.version)).then_with(|| a.plural.cmp(&b.plural))
        });
        for resource in custom {
            let group = resource.group.clone();
            let version = resource.version.clone();
            let group = entry(
                &mut catalog.groups,
                |known| known.name == group,
                || Group { name: group.clone(), versions: Vec::new() },
            );
            let new = || Version { name: version.clone(), resources: Vec::new() };
            entry(&mut group.versions, |known| known.name == version, new).resources.push(Arc::new(resource));
        }
        catalog
    }

    /// Applies `change` to every resource.
    pub fn change(&mut self, change: impl Fn(&mut Resource)) {
        let versions = self.groups.iter_mut().flat_map(|group| &mut group.versions);
        versions
            .flat_map(|version| &mut version.resources)
            .for_each(|resource| change(Arc::make_mut(resource)));
    }

    pub fn group(&self, name: &str) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == name)
    }

    pub fn version(&self, group: &str, version: &str) -> Option<&Version> {
        self.group(group)?.versions.iter().find(|served| served.name == version)
    }

    pub fn of_kind(&self, group: &str, version: &str, kind: &str) -> Option<&Arc<Resource>> {
        self.version(group, version)?.resources.iter().find(|resource| resource.kind == kind)
    }

    pub fn resource(&self, group: &str, version: &str, plural: &str) -> Option<&Arc<Resource>> {
        self.version(group, version)?.resources.iter().find(|resource| resource.plural == plural)
    }

    /// Every resource once, in the most preferred version that contains it.
    pub fn preferred(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.groups.iter().flat_map(|group| {
            group.versions.iter().enumerate().flat_map(move |(at, version)| {
                let is_new = move |resource: &&Arc<Resource>| {
                    let earlier = &group.versions[..at];
                    !earlier
                        .iter()
                        .any(|version| version.resources.iter().any(|other| other.plural == resource.plural))
                };
                version.resources.iter().filter(is_new)
            })
        })
    }
}

/// Returns the first element that matches. If there is none, appends a new one.
fn entry<T>(list: &mut Vec<T>, fits: impl Fn(&T) -> bool, new: impl FnOnce() -> T) -> &mut T {
    let at = list.iter().position(fits).unwrap_or_else(|| {
        list.push(new());
        list.len() - 1
    });
    &mut list[at]
}

/// Orders versions as Kubernetes does: `v2`, `v1`, `v1beta1`, `v1alpha1`, then others by name.
pub fn by_age(a: &str, b: &str) -> std::cmp::Ordering {
    let key = |text: &str| {
        let rest = text.strip_prefix('v')?;
        let major = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let (major, stage) = rest.split_at(major);
        let (rank, minor) = match stage {
            "" => (2, "0"),
            _ => stage
                .strip_prefix("beta")
                .map(|minor| (1, minor))
                .or_else(|| stage.strip_prefix("alpha").map(|minor| (0, minor)))?,
        };
        Some((rank, major.parse::<u32>().ok()?, minor.parse::<u32>().ok()?))
    };
    key(b).cmp(&key(a)).then_with(|| a.cmp(b))
}

fn resources_of<'a>(
    table: &'a [Row],
    columns: &'a [Row],
    group: &'a str,
    version: &'a str,
) -> impl Iterator<Item = Resource> + 'a {
    let of_version = move |row: &&Row| row.get(0) == group && row.get(1) == version;
    let mut names: Vec<&str> =
        table.iter().filter(of_version).filter_map(|row| row.get(2).split('/').next()).collect();
    names.dedup();
    names.into_iter().map(move |plural| {
        let own: Vec<&Row> = table
            .iter()
            .filter(of_version)
            .filter(|row| row.get(2).split('/').next() == Some(plural))
            .collect();
        resource(plural, &own, columns)
    })
}

/// Creates a resource from its row and the rows of its subresources.
fn resource(plural: &str, own: &[&Row], columns: &[Row]) -> Resource {
    let row = own[0];
    let group = row.get(0);
    let version = row.get(1);
    let kind = row.get(3);
    let texts = |column| row.list(column).into_iter().map(str::to_owned).collect();
    let subresources = own.iter().filter_map(|row| {
        let (_, name) = row.get(2).split_once('/')?;
        Some(Subresource {
            name: name.to_owned(),
            kind: row.get(3).to_owned(),
            group: row.get(9).to_owned(),
            version: row.get(10).to_owned(),
            verbs: row.list(6),
        })
    });
    let is_resource = |row: &&Row| (row.get(0), row.get(1), row.get(2)) == (group, version, plural);
    let columns = columns.iter().filter(is_resource).map(|row| Column {
        name: row.get(4).to_owned(),
        kind: row.get(5).to_owned(),
        format: row.get(6).to_owned(),
        description: String::new(),
        priority: row.get(7).parse().unwrap_or_default(),
        cell: row.get(8).to_owned(),
    });
    // The table of selectors uses the names of Go packages.
    let package = match group.split('.').next() {
        Some("") | None => "core",
        Some("rbac") => "rbac",
        Some(first) => first,
    };
    let selectors = rows(tables::SELECTORS).find(|row| (row.get(0), row.get(2)) == (package, kind));
    Resource {
        group: group.to_owned(),
        version: version.to_owned(),
        plural: plural.to_owned(),
        singular: row.get(4).to_owned(),
        kind: kind.to_owned(),
        list_kind: format!("{kind}List"),
        namespaced: row.get(5) == "namespaced",
        verbs: row.list(6),
        short_names: texts(7),
        categories: texts(8),
        subresources: subresources.collect(),
        columns: columns.collect(),
        selectable: selectors
            .map(|row| row.list(3).into_iter().map(str::to_owned).collect())
            .unwrap_or_default(),
        schema: Schema::BuiltIn(TYPES.of_kind(group, version, kind).unwrap_or_default()),
        storage: storage(row),
        deprecation: String::new(),
        scale: own.iter().any(|row| row.get(2).ends_with("/scale")).then(|| ScalePaths {
            wanted: "spec.replicas".to_owned(),
            there: "status.replicas".to_owned(),
            selector: "spec.selector".to_owned(),
        }),
        converter: None,
        definition: None,
    }
}

fn storage(row: &Row) -> Storage {
    let group = row.get(0);
    let version = row.get(1);
    let plural = row.get(2);
    // Both API groups of events share one storage location, as do both versions of autoscalers.
    let (stored_group, stored_version) = match (group, plural) {
        ("events.k8s.io", "events") => ("", "v1"),
        ("autoscaling", _) => (group, "v2"),
        _ => (group, version),
    };
    let listed = rows(tables::STORAGE).find(|row| (row.get(0), row.get(1)) == (stored_group, plural));
    let encoding = match group {
        _ if !row.list(6).contains(&"watch") => Encoding::Nowhere,
        "apiextensions.k8s.io" | "apiregistration.k8s.io" => Encoding::Json,
        _ => Encoding::Protobuf,
    };
    let path = match (&listed, group) {
        (Some(row), _) => row.get(2).to_owned(),
        (None, "apiextensions.k8s.io" | "apiregistration.k8s.io") => format!("{group}/{plural}"),
        (None, _) => plural.to_owned(),
    };
    Storage {
        path,
        version: stored_version.to_owned(),
        group: stored_group.to_owned(),
        encoding,
        cipher: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_resources() {
        let catalog = Catalog::built_in();
        let deployments = catalog.resource("apps", "v1", "deployments").unwrap();
        assert_eq!(deployments.named().to_string(), "deployments.apps");
        assert_eq!(deployments.storage.path, "deployments");
        assert_eq!(deployments.subresource("scale").unwrap().group, "autoscaling");
        assert_eq!(deployments.columns[1].name, "Ready");

        let pods = catalog.resource("", "v1", "pods").unwrap();
        assert!(pods.selectable.contains(&"spec.nodeName".to_owned()));
        assert_eq!(catalog.resource("", "v1", "nodes").unwrap().storage.path, "minions");
        let events = catalog.resource("events.k8s.io", "v1", "events").unwrap();
        assert_eq!(events.storage, catalog.resource("", "v1", "events").unwrap().storage);
        let crds = catalog.resource("apiextensions.k8s.io", "v1", "customresourcedefinitions").unwrap();
        assert_eq!(crds.storage.path, "apiextensions.k8s.io/customresourcedefinitions");
        assert_eq!(catalog.resource("", "v1", "bindings").unwrap().storage.encoding, Encoding::Nowhere);
    }

    #[test]
    fn versions_in_their_order() {
        let mut versions = ["foo1", "v1alpha1", "v1", "v11beta2", "v10", "v2", "v10beta3", "v12alpha1"];
        versions.sort_by(|a, b| by_age(a, b));
        assert_eq!(versions, ["v10", "v2", "v1", "v11beta2", "v10beta3", "v12alpha1", "v1alpha1", "foo1"]);
    }

    #[test]
    fn every_row_is_served() {
        let catalog = Catalog::built_in();
        let all =
            catalog.groups.iter().flat_map(|group| &group.versions).flat_map(|version| &version.resources);
        let served: usize = all.map(|resource| 1 + resource.subresources.len()).sum();
        assert_eq!(served, rows(tables::RESOURCES).count());
        assert_eq!(catalog.preferred().filter(|r| r.plural == "horizontalpodautoscalers").count(), 1);
    }
}
