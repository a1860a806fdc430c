//! Reads declarations of types from Go source as gofmt writes it: one declaration or field per line.

use std::{collections::BTreeMap, fs, path::PathBuf, rc::Rc};

use anyhow::{Context, Result};

/// The packages of some modules, each read when it is first needed.
pub(super) struct Source {
    modules: Vec<(String, PathBuf)>,
    packages: BTreeMap<String, Rc<Package>>,
}

#[derive(Debug, Default)]
pub(super) struct Package {
    pub(super) types: BTreeMap<String, Declaration>,
    /// The type of each constant, and its value: a string in quotes, or the name of another constant.
    constants: BTreeMap<String, (String, String)>,
    /// The types that the package registers as kinds.
    pub(super) registered: Vec<String>,
}

/// In all type expressions here, a declared type is written `IMPORT_PATH.Name`.
#[derive(Debug, Default)]
pub(super) struct Declaration {
    /// The type that this one is defined as; `None` for a struct.
    pub(super) underlying: Option<String>,
    pub(super) fields: Vec<Field>,
    pub(super) markers: Markers,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) expression: String,
    tags: String,
    pub(super) markers: Markers,
}

/// The lines of a comment that begin with `+`, without that sign.
#[derive(Debug, Default)]
pub(super) struct Markers(Vec<String>);

impl Source {
    /// Takes the path and the directory of each module.
    pub(super) fn new(modules: Vec<(String, PathBuf)>) -> Source {
        Source { modules, packages: BTreeMap::new() }
    }

    pub(super) fn directory(&self, import_path: &str) -> Result<PathBuf> {
        let within =
            |(module, directory): &(String, PathBuf)| match import_path.strip_prefix(module.as_str())? {
                "" => Some(directory.clone()),
                rest => Some(directory.join(rest.strip_prefix('/')?)),
            };
        self.modules.iter().find_map(within).with_context(|| format!("no known module has {import_path}"))
    }

    /// The values of a package's constants of one type.
    pub(super) fn constants(&mut self, import_path: &str, of: &str) -> Result<Vec<String>> {
        let mut values = Vec::new();
        for (_, value) in self.package(import_path)?.constants.values().filter(|(own, _)| own == of) {
            let mut value = value.clone();
            while !value.starts_with('"') {
                let (path, name) =
                    value.rsplit_once('.').with_context(|| format!("{value} is not a string"))?;
                let constant = self.package(path)?.constants.get(name).cloned();
                (_, value) = constant.with_context(|| format!("{value} is not declared"))?;
            }
            values.push(value.trim_matches('"').to_owned());
        }
        Ok(values)
    }

    pub(super) fn package(&mut self, import_path: &str) -> Result<Rc<Package>> {
        if let Some(package) = self.packages.get(import_path) {
            return Ok(Rc::clone(package));
        }
        let mut package = Package::default();
        let directory = self.directory(import_path)?;
        for entry in fs::read_dir(&directory).with_context(|| format!("listing {}", directory.display()))? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_go = entry.path().extension().is_some_and(|extension| extension == "go");
            if is_go && !name.contains("generated") && !name.contains("_test") {
                package.read(import_path, &super::read(&entry.path())?);
            }
        }
        let package = Rc::new(package);
        self.packages.insert(import_path.to_owned(), Rc::clone(&package));
        Ok(package)
    }
}

impl Package {
    fn add_constant(&mut self, name: &str, of: &str, value: String) {
        self.constants.insert(name.to_owned(), (of.to_owned(), value));
    }

    /// Adds the declarations of one file.
    pub(super) fn read(&mut self, import_path: &str, text: &str) {
        let mut imports = BTreeMap::from([("", import_path)]);
        let mut markers = Markers::default();
        let mut open_struct: Option<&str> = None;
        let mut registering = false;
        let mut in_comment = false;
        for line in text.lines() {
            if in_comment || line.trim().starts_with("/*") {
                in_comment = !line.contains("*/");
                continue;
            }
            if let Some(comment) = line.trim().strip_prefix("//") {
                markers.0.extend(comment.trim().strip_prefix('+').map(str::to_owned));
                continue;
            }
            let markers = std::mem::take(&mut markers);
            let (code, tags) = line.split_once('`').unwrap_or((line, ""));
            let words: Vec<&str> =
                code.split_whitespace().take_while(|word| !word.starts_with("//")).collect();
            match (open_struct, &words[..]) {
                _ if line == "}" => (open_struct, registering) = (None, false),
                (Some(name), [.., expression]) => {
                    let field =
                        Field { expression: qualified(expression, &imports), tags: tags.to_owned(), markers };
                    self.types.entry(name.to_owned()).or_default().fields.push(field);
                }
                (None, ["type", name, .., last]) if line.starts_with("type") => {
                    let is_struct = words[2].starts_with("struct");
                    open_struct = (is_struct && *last == "{").then_some(*name);
                    let underlying = (!is_struct).then(|| qualified(last, &imports));
                    self.types
                        .insert((*name).to_owned(), Declaration { underlying, fields: Vec::new(), markers });
                }
                (None, ["func", name, ..]) => registering = name.starts_with("addKnownTypes("),
                (None, [.., last]) if registering => {
                    let name = last.strip_prefix('&').and_then(|rest| rest.split_once("{}"));
                    self.registered.extend(name.map(|(name, _)| qualified(name, &imports)));
                }
                (None, [name, "=", value] | ["const", name, "=", value]) => {
                    if let Some((of, value)) = value.strip_suffix(')').and_then(|call| call.split_once('(')) {
                        self.add_constant(name, of, qualified(value, &imports));
                    }
                }
                (None, ["const", name, of, "=", value, ..] | [name, of, "=", value, ..])
                    if value.starts_with('"') =>
                {
                    self.add_constant(
                        name,
                        of,
                        format!("\"{}\"", code.split('"').nth(1).unwrap_or_default()),
                    );
                }
                (None, [before @ .., path]) if path.starts_with("\"k8s.io/") && path.ends_with('"') => {
                    let path = path.trim_matches('"');
                    let alias = before.last().copied().filter(|word| *word != "import");
                    imports.insert(alias.unwrap_or(path.rsplit('/').next().unwrap_or(path)), path);
                }
                _ => {}
            }
        }
    }
}

