//! Reads the modules of a crate, and follows names through `use`.

use std::collections::BTreeMap;

use quote::ToTokens;
use syn::{Attribute, Item, ItemMacro, UseTree};

/// A path from the root of the crate.
pub(super) type Path = Vec<String>;

/// The items of each module of a crate.
pub(super) struct Modules(pub(super) BTreeMap<Path, Vec<Item>>);

impl Modules {
    /// `read` returns the text of a file below `src`.
    pub(super) fn read(read: &dyn Fn(&str) -> Option<String>) -> Modules {
        let mut modules = BTreeMap::new();
        let mut ahead = vec![(Path::new(), parse(&read("lib.rs").expect("a library has lib.rs")))];
        while let Some((path, mut items)) = ahead.pop() {
            for item in &items {
                let Item::Mod(module) = item else { continue };
                if has(&module.attrs, "cfg", "test") || has(&module.attrs, "cfg", "feature") {
                    continue;
                }
                let inner = [&path[..], &[module.ident.to_string()]].concat();
                let file = inner.join("/");
                let text = || read(&format!("{file}.rs")).or_else(|| read(&format!("{file}/mod.rs")));
                let content = match &module.content {
                    Some((_, items)) => items.clone(),
                    None => parse(&text().unwrap_or_else(|| panic!("{file} has no file"))),
                };
                ahead.push((inner, content));
            }
            items.extend(expansions(&items));
            modules.insert(path, items);
        }
        Modules(modules)
    }

    /// Where `path`, as written in `module`, is defined; `None` if it belongs to another crate.
    pub(super) fn resolve(&self, module: &[String], path: &[String]) -> Option<Path> {
        let mut at = module.to_vec();
        for name in path {
            match name.as_str() {
                "crate" => at.clear(),
                "self" => {}
                "super" => drop(at.pop()),
                _ => at = self.member(&at, name)?,
            }
        }
        Some(at)
    }

    fn member(&self, module: &[String], name: &str) -> Option<Path> {
        let items = self.0.get(module)?;
        if items.iter().any(|item| name_of(item).is_some_and(|own| own == name)) {
            return Some([module, &[name.to_owned()]].concat());
        }
        let mut imports = items.iter().flat_map(imports);
        // In `use name::name`, the first `name` is another crate.
        let (_, path) = imports.find(|(imported, path)| imported == name && path[0] != name)?;
        self.resolve(module, &path)
    }
}

fn parse(text: &str) -> Vec<Item> {
    syn::parse_file(text).unwrap_or_else(|e| panic!("{e}:\n{text}")).items
}

/// Whether there is an attribute such as `#[name(... word ...)]`.
pub(super) fn has(attributes: &[Attribute], name: &str, word: &str) -> bool {
    let mut named = attributes.iter().filter(|attribute| attribute.path().is_ident(name));
    named.any(|attribute| {
        attribute.meta.require_list().is_ok_and(|list| list.tokens.to_string().contains(word))
    })
}

pub(super) fn name_of(item: &Item) -> Option<String> {
    let name = match item {
        Item::Const(item) => &item.ident,
        Item::Enum(item) => &item.ident,
        Item::Fn(item) => &item.sig.ident,
        Item::Mod(item) => &item.ident,
        Item::Static(item) => &item.ident,
        Item::Struct(item) => &item.ident,
        Item::Trait(item) => &item.ident,
        Item::Type(item) => &item.ident,
        _ => return None,
    };
    Some(name.to_string())
}

/// The names that an item imports, with their paths.
pub(super) fn imports(item: &Item) -> Vec<(String, Path)> {
    fn walk(tree: &UseTree, before: &[String]) -> Vec<(String, Path)> {
        let with = |name: &syn::Ident| [before, &[name.to_string()]].concat();
        match tree {
            UseTree::Path(step) => walk(&step.tree, &with(&step.ident)),
            UseTree::Name(last) if last.ident == "self" => {
                vec![(before[before.len() - 1].clone(), before.to_vec())]
            }
            UseTree::Name(last) => vec![(last.ident.to_string(), with(&last.ident))],
            UseTree::Rename(last) => vec![(last.rename.to_string(), with(&last.ident))],
            UseTree::Group(group) => group.items.iter().flat_map(|tree| walk(tree, before)).collect(),
            UseTree::Glob(_) => panic!("{}::* cannot be followed", before.join("::")),
        }
    }
    match item {
        Item::Use(import) => walk(&import.tree, &[]),
        _ => Vec::new(),
    }
}

/// The items that macros of the module define. Only one macro form is supported: doc comments followed by the
/// `$name` of a type.
fn expansions(items: &[Item]) -> Vec<Item> {
    let macros =
        || items.iter().filter_map(|item| if let Item::Macro(item) = item { Some(item) } else { None });
    let expand = |call: &ItemMacro| {
        let definition =
            macros().find(|other| other.ident.as_ref().is_some_and(|name| call.mac.path.is_ident(name)))?;
        let body = definition.mac.tokens.clone().into_iter().nth(3)?.to_string();
        let name = call.mac.tokens.clone().into_iter().last()?.to_token_stream().to_string();
        let body = body.replace("$ (# [$ doc]) *", "").replace("$ name", &name);
        Some(parse(&body[1..body.len() - 1]))
    };
    macros().filter(|item| item.ident.is_none()).filter_map(expand).flatten().collect()
}
