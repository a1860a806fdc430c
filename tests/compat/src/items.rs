//! Lists the public items of a library from its source: one line for each type, field, variant, function,
//! constant and implemented trait.
//!
//! A line disappears when its item is removed or its signature changes. Names of parameters, documentation and the file
//! of an item are not part of the list, and neither are items that are hidden from the documentation. Types are
//! compared as they are spelled. Traits that the compiler implements, such as `Send`, are not listed.

mod modules;

use std::collections::BTreeSet;

use quote::{ToTokens, quote};
use syn::{
    Attribute, Fields, FnArg, Generics, ImplItem, Item, ItemImpl, ItemTrait, Signature, Token, TraitItem,
    Type, Visibility, punctuated::Punctuated,
};

use self::modules::{Modules, Path, has, imports, name_of};

/// Marks the lines that list all fields, variants or required methods: users' code breaks if one is added.
pub const EXHAUSTIVE: &str = "has only";

/// The lines of a crate. `read` returns the text of a file below `src`.
///
/// # Panics
/// Panics if the source cannot be parsed.
pub fn public(read: &dyn Fn(&str) -> Option<String>) -> BTreeSet<String> {
    let modules = Modules::read(read);
    let mut lines = BTreeSet::new();
    let mut ahead = vec![(String::new(), Path::new())];
    while let Some((prefix, module)) = ahead.pop() {
        let Some(items) = modules.0.get(&module) else { continue };
        for item in items.iter().filter(|item| is_exported(item)) {
            for (name, path) in
                name_of(item).map(|name| (name.clone(), vec![name])).into_iter().chain(imports(item))
            {
                let facts = match modules.resolve(&module, &path) {
                    None => vec![format!("is {}", path.join("::"))],
                    Some(defined) => {
                        ahead.push((format!("{prefix}{name}::"), defined.clone()));
                        describe(&modules, &defined)
                    }
                };
                lines.extend(facts.iter().map(|fact| format!("{prefix}{name}: {fact}")));
            }
        }
    }
    lines
}

fn is_exported(item: &Item) -> bool {
    match item {
        Item::Const(item) => is_public(&item.vis, &item.attrs),
        Item::Enum(item) => is_public(&item.vis, &item.attrs),
        Item::Fn(item) => is_public(&item.vis, &item.attrs),
        Item::Mod(item) => is_public(&item.vis, &item.attrs),
        Item::Static(item) => is_public(&item.vis, &item.attrs),
        Item::Struct(item) => is_public(&item.vis, &item.attrs),
        Item::Trait(item) => is_public(&item.vis, &item.attrs),
        Item::Type(item) => is_public(&item.vis, &item.attrs),
        Item::Use(item) => is_public(&item.vis, &item.attrs),
        _ => false,
    }
}

fn is_public(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    let is_hidden = has(attributes, "doc", "hidden")
        || has(attributes, "cfg", "test")
        || has(attributes, "cfg", "feature");
    matches!(visibility, Visibility::Public(_)) && !is_hidden
}

/// The lines for the item defined at a path, including its `impl` blocks in all modules.
fn describe(modules: &Modules, defined: &Path) -> Vec<String> {
    let (name, module) = defined.split_last().expect("items have names");
    let named = modules.0[module].iter().filter(|item| name_of(item).as_ref() == Some(name));
    let mut facts: Vec<String> = named.filter(|item| is_exported(item)).flat_map(definition).collect();
    for (module, items) in &modules.0 {
        for item in items {
            let Item::Impl(block) = item else { continue };
            let owner = match &*block.self_ty {
                Type::Reference(reference) => &*reference.elem,
                other => other,
            };
            let Type::Path(owner) = owner else { continue };
            let path: Path = owner.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
            if modules.resolve(module, &path).as_ref() == Some(defined) && !has(&block.attrs, "cfg", "test") {
                facts.extend(implementation(block, &|name| is_private(modules, module, name)));
            }
        }
    }
    facts
}

/// Whether a name in a module refers to an item that other crates cannot use.
fn is_private(modules: &Modules, module: &[String], name: &str) -> bool {
    let Some(defined) = modules.resolve(module, &[name.to_owned()]) else { return false };
    let Some((name, module)) = defined.split_last() else { return false };
    modules.0[module].iter().any(|item| {
        name_of(item).as_ref() == Some(name) && !matches!(item, Item::Mod(_)) && !is_exported(item)
    })
}

