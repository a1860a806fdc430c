//! The types of the versions that are found in stores, and are not served.

use anyhow::{Context, Result};

use super::{Field, Source, Struct, Types, import_path};

impl Types {
    /// `versions` is the text of `stored-versions.tsv`. The result has only the structs that no served one can decode.
    pub(crate) fn stored(&self, source: &mut Source, versions: &str) -> Result<Types> {
        let mut stored = Types::default();
        for line in versions.lines().skip(1) {
            let (version, kinds) = line.split_once('\t').context("a stored version has no kinds")?;
            let (group, version) = version.split_once('/').context("a stored version has no group")?;
            for kind in kinds.split(',') {
                let declared = format!("{}.{kind}", import_path(group, version));
                let name = stored.resolve(source, &declared, &mut Vec::new())?;
                stored.kinds.push([group.to_owned(), version.to_owned(), kind.to_owned(), name]);
            }
        }
        stored.structs.retain(|name, _| !self.contains(name));
        while let Some((old, served)) =
            stored.structs.iter().find_map(|(name, own)| Some((name.clone(), self.successor(name, own)?)))
        {
            stored.structs.remove(&old);
            let fields = stored.structs.values_mut().flat_map(|own| &mut own.fields);
            let kinds = stored.kinds.iter_mut().map(|[.., name]| name);
            for name in fields.map(|field| &mut field.kind).chain(kinds) {
                if let Some(wrappers) = name.strip_suffix(&old) {
                    *name = format!("{wrappers}{served}");
                }
            }
        }
        Ok(stored)
    }

    /// The struct of the same name in `v1`, if it has all the fields of an older one.
    fn successor(&self, name: &str, older: &Struct) -> Option<String> {
        let name = format!("{}.v1.{}", name.split('.').next()?, name.rsplit('.').next()?);
        let served = &self.structs.get(&name)?.fields;
        let is_kept = |old| served.iter().any(|new| on_the_wire(new) == on_the_wire(old));
        older.fields.iter().all(is_kept).then_some(name)
    }
}

/// Name, type and number.
fn on_the_wire(field: &Field) -> [&str; 3] {
    [&field.name, field.kind.trim_start_matches('?'), &field.cells[1]]
}
