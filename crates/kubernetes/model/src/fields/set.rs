//! Sets of fields in the format of `fieldsV1`, such as `{"f:spec": {"f:replicas": {}}}`.
//!
//! An operation on two sets visits the smaller set, so that comparing many small owners with one large change is cheap.

use kube_json::{Key, Map, Packed, Part, Table, Value};

/// A part of an object, with the fields below it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Set {
    /// Whether the part itself is in the set.
    pub(super) member: bool,
    /// Keyed by the format's names: `f:NAME`, `k:{KEYS}` or `v:VALUE`. None of these sets is empty.
    pub(super) below: Table<Set>,
}

/// Marks a field that is itself in the set, when fields below it are also in the set.
const SELF: &str = ".";

/// The name of a field, or of an entry of a map.
pub(super) fn field(name: &str) -> Key {
    Key::const_new("f:") + name
}

impl Set {
    /// The set that contains only the part itself, and nothing below it.
    pub(super) const MEMBER: Set = Set { member: true, below: Table::new() };

    /// The set of one field, such as `spec.replicas`.
    pub(super) fn of_path(path: &str) -> Set {
        path.rsplit('.').fold(Set::MEMBER, |below, name| Set {
            member: false,
            below: Table::from_iter([(field(name), below)]),
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.member && self.below.is_empty()
    }

    /// Puts a set below a name, unless it is empty.
    pub(super) fn put(&mut self, name: impl FnOnce() -> Key, set: Set) {
        if !set.is_empty() {
            self.below.insert(name(), set);
        }
    }

    pub(super) fn add(&mut self, other: &Set) {
        self.member |= other.member;
        for (name, theirs) in &other.below {
            match self.below.get_mut(name) {
                Some(mine) => mine.add(theirs),
                None => drop(self.below.insert(name.clone(), theirs.clone())),
            }
        }
    }

    /// Removes the members of another set. The fields below them stay.
    pub(super) fn subtract(&mut self, other: &Set) {
        self.member &= !other.member;
        if self.below.len() <= other.below.len() {
            return self.below.retain(|name, mine| {
                other.below.get(name).inspect(|theirs| mine.subtract(theirs));
                !mine.is_empty()
            });
        }
        for (name, theirs) in &other.below {
            let Some(mine) = self.below.get_mut(name) else { continue };
            mine.subtract(theirs);
            if mine.is_empty() {
                self.below.remove(name);
            }
        }
    }

    /// Removes the members of another set, with everything below them.
    pub(super) fn cut(&mut self, other: &Set) {
        if other.member {
            *self = Set::default();
        }
        for (name, theirs) in &other.below {
            let Some(mine) = self.below.get_mut(name) else { continue };
            mine.cut(theirs);
            if mine.is_empty() {
                self.below.remove(name);
            }
        }
    }

    /// The fields that are in both sets.
    pub(super) fn intersection(&self, other: &Set) -> Set {
        let (small, large) =
            if self.below.len() <= other.below.len() { (self, other) } else { (other, self) };
        let mut both = Set { member: self.member && other.member, ..Set::default() };
        for (name, one) in &small.below {
            if let Some(another) = large.below.get(name) {
                both.put(|| name.clone(), one.intersection(another));
            }
        }
        both
    }

    /// The number of members.
    pub(super) fn len(&self) -> usize {
        usize::from(self.member) + self.below.values().map(Set::len).sum::<usize>()
    }

    /// The paths of the first `max` members as errors show them, such as `.spec.replicas`.
    pub(super) fn paths(&self, max: usize) -> Vec<String> {
        let mut paths = Vec::new();
        self.collect("", max, &mut paths);
        paths
    }

    /// Members at one level come before members at deeper levels.
    fn collect(&self, path: &str, max: usize, paths: &mut Vec<String>) {
        let below = |name: &str| kube_json::go::shortened(&format!("{path}{}", shown(name))).into_owned();
        let members = self.below.iter().filter(|(_, set)| set.member).take(max - paths.len());
        paths.extend(members.map(|(name, _)| below(name)));
        for (name, set) in self.below.iter().filter(|(_, set)| !set.below.is_empty()) {
            if paths.len() < max {
                set.collect(&below(name), max, paths);
            }
        }
    }

    /// The set as `fieldsV1`.
    pub(super) fn to_json(&self) -> Value {
        match Packed::of_tree(self, Set::parts) {
            Some(packed) => Map::from(packed).into(),
            None => self.to_tree(),
        }
    }

    /// The parts of `fieldsV1` in order. An empty object already means that the field itself is in the set.
    fn parts(&self) -> impl Iterator<Item = (&str, &Set)> {
        static MEMBER: Set = Set::MEMBER;
        let mark = (self.member && !self.below.is_empty()).then_some((SELF, &MEMBER));
        mark.into_iter().chain(self.below.iter().map(|(name, set)| (name.as_str(), set)))
    }

    fn to_tree(&self) -> Value {
        self.parts().map(|(name, set)| (name, set.to_tree())).collect()
    }

    /// Reads `fieldsV1`. `None` if it is malformed.
    pub(super) fn from_json(json: &Value) -> Option<Set> {
        let mut set = Set::default();
        if json.is_null() {
            return Some(set);
        }
        let map = json.as_object()?;
        if let Some(packed) = map.packed() {
            return Set::from_parts(&mut packed.parts());
        }
        for (name, below) in map {
            let below = if name == SELF { Set::default() } else { Set::from_json(below)? };
            set.put_read(name.clone(), below)?;
        }
        Some(set)
    }

    fn from_parts(parts: &mut impl Iterator<Item = Part>) -> Option<Set> {
        let mut set = Set::default();
        while let Some(Part::Begin(name)) = parts.next() {
            set.put_read(name, Set::from_parts(parts)?)?;
        }
        Some(set)
    }

    /// Adds a member of `fieldsV1`. `None` if its name is malformed.
    fn put_read(&mut self, name: Key, mut below: Set) -> Option<()> {
        if name == SELF {
            self.member = true;
            return Some(());
        }
        below.member |= below.below.is_empty();
        let name = match name.split_once(':')? {
            ("f", _) => name,
            // Equal keys can be written in several ways.
            (form @ ("k" | "v" | "i"), text) => {
                let value: Value = serde_json::from_str(text).ok()?;
                (form != "k" || value.is_object())
                    .then(|| Key::new(form) + ":" + &kube_json::go::json(&value))?
            }
            // A later release of Kubernetes may know more forms of names.
            (form, _) if form.len() == 1 => return Some(()),
            _ => return None,
        };
        self.below.insert(name, below);
        Some(())
    }
}

/// A name as errors show it: `.spec`, `[name="a",port=80]` or `[="a"]`.
pub(super) fn shown(name: &str) -> String {
    match name.split_once(':').unwrap_or(("f", name)) {
        ("k", keys) => {
            let keys: Map = serde_json::from_str(keys).unwrap_or_default();
            let keys: Vec<String> = keys.iter().map(|(key, value)| format!("{key}={value}")).collect();
            format!("[{}]", keys.join(","))
        }
        ("v", value) => format!("[={}]", serde_json::from_str::<Value>(value).unwrap_or_default()),
        ("i", index) => format!("[{index}]"),
        (_, name) => format!(".{name}"),
    }
}
