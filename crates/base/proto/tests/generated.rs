//! Compares `src/generated` with the .proto files. The generated code is in the repository because its
//! generator would increase the number of crates in a build by a tenth. `UPDATE_PROTO=1` writes it.

mod fields;

use std::{env, fs, path::Path};

#[test]
fn generated_code_is_current() {
    let descriptors = crate::descriptors::compiled();
    let written = tempfile::tempdir().unwrap();
    fs::write(written.path().join("fields.rs"), fields::tables(&descriptors)).unwrap();
    prost_build::Config::new()
        .bytes(["."])
        .enable_type_names()
        .btree_map(["."])
        .extern_path(".etcdserverpb.TxnRequest", "crate::txn::TxnRequest")
        .out_dir(written.path())
        .compile_fds(descriptors)
        .unwrap();

    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/generated");
    let update = env::var_os("UPDATE_PROTO").is_some();
    for file in fs::read_dir(written.path()).unwrap() {
        let file = file.unwrap();
        let new = fs::read_to_string(file.path()).unwrap();
        let path = stored.join(file.file_name());
        if update {
            fs::write(&path, &new).unwrap();
        }
        let old = fs::read_to_string(&path).unwrap_or_default();
        assert!(old == new, "{} is not of the .proto files: set UPDATE_PROTO=1", path.display());
    }
    let count = |folder: &Path| fs::read_dir(folder).unwrap().count();
    assert_eq!(count(&stored), count(written.path()), "a file is left of a package that is gone");
}
