//! Reads the small documents of a target.

use serde::de::DeserializeOwned;

use crate::{
    Cause,
    decide::{
        catalogue::{Catalogue, Documents, FORMAT, Marker, Owner, Seal},
        checksum,
        names::Name,
        stamp::{Origin, Stamp},
    },
    error::{Error, ReadFailure, Result},
    location::{Listed, Target},
};

/// The objects of a target, and the contents of its documents.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listing {
    pub(crate) objects: Vec<(Name, Listed)>,
    pub(crate) documents: Documents,
    /// Why a document could not be read. That document counts as damaged, although it may be intact.
    pub(crate) unread: Option<ReadFailure>,
    /// The first such failure that forbids pruning. An archived document does not: it stays archived until it is removed.
    pub(crate) blocks_pruning: Option<ReadFailure>,
    /// The error of the location for any document, also for those that no restore needs.
    pub(crate) obstacle: Option<crate::Obstacle>,
}

impl Listing {
    /// `read` provides the contents of a document. An unusable document prevents neither restores nor new backups.
    pub(crate) fn new(listed: Vec<Listed>, read: &mut dyn FnMut(&Listed) -> Result<Vec<u8>>) -> Listing {
        let mut found = Listing::default();
        for object in listed {
            found.documents.markers.extend(Marker::parse(&object.name));
            let Some(name) = Name::parse(&object.name) else { continue };
            if !matches!(name, Name::Full(..) | Name::Delta(_)) {
                let problem = match read(&object) {
                    Ok(bytes) => found.add(&name, &bytes).err(),
                    Err(Error::Gone { .. }) => continue,
                    Err(error) => {
                        found.documents.unreadable.insert(name.clone());
                        found.note_failure(&name, &error);
                        Some(error.reason())
                    }
                };
                // Damage to plans and to the documents below `checks` is ignored: no restore needs them, and they
                // will be rewritten.
                let matters = !matches!(name, Name::Plan(_) | Name::Damage | Name::Pruned | Name::Lost);
                found
                    .documents
                    .damaged
                    .extend(problem.filter(|_| matters).map(|reason| (name.clone(), reason)));
            }
            found.objects.push((name, object));
        }
        found
    }

    fn note_failure(&mut self, name: &Name, error: &Error) {
        self.obstacle = self.obstacle.take().or_else(|| error.obstacle().cloned());
        // These do not decide what can be restored or removed.
        if matches!(name, Name::Drill(_) | Name::Damage | Name::Lost) {
            return;
        }
        self.unread = Some(error.into());
        // Without the owner, another cluster's lineage would count as the newest.
        if *name == Name::Owner || !error.is_caused_by(Cause::Archived) {
            self.blocks_pruning.get_or_insert_with(|| error.into());
        }
    }

    /// The same listing, as if each seal that cannot be read confirmed its snapshot.
    pub(crate) fn trusting_seals(&self) -> Listing {
        let mut listing = self.clone();
        for (name, object) in &self.objects {
            if let Name::Full(full, _) = name
                && self.documents.unreadable.contains(&Name::Seal(*full))
            {
                listing.documents.damaged.remove(&Name::Seal(*full));
                listing.documents.seals.insert(*full, Seal { bytes: object.bytes, ..Seal::default() });
            }
        }
        listing
    }

    fn add(&mut self, name: &Name, bytes: &[u8]) -> std::result::Result<(), String> {
        let documents = &mut self.documents;
        let (value, stamp) = open(name, bytes)?;
        match name {
            Name::Seal(full) => drop(documents.seals.insert(*full, typed(value)?)),
            Name::State(lineage) => drop(documents.states.insert(*lineage, typed(value)?)),
            Name::Drill(lineage) => drop(documents.drills.insert(*lineage, typed(value)?)),
            Name::Plan(id) => drop(documents.plans.insert(id.clone(), typed(value)?)),
            Name::Owner => {
                let Owner { key, .. } = typed(value)?;
                documents.owner = Some(Origin::of_owner(&key));
                documents.owner_key = Some(key);
            }
            Name::Lost => documents.lost = typed(value)?,
            Name::Damage => documents.damage = typed(value)?,
            Name::Pruned => documents.pruned = typed(value)?,
            Name::Full(..) | Name::Delta(_) => {}
        }
        documents.stamps.extend(stamp.map(|stamp| (name.clone(), stamp)));
        Ok(())
    }

    pub(crate) fn catalogue(&self) -> Catalogue {
        let sizes: Vec<(Name, u64)> =
            self.objects.iter().map(|(name, object)| (name.clone(), object.bytes)).collect();
        Catalogue::new(&sizes, &self.documents)
    }

    /// The findings in the damage document, for objects that have not changed since.
    pub(crate) fn noted_damage(&self) -> Vec<(Name, String)> {
        let holds = |noted: &crate::decide::catalogue::DamagedObject| {
            let listed = Listed { name: noted.name.clone(), bytes: noted.bytes, version: noted.version };
            let (name, _) = self.objects.iter().find(|(_, object)| *object == listed)?;
            Some((name.clone(), noted.reason.clone()))
        };
        self.documents.damage.objects.iter().filter_map(holds).collect()
    }
}

/// Parses a document, and checks its format, its checksum and its stamp.
fn open(name: &Name, bytes: &[u8]) -> std::result::Result<(serde_json::Value, Option<Stamp>), String> {
    let value: serde_json::Value =
        serde_json::from_slice(bytes).map_err(|error| format!("it is not valid JSON: {error}"))?;
    match value.get("format").and_then(serde_json::Value::as_u64) {
        Some(format) if format == u64::from(FORMAT) => {}
        Some(format) => return Err(format!("it has format {format}, but this program reads {FORMAT}")),
        None => return Err("it does not specify its format".to_owned()),
    }
    checksum::check(&value)?;
    let stamp: Option<Stamp> = value.get("stamp").cloned().map(typed).transpose()?;
    stamp.map_or(Ok(()), |stamp| stamp.check_name(name))?;
    Ok((value, stamp))
}

fn typed<T: DeserializeOwned>(value: serde_json::Value) -> std::result::Result<T, String> {
    serde_json::from_value(value).map_err(|error| error.to_string())
}

/// Reads one document.
pub(crate) fn document<T: DeserializeOwned>(target: &Target, name: &Name) -> Result<T> {
    let bytes = target.read(&name.to_string())?;
    open(name, &bytes).and_then(|(value, _)| typed(value)).map_err(|reason| target.damaged(name, reason))
}
