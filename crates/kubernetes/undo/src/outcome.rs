//! What becomes of an object that differs.

use std::fmt;

/// What becomes of an object that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is to be written, or its write has this result. A conflict may be that of an object in the same transaction.
    Write(backup::undo::Outcome),
    /// A controller makes a new one. The old one would claim to run somewhere, or point to addresses that are gone.
    Recreated,
    /// It is a Job or a Pod that has done its work, or belongs to one.
    Finished,
    /// It was already being deleted.
    WasDeleting,
    /// It cannot return.
    Blocked(Obstacle),
}

impl Outcome {
    /// It is not written yet.
    pub const PENDING: Outcome = Outcome::Write(backup::undo::Outcome::Pending);
}

/// Why an object cannot return.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the text of each says what it means")]
pub enum Obstacle {
    AddressTaken { address: String, holder: String },
    PortTaken { port: i64, holder: String },
    VolumeGone(String),
    VolumeTaken { volume: String, holder: String },
    NamespaceGone(String),
    DefinitionGone(String),
    VersionGone(String),
    OwnerGone(String),
    Replaced,
    IsDeleting,
    Fixed(Vec<String>),
    MayHaveFinished,
    MayBeUninstalled,
    Unreadable,
    Incomparable,
    KeyMissing(String),
    Unwritable(String),
}

impl Obstacle {
    /// The name in JSON.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Obstacle::AddressTaken { .. } => "address_taken",
            Obstacle::PortTaken { .. } => "port_taken",
            Obstacle::VolumeGone(_) => "volume_gone",
            Obstacle::VolumeTaken { .. } => "volume_taken",
            Obstacle::NamespaceGone(_) => "namespace_gone",
            Obstacle::DefinitionGone(_) => "definition_gone",
            Obstacle::VersionGone(_) => "version_gone",
            Obstacle::OwnerGone(_) => "owner_gone",
            Obstacle::Replaced => "replaced",
            Obstacle::IsDeleting => "is_deleting",
            Obstacle::Fixed(_) => "fixed",
            Obstacle::MayHaveFinished => "may_have_finished",
            Obstacle::Unreadable
            | Obstacle::MayBeUninstalled
            | Obstacle::Incomparable
            | Obstacle::KeyMissing(_)
            | Obstacle::Unwritable(_) => "unreadable",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const EMPTY: &str = "a StatefulSet will get a new, empty one";
        match self {
            Obstacle::AddressTaken { address, holder } => {
                write!(f, "its cluster IP {address} was given to {holder}")
            }
            Obstacle::PortTaken { port, holder } => write!(f, "its node port {port} was given to {holder}"),
            Obstacle::VolumeGone(volume) => write!(f, "its volume {volume} was deleted; {EMPTY}"),
            Obstacle::VolumeTaken { volume, holder } => {
                write!(f, "its volume {volume} was given to {holder}; {EMPTY}")
            }
            Obstacle::NamespaceGone(name) => write!(f, "its namespace {name} is gone"),
            Obstacle::DefinitionGone(name) => write!(f, "its CRD {name} is gone"),
            Obstacle::VersionGone(version) => write!(f, "its CRD no longer has the version {version}"),
            Obstacle::OwnerGone(owner) => {
                write!(f, "its owner {owner} is gone, so it would be deleted again")
            }
            Obstacle::Replaced => f.write_str("another object has its name now"),
            Obstacle::IsDeleting => f.write_str("it is still being deleted"),
            Obstacle::Fixed(paths) => write!(f, "it is not known to be safe to change back {}", paths.join(", ")),
            Obstacle::MayHaveFinished => {
                f.write_str("the history does not show whether it has finished since, so it might run twice")
            }
            Obstacle::MayBeUninstalled => f.write_str(
                "it is encrypted, and Helm may have marked it as uninstalling; add --encryption-provider-config, or go \
                 back to --before its last change",
            ),
            Obstacle::Unreadable => f.write_str(
                "it is encrypted or of an unknown version, so it cannot be checked; --encryption-provider-config may decrypt it",
            ),
            Obstacle::Incomparable => f.write_str(
                "one with its name exists, and is encrypted: it may be the same object, brought back before, or another",
            ),
            Obstacle::KeyMissing(why) => f.write_str(why),
            Obstacle::Unwritable(why) => write!(f, "it cannot be encoded: {why}"),
        }
    }
}

impl From<Obstacle> for Outcome {
    fn from(obstacle: Obstacle) -> Outcome {
        Outcome::Blocked(obstacle)
    }
}