fn definition(item: &Item) -> Vec<String> {
    match item {
        Item::Const(item) => vec![format!("const {}", text(&item.ty))],
        Item::Static(item) => vec![format!("static {}", text(&item.ty))],
        Item::Type(item) => vec![format!("type{} = {}", generics(&item.generics), text(&item.ty))],
        Item::Fn(item) => vec![signature(&item.sig)],
        Item::Trait(item) => trait_facts(item),
        Item::Struct(item) => {
            let is_visible = |field: &syn::Field| is_public(&field.vis, &field.attrs);
            let mut facts = vec![format!("struct{}", generics(&item.generics))];
            facts.extend(fields(&item.fields, &item.attrs, &is_visible));
            facts.extend(derived(&item.attrs));
            facts
        }
        Item::Enum(item) => {
            let mut facts = vec![format!("enum{}", generics(&item.generics))];
            for variant in &item.variants {
                facts.push(format!("variant {}", variant.ident));
                let fields = fields(&variant.fields, &variant.attrs, &|_| true);
                facts.extend(fields.iter().map(|fact| format!("variant {} {fact}", variant.ident)));
            }
            if !may_grow(&item.attrs) {
                facts.push(exhaustive(
                    "variants",
                    item.variants.iter().map(|variant| variant.ident.to_string()),
                ));
            }
            facts.extend(derived(&item.attrs));
            facts
        }
        _ => vec!["mod".to_owned()],
    }
}

fn may_grow(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident("non_exhaustive"))
}

fn exhaustive(what: &str, names: impl Iterator<Item = String>) -> String {
    format!(
        "{EXHAUSTIVE} the {what} [{}]",
        names.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
    )
}

fn fields(
    fields: &Fields,
    attributes: &[Attribute],
    is_visible: &dyn Fn(&syn::Field) -> bool,
) -> Vec<String> {
    let name =
        |(at, field): (usize, &syn::Field)| field.ident.as_ref().map_or(at.to_string(), ToString::to_string);
    let visible = fields.iter().enumerate().filter(|(_, field)| is_visible(field));
    let mut facts: Vec<String> =
        visible.map(|field| format!("field {}: {}", name(field), text(&field.1.ty))).collect();
    if facts.len() == fields.len() && !may_grow(attributes) {
        facts.push(exhaustive("fields", fields.iter().enumerate().map(name)));
    }
    facts
}

/// Derived traits have the same lines as traits that are implemented by hand without bounds.
fn derived(attributes: &[Attribute]) -> Vec<String> {
    let lists = attributes.iter().filter(|attribute| attribute.path().is_ident("derive")).map(|attribute| {
        attribute
            .parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated)
            .expect("a list of traits")
    });
    lists.flatten().map(|path| format!("impl {}", text(&path.segments.last()))).collect()
}

fn trait_facts(item: &ItemTrait) -> Vec<String> {
    let mut facts = vec![format!("trait{}: {}", generics(&item.generics), text(&item.supertraits))];
    let mut required = Vec::new();
    for member in &item.items {
        let (fact, name, is_provided) = match member {
            TraitItem::Fn(member) => (signature(&member.sig), &member.sig.ident, member.default.is_some()),
            TraitItem::Type(member) => {
                (format!("type {}: {}", member.ident, text(&member.bounds)), &member.ident, false)
            }
            TraitItem::Const(member) => (
                format!("const {}: {}", member.ident, text(&member.ty)),
                &member.ident,
                member.default.is_some(),
            ),
            _ => continue,
        };
        facts.push(fact);
        required.extend((!is_provided).then(|| name.to_string()));
    }
    facts.push(exhaustive("required items", required.into_iter()));
    facts
}

fn implementation(block: &ItemImpl, is_private: &dyn Fn(&str) -> bool) -> Vec<String> {
    let mut head = format!("impl{}", generics(&block.generics));
    let mut facts = Vec::new();
    if let Some((_, path, _)) = &block.trait_ {
        let name = text(&path.segments.last());
        if name == "Drop" || name.split(|c: char| !c.is_alphanumeric()).any(is_private) {
            return facts;
        }
        head = format!("{head} {name}");
        if matches!(*block.self_ty, Type::Reference(_)) {
            head = format!("{head} for a reference");
        }
        facts.push(head.clone());
    }
    let within = if head == "impl" { String::new() } else { format!("{head}: ") };
    for member in &block.items {
        match member {
            ImplItem::Fn(member) if is_public(&member.vis, &member.attrs) => {
                facts.push(format!("{within}{}", signature(&member.sig)));
            }
            ImplItem::Const(member) if is_public(&member.vis, &member.attrs) => {
                facts.push(format!("{within}const {}: {}", member.ident, text(&member.ty)));
            }
            ImplItem::Type(member) => {
                facts.push(format!("{within}type {} = {}", member.ident, text(&member.ty)));
            }
            // The macro call is a table of methods, whose rows end with semicolons. Doc comments arrive as a
            // `#` token and a bracketed group, and are skipped.
            ImplItem::Macro(member) => {
                let tokens = member.mac.tokens.clone().into_iter().map(|token| token.to_string());
                let table: String = tokens.filter(|token| !token.starts_with(['#', '['])).collect();
                facts.extend(
                    table.split_terminator(';').map(|row| format!("{}! {row}", text(&member.mac.path))),
                );
            }
            _ => {}
        }
    }
    facts
}

