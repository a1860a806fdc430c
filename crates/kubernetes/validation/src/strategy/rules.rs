//! The properties of a kind that are plain data.

use kube_model::names::Format;

/// How writes and deletions treat the objects of a kind. Paths look like `metadata.labels`.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// `None` for kinds that are only requests: their metadata is not validated.
    pub(crate) name: Option<Format>,
    /// The fields whose change raises `metadata.generation`. `None` if the kind has no generation.
    pub(crate) generation: Option<&'static [&'static str]>,
    /// The fields that keep their stored values in an update. If `status` is among them, a creation clears it.
    pub(crate) resets: &'static [&'static str],
    /// The fields that the writer does not take ownership of, if they differ from `resets`.
    pub(crate) unowned: Option<&'static [&'static str]>,
    /// A new object keeps the status that it was sent with.
    pub(crate) reported: bool,
    /// A finalizer needs a domain, unless it is built into Kubernetes.
    pub(crate) standard_finalizers: bool,
    /// Only a creation checks the format of `generateName` and the domains of finalizers.
    pub(crate) loose_updates: bool,
    /// An update checks only that `generateName` is a valid path segment.
    pub(crate) loose_prefix: bool,
    /// Even a creation checks only that `generateName` is a valid path segment. The generated name is checked like any
    /// other name.
    pub(crate) any_prefix: bool,
    /// An update must name the revision that it is based on.
    pub conditional: bool,
    /// An update creates the object if it does not exist.
    pub upsert: bool,
    /// An apply to the status creates the object if it does not exist.
    pub status_creates: bool,
    /// A deletion returns the object.
    pub returned: bool,
    /// A deletion without a policy orphans the dependents.
    pub orphans: bool,
    /// The garbage collector ignores the kind.
    pub ungarbaged: bool,
    /// A warning for every request. Usually empty.
    pub deprecated: &'static str,
    /// A warning for a deletion without a policy. Usually empty.
    pub deletion_warning: &'static str,
}

impl Rules {
    pub(crate) const fn unnamed() -> Rules {
        Rules {
            name: None,
            generation: None,
            resets: &[],
            unowned: None,
            reported: false,
            standard_finalizers: false,
            loose_updates: false,
            loose_prefix: false,
            any_prefix: false,
            conditional: false,
            upsert: false,
            status_creates: false,
            returned: false,
            orphans: false,
            ungarbaged: false,
            deprecated: "",
            deletion_warning: "",
        }
    }

    pub(crate) const fn named(format: Format) -> Rules {
        Rules { name: Some(format), ..Rules::unnamed() }
    }

    pub(crate) const fn generation(self, paths: &'static [&'static str]) -> Rules {
        Rules { generation: Some(paths), ..self }
    }

    pub(crate) const fn resets(self, resets: &'static [&'static str]) -> Rules {
        Rules { resets, ..self }
    }

    pub(crate) const fn unowned(self, paths: &'static [&'static str]) -> Rules {
        Rules { unowned: Some(paths), ..self }
    }

    pub(crate) const fn reported(self) -> Rules {
        Rules { reported: true, ..self }
    }

    pub(crate) const fn standard_finalizers(self) -> Rules {
        Rules { standard_finalizers: true, ..self }
    }

    pub(crate) const fn loose_prefix(self) -> Rules {
        Rules { loose_prefix: true, ..self }
    }

    pub(crate) const fn any_prefix(self) -> Rules {
        Rules { any_prefix: true, ..self }
    }

    pub(crate) const fn loose_updates(self) -> Rules {
        Rules { loose_updates: true, ..self }
    }

    pub(crate) const fn conditional(self) -> Rules {
        Rules { conditional: true, ..self }
    }

    pub(crate) const fn upsert(self) -> Rules {
        Rules { upsert: true, ..self }
    }

    pub(crate) const fn status_creates(self) -> Rules {
        Rules { status_creates: true, ..self }
    }

    pub(crate) const fn returned(self) -> Rules {
        Rules { returned: true, ..self }
    }

    pub(crate) const fn orphans(self) -> Rules {
        Rules { orphans: true, ..self }
    }

    pub(crate) const fn ungarbaged(self) -> Rules {
        Rules { ungarbaged: true, ..self }
    }

    pub(crate) const fn deprecated(self, deprecated: &'static str) -> Rules {
        Rules { deprecated, ..self }
    }

    pub(crate) const fn deletion_warning(self, deletion_warning: &'static str) -> Rules {
        Rules { deletion_warning, ..self }
    }
}
