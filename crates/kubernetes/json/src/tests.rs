//! Compares the tree with that of `serde_json`, on generated texts and changes.

use std::collections::BTreeMap;

use crate::{Map, Packed, Table, Value, json};

struct Random(u64);

impl Random {
    fn below(&mut self, max: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % max
    }

    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len())]
    }

    /// The inside of a JSON string.
    fn name(&mut self) -> String {
        let pieces =
            ["a", "b", "f:", "ä", r#"\""#, r"\\", r"\n", r"\u0061", "~", "/", "0", "a-name-that-is-long"];
        (0..self.below(4)).map(|_| self.pick(&pieces)).collect()
    }

    fn text(&mut self, levels: usize, only_objects: bool) -> String {
        let count = if levels == 0 { 0 } else { [0, 1, 2, 3, 5, 40][self.below(3 + levels.min(3))] };
        match if only_objects { 0 } else { self.below(5) } {
            0 | 1 => {
                let members: Vec<String> = (0..count)
                    .map(|_| format!("\"{}\":{}", self.name(), self.text(levels - 1, only_objects)))
                    .collect();
                format!("{{{}}}", members.join(","))
            }
            2 => format!(
                "[{}]",
                (0..count).map(|_| self.text(levels - 1, false)).collect::<Vec<_>>().join(",")
            ),
            3 => format!("\"{}\"", self.name()),
            _ => self
                .pick(&["null", "true", "false", "0", "-7", "1.0", "1e30", "18446744073709551615"])
                .to_owned(),
        }
    }
}

#[test]
fn texts_are_read_written_and_searched_as_by_serde_json() {
    let mut random = Random(1);
    for _ in 0..1000 {
        let text = random.text(3, false);
        let ours: Value = serde_json::from_str(&text).unwrap();
        let theirs: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(ours.to_string(), theirs.to_string());
        assert_eq!(format!("{ours:#}"), format!("{theirs:#}"));
        for pointer in ["", "a", "/", "/a", "/0", "/00", "/+0", "/1/a", "/~0", "/~1", "/a/0", "//"] {
            let expected = theirs.pointer(pointer).map(ToString::to_string);
            assert_eq!(ours.pointer(pointer).map(ToString::to_string), expected, "{pointer} in {text}");
            assert_eq!(ours.clone().pointer_mut(pointer).map(|part| part.to_string()), expected);
        }
    }
}

#[test]
fn a_table_behaves_as_a_tree_at_every_size() {
    let mut random = Random(2);
    let mut large_tables = 0;
    for _ in 0..50 {
        let mut ours = Table::new();
        let mut theirs = BTreeMap::new();
        for step in 0..150 {
            let name = random.name();
            match random.below(20) {
                0 => {
                    ours.retain(|_, value| *value % 7 != 0);
                    theirs.retain(|_, value| *value % 7 != 0);
                }
                1..5 => assert_eq!(ours.remove(&name), theirs.remove(&name)),
                5..8 => assert_eq!(ours.get(&name), theirs.get(&name)),
                _ => assert_eq!(ours.insert(&name, step), theirs.insert(name, step)),
            }
            assert!(ours.iter().map(|(name, value)| (name.to_string(), *value)).eq(theirs.clone()));
        }
        assert_eq!(ours, theirs.into_iter().collect());
        large_tables += usize::from(ours.len() > 32);
    }
    assert!(large_tables > 10, "too few have outgrown their list");
}

#[test]
fn a_packed_object_equals_its_tree_and_other_texts_are_not_packed() {
    fn depth(value: &Value) -> usize {
        1 + value.as_object().unwrap().values().map(depth).max().unwrap_or(0)
    }
    fn members(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
        value.as_object().unwrap().iter().map(|(name, value)| (name.as_str(), value))
    }
    let facts = |packed: Packed| (packed.text().to_owned(), packed.depth(), packed.count(), packed.parents());
    let mut random = Random(3);
    let mut packed_texts = 0;
    for _ in 0..3000 {
        let written = random.text(2, true);
        let sorted = serde_json::from_str::<Value>(&written).unwrap().to_string();
        let tree: Value = serde_json::from_str(&sorted).unwrap();
        assert_eq!(Packed::of_tree(&tree, members).map(facts), Packed::new(sorted.as_bytes()).map(facts));
        let mut damaged = sorted.clone().into_bytes();
        let index = random.below(damaged.len());
        damaged[index] = b"{}\",:\\ 1\n\xff"[random.below(10)];
        for text in [written.as_bytes(), sorted.as_bytes(), &damaged, &sorted.as_bytes()[..index]] {
            let Some(packed) = Packed::new(text) else { continue };
            let tree: Value = serde_json::from_slice(text).unwrap();
            assert_eq!((tree.to_vec(), depth(&tree)), (text.to_vec(), packed.depth()));
            let mut value = Value::from(Map::from(packed));
            assert!(value.to_vec() == text && value == tree && value != json!({}));
            value["z"] = 1.into();
            assert!(value.to_string().contains(r#""z":1"#) && value != tree);
            packed_texts += 1;
        }
    }
    assert!(packed_texts > 1000);
    let nested = |levels: usize| format!("{}{{}}{}", r#"{"a":"#.repeat(levels), "}".repeat(levels));
    assert!(
        Packed::new(nested(40).as_bytes()).is_some() && Packed::new(nested(100_000).as_bytes()).is_none()
    );
}
