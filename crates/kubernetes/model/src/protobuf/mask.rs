//! Removes unneeded fields from a message before it is decoded.

use super::wire::{Fields, Wire, put_bytes};
use crate::types::{Kind, TYPES, TypeId};

/// Field numbers: `metadata` in every kind, and `managedFields` in it.
const METADATA: u32 = 1;
const OWNERS: u32 = 17;

/// The fields of a message that are needed.
#[derive(Clone, Debug, Default)]
pub struct Mask {
    /// The fields that are exceptions to `keeps_others`, by field number.
    named: Vec<(u32, Keep)>,
    keeps_others: bool,
}

#[derive(Clone, Debug)]
enum Keep {
    Nothing,
    All,
    Part(Mask),
}

impl Mask {
    /// Keeps the fields of a kind at these paths, or all if there are none. A path can lead through a list, as in
    /// `spec.containers.name`. The metadata is kept too, unless a path names a part of it. `managedFields` is always
    /// dropped, because it is often larger than the rest.
    pub fn new(id: TypeId, paths: &[&str]) -> Mask {
        let mut mask = Mask::exact(id, paths);
        if let metadata @ (Keep::Nothing | Keep::All) = mask.entry(METADATA) {
            *metadata = Keep::Part(Mask { named: vec![(OWNERS, Keep::Nothing)], keeps_others: true });
        }
        mask
    }

    /// Like [`Mask::new`], without its rules for the metadata.
    pub(crate) fn exact(id: TypeId, paths: &[&str]) -> Mask {
        let mut mask = Mask { named: Vec::new(), keeps_others: paths.is_empty() };
        paths.iter().for_each(|path| mask.add(id, path));
        mask
    }

    fn add(&mut self, id: TypeId, path: &str) {
        let (name, rest) = path.split_once('.').unwrap_or((path, ""));
        for field in TYPES.get(id).fields.iter().filter(|field| field.inline || field.name == name) {
            let kind = if let Kind::List(element) = &field.kind { element } else { &field.kind };
            let keep = self.entry(field.number);
            let rest = if field.inline { path } else { rest };
            if let Keep::Nothing = keep {
                *keep = Keep::Part(Mask::default());
            }
            match (kind, keep) {
                (Kind::Struct(inner), Keep::Part(mask)) if !rest.is_empty() => mask.add(*inner, rest),
                (_, keep) => *keep = Keep::All,
            }
        }
    }

    fn entry(&mut self, number: u32) -> &mut Keep {
        let at = self.named.iter().position(|(own, _)| *own == number).unwrap_or_else(|| {
            self.named.push((number, Keep::Nothing));
            self.named.len() - 1
        });
        &mut self.named[at].1
    }

    /// Returns a message with only the needed fields.
    pub fn apply(&self, message: &[u8]) -> Result<Vec<u8>, String> {
        let mut out = Vec::with_capacity(message.len().min(512));
        let mut fields = Fields(message);
        let others = if self.keeps_others { &Keep::All } else { &Keep::Nothing };
        loop {
            let before = fields.0;
            let Some(field) = fields.next() else { return Ok(out) };
            let (number, value) = field?;
            match (self.named.iter().find(|(own, _)| *own == number).map_or(others, |(_, keep)| keep), value)
            {
                (Keep::Nothing, _) => {}
                (Keep::Part(mask), Wire::Bytes(inner)) => put_bytes(&mut out, number, &mask.apply(inner)?),
                _ => out.extend_from_slice(&before[..before.len() - fields.0.len()]),
            }
        }
    }
}
