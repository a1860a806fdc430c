//! Restores of small backups, whose objects are written by hand.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::{Db, Options};
use mvcc::KeyValue;
use prost::Message;
use proto::leasepb;
use tempfile::TempDir;
use types::{ClusterId, Revision, Write, bucket};
use vfs::SimDisk;

use super::*;
use crate::{
    Fate, Row,
    database::{self, compact::compact},
    decide::{delta::Builder, names::DeltaName},
    simulated,
};

const LINEAGE: Lineage = Lineage { number: 1, cluster: ClusterId(7) };
const MEMBERS: &str = "a=http://127.0.0.1:1,b=http://127.0.0.1:2";
/// The revision after [`Scene::new`].
const MOMENT: i64 = 5;

/// A cluster's history, and its backup.
struct Scene {
    dir: TempDir,
    target: Target,
    /// From revision 2 on.
    history: Vec<Vec<Row>>,
    /// The create revisions of the existing keys.
    created: BTreeMap<String, i64>,
    leases: Vec<i64>,
    said: RefCell<String>,
}

impl Scene {
    /// A full backup with data, a limit, and the keys `one` and `two` with the leases 1 and 2.
    fn new() -> Scene {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("backup")).unwrap();
        let target = Target::open(dir.path().join("backup").to_str().unwrap()).unwrap();
        let (history, created, said) = Default::default();
        let mut scene = Scene { dir, target, history, created, leases: vec![1, 2], said };
        for (key, lease) in [("data", 0), ("mainstay/quota/a", 0), ("one", 1), ("two", 2)] {
            scene.put(key, lease);
        }
        scene.full(0);
        scene
    }

    fn revision(&self) -> i64 {
        self.history.len() as i64 + 1
    }

    fn put(&mut self, key: &str, lease: i64) {
        let mod_revision = self.revision() + 1;
        let create_revision = *self.created.entry(key.to_owned()).or_insert(mod_revision);
        let mut row = Vec::new();
        KeyValue { key: key.as_bytes(), create_revision, mod_revision, version: 1, value: b"v", lease }
            .encode(&mut row);
        self.history.push(vec![Row { tombstone: false, row }]);
    }

    fn delete(&mut self, keys: &[&str]) {
        let rows = keys.iter().map(|key| {
            self.created.remove(*key);
            let mut row = Vec::new();
            KeyValue { key: key.as_bytes(), ..KeyValue::default() }.encode(&mut row);
            Row { tombstone: true, row }
        });
        let rows = rows.collect();
        self.history.push(rows);
    }

    fn rows(&self) -> impl Iterator<Item = (Revision, &Row)> {
        let revisions = (2..).zip(&self.history);
        revisions
            .flat_map(|(main, rows)| (0..).zip(rows).map(move |(sub, row)| (Revision::new(main, sub), row)))
    }

    fn full(&self, compacted: i64) {
        let mut db = Db::open(Arc::new(SimDisk::new()), Path::new("/db"), Options::default()).unwrap();
        bucket::ALL.into_iter().for_each(|name| db.create_bucket(name).unwrap());
        for (at, row) in self.rows() {
            db.apply(&Write::put(
                bucket::KEY,
                snapshots::ledger::row_name(at, row.tombstone),
                row.row.clone(),
            ))
            .unwrap();
        }
        for &id in &self.leases {
            let lease = leasepb::Lease { id, ttl: 30, remaining_ttl: 0 }.encode_to_vec();
            db.apply(&Write::put(bucket::LEASE, id.to_be_bytes().to_vec(), lease)).unwrap();
        }
        db.commit().unwrap();
        if compacted > 0 {
            let gone = database::rows(&db).unwrap().finish().compact(compacted);
            compact(&mut db, compacted, &gone).unwrap();
        }
        let image = db.snapshot().image();
        let mut file = vec![0; image.len() as usize];
        image.read_at(0, &mut file).unwrap();
        let time = Time(self.revision().cast_unsigned());
        simulated::store_full(&self.target, (LINEAGE, None), self.revision(), time, &db, &file).unwrap();
    }

    /// Stores the revisions from `first` on, and returns the path of the file.
    fn delta(&self, first: i64, is_thinned: bool) -> PathBuf {
        let mut delta = Builder::default();
        if is_thinned {
            let rows = self.rows().filter(|(at, _)| at.main >= first);
            let newest: BTreeMap<_, _> =
                rows.map(|(at, row)| (KeyValue::decode(&row.row).unwrap().key, (at, row))).collect();
            let ordered: BTreeMap<Revision, &Row> = newest.into_values().collect();
            ordered.iter().for_each(|(at, row)| delta.newest(*at, row.tombstone, &row.row));
        } else {
            (2..)
                .zip(&self.history)
                .filter(|(main, _)| *main >= first)
                .for_each(|(main, rows)| delta.revision(main, rows));
        }
        let name = DeltaName { lineage: LINEAGE, first, last: self.revision(), time: Time(9), is_thinned };
        self.target.write_delta(name, &delta).unwrap();
        self.dir.path().join("backup").join(Name::Delta(name).to_string())
    }

    /// Stores a delta without revisions.
    fn notes(&self, delta: &Builder) {
        let last = self.revision();
        self.target
            .write_delta(
                DeltaName { lineage: LINEAGE, first: last + 1, last, time: Time(9), is_thinned: false },
                delta,
            )
            .unwrap();
    }

    /// The restore of the moment, or of a plan, into a directory with this name.
    fn settings(&self, dir: &str, plan: Option<String>) -> Restore {
        Restore {
            target: self.target.clone(),
            until: if plan.is_some() { Until::Newest } else { Until::Revision(MOMENT) },
            lineage: None,
            keep_revisions: false,
            exact: false,
            users: None,
            accept_loss: false,
            plan,
            plaintext: false,
            member: NewMember {
                name: "a".to_owned(),
                data_dir: self.dir.path().join(dir).to_str().unwrap().to_owned(),
                advertise_peer_urls: "http://127.0.0.1:1".to_owned(),
                initial_cluster: MEMBERS.to_owned(),
                ..NewMember::default()
            },
        }
    }

    /// Restores, and returns the keys and then the leases of the directory.
    fn run(&self, settings: &Restore) -> Result<(Restored, String)> {
        let restored = restore(settings, &|line| self.said.borrow_mut().push_str(line))?;
        restored.check(&settings.member)?;
        let db = database::open(&database_of(settings), false)?;
        let rows = database::served_rows(&db)?;
        let keys =
            rows.iter().map(|row| String::from_utf8_lossy(KeyValue::decode(row).unwrap().key).into_owned());
        let leases = snapshots::small_state::rows_of(&db.snapshot(), bucket::LEASE).unwrap();
        let words = keys.filter(|key| !key.is_empty()).chain(leases.iter().map(|(id, _)| id[7].to_string()));
        Ok((restored, words.collect::<Vec<_>>().join(" ")))
    }

    /// Whether a restore is refused for that. It then succeeds with the loss accepted.
    fn has_lost_users(&self, dir: &str) -> bool {
        let settings = self.settings(dir, None);
        let is_lost = match self.run(&settings) {
            Err(Error::Doubt(RestoreDoubt::LostUsers(_))) => true,
            other => other.map(|_| false).unwrap(),
        };
        if is_lost {
            assert!(!self.dir.path().join(dir).exists());
            assert_eq!(self.run(&Restore { accept_loss: true, ..settings }).unwrap().1, EXACT);
        }
        is_lost
    }

    fn restored(&self, dir: &str) -> String {
        self.run(&self.settings(dir, None)).unwrap().1
    }
}

