//! Exposes the decoders of this crate to `tests/fuzz`. Each function then uses the decoded data the way the product
//! does.

use std::{collections::BTreeMap, io::Read, sync::LazyLock};

use types::ClusterId;

use crate::{
    Archive, Coverage, Identity, Lineage, Packing, Retention, Row, Target, Time, age,
    archive::Listing,
    database::users::Users,
    decide::{
        coverage::CoverageInputs,
        delta::{Builder, HashRecord, Moments, check, users_copy},
        names::{DeltaName, Name},
        thin::{Limits, Thinner},
        users::{Changes, UsersVersion},
    },
    location::Listed,
};

const NAME: DeltaName = DeltaName {
    lineage: Lineage { number: 1, cluster: ClusterId(1) },
    first: 7,
    last: 8,
    time: Time(5),
    is_thinned: false,
};

/// A dummy target, which is never read or written.
fn target(is_compressed: bool) -> Target {
    let packing = Packing::new(is_compressed, "").expect("there are no keys to parse");
    Target::open("/nowhere").expect("it is a path").packed(packing)
}

/// A plain and a compressed delta with records of all kinds.
#[must_use]
pub fn deltas() -> Vec<Vec<u8>> {
    let mut delta = Builder::default();
    for revision in [7, 8] {
        delta.revision(revision, &[Row { tombstone: false, row: vec![10, 1, 97] }]);
        delta.moments(Moments { from: Time(5), until: Time(6), revision });
    }
    delta.hash(HashRecord { time: Time(6), revision: 8, compacted: -1, hash: 9 });
    delta.lease(3, 60);
    delta.users(7, 2);
    delta.users_change(Time(5), UsersVersion { revision: 2, is_enabled: true });
    delta.users_copy(
        UsersVersion { revision: 2, is_enabled: true },
        &Users::default().pack().unwrap_or_default(),
    );
    let packed = |target: Target| target.pack_delta(delta.finish_stamped(target.stamp(&Name::Delta(NAME))));
    [false, true].into_iter().filter_map(|is_compressed| packed(target(is_compressed)).ok()).collect()
}

/// Decodes a delta.
pub fn delta(object: &[u8]) {
    let archive = Archive::new(&target(false), Listing::default());
    let _ = archive.outside(NAME, object);
    let Ok(bytes) = archive.target.unpack_delta(&Name::Delta(NAME), object.to_vec()) else { return };
    let Ok(records) = crate::read_delta(&bytes) else { return };
    let _ = check::contents(NAME, &records);
    if [NAME, DeltaName { is_thinned: true, ..NAME }]
        .iter()
        .all(|name| check::revisions(*name, &records).is_err())
    {
        return;
    }
    let mut thinner = Thinner::new(NAME.first, Limits { until: Time(1 << 40), last: 100, every: 1 });
    let mut users = Changes::default();
    for record in &records {
        thinner.hear(record);
        users.add(NAME, record);
        if let crate::Record::UsersCopy { version, .. } = record {
            let _ = users_copy(&records, *version).map(|copy| Users::unpack(&copy));
        }
    }
}

/// Each process generates its own key.
static IDENTITY: LazyLock<Identity> =
    LazyLock::new(|| Identity::new().expect("the system has random numbers"));

/// A file in the age format that [`encrypted`] can read.
#[must_use]
pub fn encrypt(plain: &[u8]) -> Vec<u8> {
    let written = age::Writer::new(Vec::new(), &[IDENTITY.recipient()])
        .and_then(|mut writer| std::io::Write::write_all(&mut writer, plain).and_then(|()| writer.finish()));
    written.expect("writing to a vector cannot fail")
}

/// Decrypts a file, and parses the text as a key.
pub fn encrypted(file: &[u8]) {
    if let Ok(mut reader) = age::Reader::new(file, std::slice::from_ref(&*IDENTITY)) {
        let _ = reader.read_to_end(&mut Vec::new());
    }
    let text = String::from_utf8_lossy(file);
    let _ = (Identity::parse(&text), crate::Recipient::parse(&text));
}

/// Evaluates and prunes a target. Each line has the name of an object, a space, and its contents.
pub fn listing(text: &str) {
    let objects: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once(' ')).collect();
    let listed = objects.iter().map(|(name, text)| Listed {
        name: (*name).to_owned(),
        bytes: text.len() as u64,
        version: 0,
    });
    let listing = Listing::new(listed.collect(), &mut |object| Ok(objects[object.name.as_str()].into()));
    let archive = Archive::new(&target(false), listing).without_noted_damage();
    let contents = &BTreeMap::new();
    let now = Time(1_800_000_000_000);
    let given =
        CoverageInputs { contents, unread: 0, expected: None, now, lag_max: 1000, full_age_max: 1000 };
    let coverage = Coverage::of(&archive.catalogue, &given);
    let _ = coverage.summary();
    for range in &coverage.ranges {
        let history = archive.catalogue.history(range.lineage).expect("every range belongs to a lineage");
        assert!(
            history.choose(range.last).is_some(),
            "{range:?} is reported as restorable, but its last revision cannot be chosen"
        );
    }
    let _ = (
        archive.pruning(Retention { points: Some(1000), ..Retention::default() }, now),
        archive.accepting_loss(&coverage),
    );
    for line in text.lines() {
        let _ = (Time::parse(line), Retention::parse(line), crate::Schedule::parse(line));
    }
}
