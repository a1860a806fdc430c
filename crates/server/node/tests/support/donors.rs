//! Running members that provide lost data to another one, without a network.

use std::{
    fmt,
    path::Path,
    sync::{Arc, Mutex},
};

use node::{Caller, Donors, EntryName, NodeHandle, RepairRequest, find_entries};
use proto::etcdserverpb::SnapshotRequest;
use types::raft::Entry;
use vfs::{OpenMode, SimDisk};

use crate::support::{config, opened, run};

/// See the module.
#[derive(Clone, Default)]
pub(crate) struct Givers(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Running members with their disks.
    members: Vec<(NodeHandle, SimDisk)>,
    /// The disk to which databases are written.
    receiver: Option<SimDisk>,
    /// The last request.
    request: Option<RepairRequest>,
}

impl fmt::Debug for Givers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Givers")
    }
}

impl Givers {
    pub(crate) fn new(members: Vec<(NodeHandle, SimDisk)>) -> Givers {
        Givers(Arc::new(Mutex::new(State { members, ..State::default() })))
    }

    /// Writes databases to that disk from now on.
    pub(crate) fn give_to(&self, disk: &SimDisk) {
        self.0.lock().unwrap().receiver = Some(disk.clone());
    }

    /// The last request.
    pub(crate) fn asked_by(&self) -> Option<RepairRequest> {
        self.0.lock().unwrap().request.clone()
    }
}

impl Donors for Givers {
    fn entries(&self, request: &RepairRequest, named: &[EntryName]) -> Result<Vec<Entry>, String> {
        let mut state = self.0.lock().unwrap();
        state.request = Some(request.clone());
        let settings = config(Path::new("/data"));
        let disks = state.members.iter().map(|(_, disk)| opened(&settings, Arc::new(disk.clone())).unwrap());
        let found = disks.map(|disk| find_entries(&settings, &*disk, named, usize::MAX));
        Ok(found.flatten().flatten().collect())
    }

    fn database(
        &self,
        request: &RepairRequest,
        to: &Path,
        judge: &mut dyn FnMut() -> Result<(), String>,
    ) -> Result<(), String> {
        let mut state = self.0.lock().unwrap();
        state.request = Some(request.clone());
        let disk = state.receiver.clone().ok_or("no receiver")?;
        let disk = opened(&config(Path::new("/data")), Arc::new(disk)).unwrap();
        let mut why = "there are no members".to_string();
        for (handle, _) in &state.members {
            let port = handle.port();
            let image = run(&port, port.snapshot(Caller::internal(), SnapshotRequest {}));
            let image = image.map_err(|error| error.to_string())?;
            let mut content = vec![0; image.len() as usize];
            image.read_at(0, &mut content).map_err(|error| error.to_string())?;
            let file = cipher::open(&*disk, to, OpenMode::Create).map_err(|error| error.to_string())?;
            file.write_all_at(&content, 0).map_err(|error| error.to_string())?;
            file.sync_data().map_err(|error| error.to_string())?;
            match judge() {
                Ok(()) => return Ok(()),
                Err(error) => why = error,
            }
            disk.remove_file(to).map_err(|error| error.to_string())?;
        }
        Err(why)
    }
}