fn database_of(settings: &Restore) -> LocalFile {
    LocalFile::clear(snapshots::dbfile::db_path(&settings.member.data_dir))
}

const EXACT: &str = "data mainstay/quota/a one two 1 2";

#[test]
fn every_form_of_later_changes_shows_the_same() {
    let stores: [fn(&Scene); 4] = [
        |scene| drop(scene.delta(MOMENT + 1, false)),
        |scene| drop(scene.delta(MOMENT + 1, true)),
        |scene| scene.full(0),
        |scene| scene.full(MOMENT + 2),
    ];
    for (form, store) in stores.into_iter().enumerate() {
        let mut scene = Scene::new();
        scene.delete(&["one"]);
        scene.put("mainstay/removed/m", 0);
        scene.put("two", 2);
        scene.delete(&["data", "mainstay/quota/a", "two"]);
        store(&scene);
        assert_eq!(
            scene.restored("amended"),
            "data mainstay/quota/a mainstay/removed/m two 2",
            "form {form}"
        );
        for (dir, exact, keep_revisions) in [("exact", true, false), ("kept", false, true)] {
            let (restored, keys) =
                scene.run(&Restore { exact, keep_revisions, ..scene.settings(dir, None) }).unwrap();
            assert_eq!((keys.as_str(), restored.leased, restored.amendment), (EXACT, 2, None));
        }
    }
}

