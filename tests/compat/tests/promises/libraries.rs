//! Compares the public items of the libraries.

use std::{collections::BTreeSet, fs};

use compat::{items, recorded};

const LIBRARIES: [(&str, &str); 7] = [
    ("mainstay_client", "crates/clients/mainstay-client"),
    ("mainstay_cache", "crates/clients/mainstay-cache"),
    ("mainstay_controller", "crates/clients/mainstay-controller"),
    ("mainstay_registry", "crates/clients/mainstay-registry"),
    ("mainstay_server", "crates/mainstay-server"),
    ("mainstay_tls", "crates/base/tls"),
    ("client", "crates/clients/client"),
];

#[test]
fn public_items_stay() {
    let mut offered = BTreeSet::new();
    for (name, folder) in LIBRARIES {
        let sources = e2e::root().join(folder).join("src");
        let mut lines = items::public(&|file| fs::read_to_string(sources.join(file)).ok());
        if name == "client" {
            // The structs and enums of `client` may gain fields and variants: see `users_of_client`.
            lines.retain(|line| !line.contains(items::EXHAUSTIVE));
        }
        offered.extend(lines.iter().map(|line| format!("{name}::{line}")));
    }
    recorded::hold("items", &offered);
}
