//! Stamps, which tie the contents of an object to its name and to its backup. Checksums alone cannot tell that an intact
//! object is in the wrong place, or that it was written for another cluster.

use serde::{Deserialize, Serialize};

use super::names::Name;

/// Identifies the backup of one cluster and its descendants. Cluster ids cannot do that: clusters that were started with the
/// same flags have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Origin(pub(crate) u32);

impl Origin {
    /// The origin that an owner stamps on its objects, derived from the owner's random key name.
    pub(crate) fn of_owner(key: &str) -> Origin {
        Origin(crc32c::crc32c(key.as_bytes()).max(1))
    }
}

/// See the module. Objects written by the first release have no stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// `None` if the target had no owner.
    pub(crate) origin: Option<Origin>,
    /// CRC32C of the object's name.
    pub(crate) name: u32,
}

impl Stamp {
    pub(crate) fn new(origin: Option<Origin>, name: &Name) -> Stamp {
        Stamp { origin, name: crc32c::crc32c(name.to_string().as_bytes()) }
    }

    /// Checks that the stamp belongs to an object with this name.
    pub(crate) fn check_name(self, name: &Name) -> Result<(), String> {
        if self == Stamp::new(self.origin, name) {
            Ok(())
        } else {
            Err("it has the contents of another object".to_owned())
        }
    }

    /// Checks that the object belongs to a lineage with this origin.
    pub(crate) fn check_origin(self, origin: Option<Origin>) -> Result<(), String> {
        match (self.origin, origin) {
            (Some(own), Some(origin)) if own != origin => {
                Err("it belongs to the backup of another cluster".to_owned())
            }
            _ => Ok(()),
        }
    }
}
