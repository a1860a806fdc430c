//! Holds every command to its row in `contract/goals.tsv`. `tests/e2e` checks that the tests of the rows exist.

use std::collections::BTreeMap;

use super::{DRY_RUN, YES, leaves};

const TABLE: &str = include_str!("../../../../../contract/goals.tsv");

#[test]
fn each_command_has_a_row_and_each_goal_a_test_that_misses_it() {
    let mut rows: BTreeMap<&str, Vec<&str>> = TABLE
        .lines()
        .skip(1)
        .filter_map(|row| row.split_once('\t'))
        .map(|(name, rest)| (name, rest.split('\t').collect()))
        .collect();
    for (path, _) in leaves() {
        let name = path.join(" ");
        let row = rows
            .remove(&*name)
            .unwrap_or_else(|| panic!("the command {name:?} needs a row in contract/goals.tsv"));
        let [goal, test, _] = row[..] else { panic!("{name}: {row:?}") };
        assert_eq!(goal == "-", test == "-", "{name}: a goal needs a test in which the command is not done");
    }
    assert!(rows.is_empty(), "there are no such commands: {:?}", rows.keys());
}

#[test]
fn each_command_that_asks_has_a_dry_run() {
    for (path, command) in leaves() {
        let asks = command.flags.iter().any(|flag| flag.help == YES.help);
        assert!(!asks || command.flags.iter().any(|flag| flag.name == DRY_RUN.name), "{path:?}");
    }
}
