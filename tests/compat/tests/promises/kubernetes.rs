//! Checks that the API server reads the objects that earlier releases have stored.

use compat::{
    calls::holds,
    stored::kubernetes::{self, Api},
};
use serde_json::Value;

#[test]
fn stored_objects_are_read_whole() {
    if let Some(release) = compat::recording() {
        kubernetes::store(&release);
    }
    for (release, stored) in kubernetes::of_all_releases() {
        let (dir, expected) = (stored.unpack(), stored.expected());
        assert!(expected.contains("CustomResourceDefinition"), "{release}: the description is incomplete");
        let api = Api::start(dir.path());
        for (path, was) in expected.lines().map(|line| line.split_once(' ').unwrap()) {
            let (was, is): (Value, _) = (serde_json::from_str(was).unwrap(), api.get(path));
            assert!(holds(&was, &is), "{release}, {path}:\nwas {was}\nis  {is}");
            let list = api.get(path.rsplit_once('/').unwrap().0);
            let is_it = |item: &Value| holds(&was["metadata"], &item["metadata"]);
            assert!(list["items"].as_array().unwrap().iter().any(is_it), "{release}, {path}: not in {list}");
        }
    }
}