/// Replaces the package's name in an expression such as `[]metav1.Condition` with its import path.
fn qualified(expression: &str, imports: &BTreeMap<&str, &str>) -> String {
    let (wrappers, name) = split_wrappers(expression);
    let (alias, bare) = name.split_once('.').unwrap_or(("", name));
    match imports.get(alias) {
        Some(path) if bare.starts_with(char::is_uppercase) => format!("{wrappers}{path}.{bare}"),
        _ => expression.to_owned(),
    }
}

/// Splits `map[string]*Name` into `map[string]*` and `Name`.
fn split_wrappers(expression: &str) -> (&str, &str) {
    expression.split_at(expression.rfind([']', '*']).map_or(0, |at| at + 1))
}

impl Field {
    /// The value of a tag such as `json:"name,omitempty"`.
    pub(super) fn tag(&self, name: &str) -> Option<&str> {
        let start = format!("{name}:\"");
        self.tags.split_whitespace().find_map(|tag| tag.strip_prefix(&start)?.split('"').next())
    }
}

impl Markers {
    /// The values of the markers `+name=value`, joined with commas.
    pub(super) fn values(&self, name: &str) -> String {
        let values = self.0.iter().filter_map(|marker| marker.strip_prefix(name)?.strip_prefix('='));
        values.collect::<Vec<_>>().join(",")
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|marker| marker == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"package v1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// +structType=atomic
type Shelf struct {
	metav1.TypeMeta `json:""`
	// Old int32 `json:"old"`
	/*
		Older int32 `json:"older"`
	*/

	// +listMapKey=title
	// +listMapKey=year
	Books []*Book `json:"books,omitempty" protobuf:"bytes,2,rep,name=books" patchMergeKey:"title"`
	Owners map[Color]types.UID `json:"owners"` // by color
}

type Book struct{}

// +enum
type Color string

const (
	Red Color = "light red"
	Blue = Color("blue")
	Navy = Color(Blue)
)

func addKnownTypes(scheme *runtime.Scheme) error {
	scheme.AddKnownTypes(version,
		&Shelf{},
	)
	scheme.AddKnownTypes(version, &metav1.Status{})
}
"#;

    #[test]
    fn reads_types_fields_constants_and_kinds() {
        let mut package = Package::default();
        package.read("shop/v1", FILE);
        let shelf = &package.types["Shelf"];
        let expressions: Vec<&str> = shelf.fields.iter().map(|field| field.expression.as_str()).collect();
        assert_eq!(
            expressions,
            [
                "k8s.io/apimachinery/pkg/apis/meta/v1.TypeMeta",
                "[]*shop/v1.Book",
                "map[Color]k8s.io/apimachinery/pkg/types.UID"
            ]
        );
        let books = &shelf.fields[1];
        assert_eq!((books.tag("patchMergeKey"), books.tag("patchStrategy")), (Some("title"), None));
        assert_eq!(books.markers.values("listMapKey"), "title,year");
        assert_eq!(shelf.markers.values("structType"), "atomic");
        assert!(package.types["Color"].markers.has("enum") && !package.types["Book"].markers.has("enum"));
        assert_eq!(package.types["Color"].underlying.as_deref(), Some("string"));
        assert!(package.types["Book"].underlying.is_none() && package.types["Book"].fields.is_empty());
        assert_eq!(package.registered, ["shop/v1.Shelf", "k8s.io/apimachinery/pkg/apis/meta/v1.Status"]);
        let mut source = Source::new(Vec::new());
        source.packages.insert("shop/v1".to_owned(), Rc::new(package));
        assert_eq!(source.constants("shop/v1", "Color").unwrap(), ["blue", "blue", "light red"]);
        assert!(source.constants("other/v1", "Color").is_err());
    }
}