#[test]
fn a_later_full_backup_shows_the_end_of_a_lease_that_had_lost_its_key() {
    let mut scene = Scene::new();
    scene.delete(&["data", "one", "two"]);
    scene.delta(MOMENT + 1, false);
    let (first, keys) = scene.run(&scene.settings("first", None)).unwrap();
    assert_eq!((keys.as_str(), first.plan.look_ahead), (EXACT, None));
    scene.leases = vec![2];
    scene.full(0);
    assert_eq!(scene.restored("later"), "data mainstay/quota/a two 2");
    assert_eq!(scene.run(&scene.settings("second", first.plan_id)).unwrap().1, EXACT);
}

#[test]
fn members_agree_while_the_backup_grows_and_refuse_when_they_cannot() {
    let mut scene = Scene::new();
    scene.put("one", 3);
    let small = scene.delta(MOMENT + 1, false);
    let (first, keys) = scene.run(&scene.settings("first", None)).unwrap();
    assert_eq!(first.amendment.as_ref().unwrap().left_out, [(b"one".to_vec(), Fate::ChangedHands)]);
    scene.delete(&["two"]);
    scene.delete(&["mainstay/quota/a"]);
    let merged = scene.delta(MOMENT + 1, false);
    std::fs::remove_file(small).unwrap();
    let (second, same) = scene.run(&scene.settings("second", first.plan_id.clone())).unwrap();
    assert_eq!((second.contents, second.begins, same), (first.contents, first.begins, keys));
    assert_eq!(scene.restored("anew"), "data");

    let exact = Restore { exact: true, ..scene.settings("exact", first.plan_id.clone()) };
    assert!(matches!(scene.run(&exact), Err(Error::Misused(_))));
    std::fs::remove_file(merged).unwrap();
    let refused = scene.run(&scene.settings("third", first.plan_id)).unwrap_err().to_string();
    assert!(refused.contains("would get other keys than the first"), "{refused}");
    assert!(!scene.dir.path().join("third").exists());
}

#[test]
fn damage_after_the_moment_is_reported_and_passed() {
    let mut scene = Scene::new();
    scene.put("data", 0);
    scene.delta(MOMENT + 1, false);
    scene.delete(&["one"]);
    std::fs::write(scene.delta(MOMENT + 2, false), "damaged").unwrap();
    scene.delete(&["two"]);
    scene.delta(MOMENT + 3, false);
    let (restored, keys) = scene.run(&scene.settings("damaged", None)).unwrap();
    assert_eq!(keys, "data mainstay/quota/a one 1");
    assert!(restored.amendment.unwrap().is_partial);
    assert!(scene.said.borrow().contains("Warning: later changes cannot be read"), "{:?}", scene.said);
}

#[test]
fn the_check_finds_a_directory_that_does_not_hold_the_plan() {
    let scene = Scene::new();
    let data = snapshots::ledger::row_name(Revision::new(2, 0), false);
    let mut other = Vec::new();
    KeyValue { key: b"data", value: b"other", ..KeyValue::default() }.encode(&mut other);
    for (dir, write, flaw) in [
        ("key", Write::delete(bucket::KEY, data.clone()), "3 keys instead of 4"),
        ("value", Write::put(bucket::KEY, data, other), "keys differ"),
        ("lease", Write::delete(bucket::LEASE, 1_i64.to_be_bytes().to_vec()), "not the lease"),
    ] {
        let settings = scene.settings(dir, None);
        let (restored, _) = scene.run(&settings).unwrap();
        let mut db = database::open(&database_of(&settings), true).unwrap();
        db.apply(&write).unwrap();
        db.commit().unwrap();
        drop(db);
        let found = restored.check(&settings.member).unwrap_err().to_string();
        assert!(found.contains(flaw), "{found}");
    }
}

