//! Carries out the write jobs of a backup writer.

use crate::{
    Cause, State,
    decide::{
        jobs::{Content, Job},
        names::Name,
    },
    error::Result,
    full::write_document,
    location::Target,
};

impl Job {
    /// Writes the object, and blocks until it is durable. It is safe to repeat.
    ///
    /// # Errors
    /// `Target`.
    pub fn run(&self, target: &Target) -> Result<()> {
        match &self.0 {
            Content::Delta { name, delta, .. } => match target.write_delta(*name, delta) {
                // An earlier attempt has stored it, and its response was lost.
                Err(error)
                    if error.is_caused_by(Cause::RetentionPolicy)
                        && target.read(&Name::Delta(*name).to_string()).is_ok() =>
                {
                    Ok(())
                }
                written => written,
            },
            Content::Joined { name, delta, parts } => {
                target.write_delta(*name, delta)?;
                let mut others = parts.iter().filter(|part| *part != name);
                // Leftover parts are harmless, and are pruned later. Credentials without delete permission must not
                // stop the backup.
                let _ = others.try_for_each(|part| target.remove(&Name::Delta(*part).to_string()));
                Ok(())
            }
            Content::State { lineage, state } => write_document(
                target,
                &Name::State(*lineage),
                &State { recipients: target.recipients_sum(), ..*state },
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use types::ClusterId;

    use super::*;
    use crate::{
        Row, Time,
        decide::{
            delta::Builder,
            jobs::Queue,
            names::{DeltaName, Lineage},
        },
    };

    #[test]
    fn small_deltas_are_joined() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let lineage = Lineage { number: 1, cluster: ClusterId(1) };
        let mut queue = Queue::default();
        for revision in 1..=130 {
            let mut delta = Builder::default();
            delta.revision(revision, &[Row { tombstone: true, row: vec![1] }]);
            let name =
                DeltaName { lineage, first: revision, last: revision, time: Time(5), is_thinned: false };
            queue.push(Content::Delta { name, delta: Arc::new(delta), safe: None });
            while let Some(content) = queue.first() {
                Job(content.clone()).run(&target).unwrap();
                queue.done();
            }
        }
        let mut names: Vec<_> =
            target.list().unwrap().into_iter().filter_map(|object| Name::parse(&object.name)).collect();
        names.sort();
        let spans: Vec<_> = names
            .iter()
            .map(|name| match name {
                Name::Delta(delta) => (delta.first, delta.last),
                other => panic!("{other}"),
            })
            .collect();
        assert_eq!(spans[..2], [(1, 60), (61, 120)]);
        assert_eq!(spans.len(), 12);
        let bytes = target.read(&names[0].to_string()).unwrap();
        assert_eq!(crate::read_delta(&bytes).unwrap().len(), 60 + 1, "and the stamp");
    }
}
