//! `--etcd-servers-overrides`: resources that are kept in separate stores.

use super::given::Given;

const FLAG: &str = "etcd-servers-overrides";
/// The resources that change most often, with their paths in the store. Most other resources must share a store,
/// because the server uses them in one transaction or at one revision.
const MOVABLE: [(&str, &str); 4] = [
    ("/events", "events"),
    ("coordination.k8s.io/leases", "leases"),
    ("/pods", "pods"),
    ("/nodes", "minions"),
];

/// An additional store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Override {
    /// Its URLs.
    pub servers: Vec<String>,
    /// The paths of the resources that it keeps.
    pub paths: Vec<String>,
}

/// Resources with the same servers share a store.
pub(super) fn read(given: &mut Given, ignored: &mut Vec<String>) -> Result<Vec<Override>, String> {
    let mut overrides: Vec<Override> = Vec::new();
    for one in given.list(FLAG) {
        let parts = one
            .split_once('#')
            .map(|(resource, urls)| (resource, urls.split(';').map(str::to_owned).collect::<Vec<_>>()));
        let Some((resource, servers)) =
            parts.filter(|(_, urls)| urls.iter().all(|url| !url.is_empty() && !url.contains('#')))
        else {
            return Err(format!(
                "--{FLAG} must be like /events#URL;URL,coordination.k8s.io/leases#URL, not {one:?}"
            ));
        };
        // As in Kubernetes: these are the same objects as `/events`, so only the `/events` entry determines their
        // store.
        if resource == "events.k8s.io/events" {
            ignored.push(format!("{FLAG}={resource}"));
            continue;
        }
        let Some((_, path)) = MOVABLE.iter().find(|(name, _)| *name == resource) else {
            let names = MOVABLE.map(|(name, _)| name).join(", ");
            return Err(format!(
                "--{FLAG}: {resource:?} cannot have its own store; supported resources: {names}"
            ));
        };
        // The last override wins.
        overrides.iter_mut().for_each(|other| other.paths.retain(|own| own != path));
        match overrides.iter_mut().find(|other| other.servers == servers) {
            Some(other) => other.paths.push((*path).to_owned()),
            None => overrides.push(Override { servers, paths: vec![(*path).to_owned()] }),
        }
    }
    overrides.retain(|other| !other.paths.is_empty());
    Ok(overrides)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_model::catalog::Catalog;

    #[test]
    fn the_paths_are_those_of_the_resources() {
        let catalog = Catalog::built_in();
        for (name, path) in MOVABLE {
            let (group, plural) = name.split_once('/').unwrap();
            assert_eq!(catalog.resource(group, "v1", plural).unwrap().storage.path, path);
        }
    }

    #[test]
    fn resources_share_a_store_and_the_last_entry_counts() {
        let parse =
            |text: &str| read(&mut Given([(FLAG.to_owned(), vec![text.to_owned()])].into()), &mut Vec::new());
        let shared =
            Override { servers: vec!["a".into(), "b".into()], paths: vec!["events".into(), "pods".into()] };
        assert_eq!(parse("/pods#c,/events#a;b,events.k8s.io/events#d,/pods#a;b").unwrap(), [shared]);
        for wrong in ["/events", "/events#", "/events#a;", "/events#a#b", "events#a", "/secrets#a", "/Pods#a"]
        {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
