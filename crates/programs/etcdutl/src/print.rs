//! The output of `hashkv`.

use mvcc::KvHash;
use snapshot_commands::print::{Format, no_protobuf, table};
use snapshots::Failure;

/// Formats the result of `hashkv`.
pub(crate) fn hash_kv(format: Format, found: &KvHash) -> Result<String, Failure> {
    let KvHash { hash, revision, compacted } = found;
    let row = [hash.to_string(), revision.to_string(), compacted.to_string()];
    Ok(match format {
        Format::Simple => format!("{}\n", row.join(", ")),
        Format::Table => table(&["hash", "hash revision", "compact revision"], &[row.to_vec()]),
        Format::Fields => {
            format!("\"Hash\" : {hash}\n\"Hash revision\" : {revision}\n\"Compact revision\" : {compacted}\n")
        }
        Format::Json => {
            format!("{{\"hash\":{hash},\"hashRevision\":{revision},\"compactRevision\":{compacted}}}\n")
        }
        Format::Protobuf => return Err(no_protobuf()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts were recorded from etcdutl 3.7.1.
    #[test]
    fn hash_kv_is_etcdutls() {
        let found = KvHash { hash: 1_097_346_172, revision: 62, compacted: 20 };
        assert_eq!(hash_kv(Format::Simple, &found).unwrap(), "1097346172, 62, 20\n");
        assert_eq!(
            hash_kv(Format::Table, &found).unwrap(),
            "┌────────────┬───────────────┬──────────────────┐\n\
             │    HASH    │ HASH REVISION │ COMPACT REVISION │\n\
             ├────────────┼───────────────┼──────────────────┤\n\
             │ 1097346172 │            62 │               20 │\n\
             └────────────┴───────────────┴──────────────────┘\n"
        );
        assert!(Format::from_name("yaml").is_err());
    }
}
