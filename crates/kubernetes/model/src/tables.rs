//! Reads the tables in `data/`, which describe the built-in kinds of Kubernetes.

pub const GROUPS: &str = include_str!("../data/groups.tsv");
pub const RESOURCES: &str = include_str!("../data/resources.tsv");
pub const KINDS: &str = include_str!("../data/kinds.tsv");
pub const FIELDS: &str = include_str!("../data/fields.tsv");
pub const STORED_KINDS: &str = include_str!("../data/stored-kinds.tsv");
pub const STORED_FIELDS: &str = include_str!("../data/stored-fields.tsv");
pub const ATOMIC_TYPES: &str = include_str!("../data/atomic-types.txt");
pub const SCHEMAS: &str = include_str!("../data/schemas.tsv");
pub const UNIONS: &str = include_str!("../data/unions.tsv");
pub const RETURNED_TYPES: &str = include_str!("../data/returned-types.txt");
pub const DEFAULTS: &str = include_str!("../data/defaults.tsv");
pub const COLUMNS: &str = include_str!("../data/columns.tsv");
pub const SELECTORS: &str = include_str!("../data/selectors.tsv");
pub const STORAGE: &str = include_str!("../data/storage.tsv");
pub const DEFAULT_RBAC: &str = include_str!("../data/default-rbac.jsonl");
pub const OLDER_RBAC: &str = include_str!("../data/older-rbac.tsv");
pub const RELEASE: &str = include_str!("../data/release.txt");
pub const OLDER_RELEASES: &str = include_str!("../data/older-releases.txt");
pub const GATES: &str = include_str!("../data/gates.tsv");
pub const GATED_FIELDS: &str = include_str!("../data/gated-fields.tsv");
pub const UNMARKED_FIELDS: &str = include_str!("../data/unmarked-fields.tsv");
pub const ARRIVALS: &str = include_str!("../data/arrivals.tsv");

/// A row of a table. Missing columns at the end count as empty.
#[derive(Clone, Debug)]
pub struct Row(Vec<&'static str>);

impl Row {
    pub fn get(&self, column: usize) -> &'static str {
        self.0.get(column).copied().unwrap_or_default()
    }

    /// The values of a column that are separated by commas.
    pub fn list(&self, column: usize) -> Vec<&'static str> {
        self.get(column).split(',').filter(|value| !value.is_empty()).collect()
    }
}

/// The rows of a table, without the heading.
pub fn rows(table: &'static str) -> impl Iterator<Item = Row> {
    table.lines().skip(1).map(|line| Row(line.split('\t').collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_all_columns() {
        let first = rows(RESOURCES).next().unwrap();
        assert_eq!((first.get(0), first.get(1), first.get(2)), ("", "v1", "bindings"));
        assert_eq!(first.get(99), "");
        assert_eq!(first.list(6), ["create"]);
        assert!(first.list(7).is_empty());
    }
}