#[test]
fn a_view_has_the_wanted_keys_and_refuses_what_a_restore_refuses() {
    let mut scene = Scene::new();
    scene.delete(&["one"]);
    scene.put("other", 0);
    scene.put("data", 0);
    scene.delta(MOMENT + 1, false);
    scene.delta(MOMENT + 2, false);
    let source = crate::past::Source::Backup { target: scene.target.clone(), lineage: None };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let view = |until| {
        let state = runtime.block_on(source.state(until, vec![types::KeyRange::new("o", "z")], &|_| {}))?;
        let all = proto::etcdserverpb::RangeRequest { range_end: "\0".into(), ..Default::default() };
        Ok::<_, Error>(Vec::from_iter(state.range(&all)?.kvs.into_iter().map(|pair| pair.key)))
    };
    assert_eq!(view(Until::Revision(MOMENT)).unwrap(), ["one", "two"]);
    assert_eq!(view(Until::Newest).unwrap(), ["other", "two"]);

    let right = scene.rows().fold(crc32c::crc32c(b"key"), |hash, (at, row)| {
        crc32c::crc32c_append(
            hash,
            &[snapshots::ledger::row_name(at, row.tombstone), row.row.clone()].concat(),
        )
    });
    for hash in [right, right ^ 1] {
        let mut delta = Builder::default();
        delta.hash(HashRecord { time: Time(9), revision: scene.revision(), compacted: -1, hash });
        scene.notes(&delta);
        let restored =
            scene.run(&Restore { until: Until::Newest, ..scene.settings(&hash.to_string(), None) });
        assert_eq!([view(Until::Newest).is_ok(), restored.is_ok()], [hash == right; 2]);
    }
}

#[test]
fn a_lost_or_unreadable_copy_of_users_is_refused() {
    let scene = Scene::new();
    let version = crate::decide::users::UsersVersion { revision: 4, is_enabled: false };
    let state = crate::State {
        format: crate::FORMAT,
        revision: MOMENT,
        users: Some(version.number()),
        ..Default::default()
    };
    crate::full::write_document(&scene.target, &Name::State(LINEAGE), &state).unwrap();
    for (dir, copy) in [
        ("lost", None),
        ("unreadable", Some(vec![7; 40])),
        ("intact", database::users::Users::default().pack()),
    ] {
        if let Some(copy) = copy {
            let mut delta = Builder::default();
            delta.users(MOMENT, version.revision);
            delta.users_copy(version, &copy);
            scene.notes(&delta);
        }
        assert_eq!(scene.has_lost_users(dir), dir != "intact", "{dir}");
    }
}

#[test]
fn a_lost_change_of_users_is_refused_if_a_later_delta_or_the_state_names_it() {
    let version = crate::decide::users::UsersVersion { revision: 4, is_enabled: true };
    for (is_in_state, is_lost) in [(false, false), (false, true), (true, false), (true, true)] {
        let scene = Scene::new();
        let mut delta = Builder::default();
        if !is_lost {
            delta.users(MOMENT, version.revision);
            delta.users_change(Time(1), version);
            delta.users_copy(version, &database::users::Users::default().pack().unwrap());
        }
        if is_in_state {
            let (version, first, last) = (version.number(), MOMENT + 1, MOMENT);
            let users_delta =
                Some(crate::UsersDelta { version, has_copy: false, first, last, time: Time(2) });
            let state =
                crate::State { format: crate::FORMAT, revision: MOMENT, users_delta, ..Default::default() };
            crate::full::write_document(&scene.target, &Name::State(LINEAGE), &state).unwrap();
        } else {
            delta.users_earlier(version);
        }
        scene.notes(&delta);
        assert_eq!(scene.has_lost_users("a"), is_lost, "{is_in_state}");
    }
}

#[test]
fn a_session_that_took_a_lock_later_is_ended() {
    let mut scene = Scene::new();
    scene.put("lock/2", 2);
    scene.delta(MOMENT + 1, false);
    assert_eq!(scene.restored("held"), "data mainstay/quota/a one 1");
    scene.delete(&["lock/2"]);
    scene.delta(MOMENT + 2, false);
    assert_eq!(scene.restored("released"), EXACT);
}

#[test]
fn lost_changes_need_a_choice_but_not_from_the_other_members() {
    let mut scene = Scene::new();
    scene.put("lost", 0);
    scene.put("later", 0);
    scene.delta(MOMENT + 2, false);
    for lineage in [None, Some("1".to_owned())] {
        let newest = Restore { until: Until::Newest, lineage, ..scene.settings("first", None) };
        assert!(matches!(scene.run(&newest), Err(Error::Doubt(RestoreDoubt::LostChanges(_)))));
    }
    let accepting = Restore { until: Until::Newest, accept_loss: true, ..scene.settings("first", None) };
    let (first, keys) = scene.run(&accepting).unwrap();
    assert_eq!(scene.run(&scene.settings("second", first.plan_id)).unwrap().1, keys);
    assert_eq!(scene.restored("by its revision"), keys);
}