fn signature(signature: &Signature) -> String {
    let Signature { constness, asyncness, unsafety, ident, output, .. } = signature;
    let parameters = signature.inputs.iter().map(|input| match input {
        FnArg::Receiver(receiver) => text(&receiver.ty).replace("Self", "self"),
        FnArg::Typed(typed) => text(&typed.ty),
    });
    let head = text(&quote!(#constness #asyncness #unsafety fn #ident));
    let line = format!(
        "{head}{}({}) {}",
        generics(&signature.generics),
        parameters.collect::<Vec<_>>().join(", "),
        text(output)
    );
    line.trim_end().to_owned()
}

fn generics(generics: &Generics) -> String {
    let bounds = &generics.where_clause;
    text(&quote!(#generics #bounds)).trim_end_matches(',').to_owned()
}

/// Tokens as they are usually written.
fn text(tokens: &impl ToTokens) -> String {
    let spaces = [
        (" :: ", "::"),
        (" <", "<"),
        ("< ", "<"),
        (" >", ">"),
        (" ,", ","),
        (",>", ">"),
        ("& ", "&"),
        (" : ", ": "),
        ("crate::", ""),
    ];
    spaces.iter().fold(tokens.to_token_stream().to_string(), |text, (from, to)| text.replace(from, to))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIB: &str =
        "mod a; mod b; #[doc(hidden)] pub mod raw { pub struct Thing; } pub use a::{Kind, Thing, Work};";
    const A: &str = "
        #[derive(Clone)] pub struct Thing { pub size: u32 }
        pub enum Kind { One(u8) }
        pub trait Work { fn work(&self) {} }
        pub struct Unexported;";
    const B: &str =
        "use crate::Thing; impl Thing { pub fn get(&self, key: &str) -> u32 { 0 } fn own(&self) {} }";

    /// The lines that disappear when a text is replaced in the source.
    fn lost(from: &str, to: &str) -> Vec<String> {
        let list = |edit: &dyn Fn(&str) -> String| {
            let files = [("lib.rs", LIB), ("a.rs", A), ("b.rs", B)];
            public(&|file| files.iter().find(|(name, _)| *name == file).map(|(_, text)| edit(text)))
        };
        assert!([LIB, A, B].iter().any(|text| text.contains(from)), "{from}");
        list(&str::to_owned).difference(&list(&|text| text.replace(from, to))).cloned().collect()
    }

    #[test]
    fn changes_that_break_users_remove_a_line() {
        let get = "Thing: fn get(&self, &str) -> u32";
        for (from, to, line) in [
            ("pub fn get", "pub(crate) fn get", get),
            ("pub fn get", "pub async fn get", get),
            ("key: &str", "key: String", get),
            ("-> u32", "-> u64", get),
            ("get(&self", "get(&mut self", get),
            ("Kind, Thing,", "Kind,", get),
            ("#[derive(Clone)]", "", "Thing: impl Clone"),
            ("size: u32", "size: u64", "Thing: field size: u32"),
            ("size: u32", "size: u32, more: u8", "Thing: has only the fields [size]"),
            ("One(u8)", "One(u8), Two", "Kind: has only the variants [One]"),
            ("One(u8)", "One(u16)", "Kind: variant One field 0: u8"),
            ("work(&self) {}", "work(&self);", "Work: has only the required items []"),
        ] {
            assert!(lost(from, to).contains(&line.to_owned()), "{to}: {:?}", lost(from, to));
        }
    }

    #[test]
    fn other_changes_remove_none() {
        for (from, to) in [
            ("key: &str", "name: &str"),
            ("fn own(&self) {}", "pub fn new() {}"),
            ("pub struct Unexported;", ""),
            ("pub struct Thing; ", ""),
            ("#[derive(Clone)]", "impl Clone for Thing {}"),
        ] {
            assert_eq!(lost(from, to), [""; 0], "{to}");
        }
    }
}
