//! Supplies the receiver of a database with the entries that follow it. Those that have left the memory are read from the
//! log on disk, by the reader thread. The log is kept meanwhile, as far as the disk allows.

use telemetry::log;
use types::{MemberId, raft::Entry};

use super::Core;
use crate::{api::input::LogRead, reader_thread::ReadJob};

/// The entries that were read for one member, and are not acknowledged, may have this size if the memory allows.
const WINDOW_BYTES_MAX: u64 = 16 << 20;

impl Core {
    /// Reads more entries for the members that need them. Gives up those that need too much of the disk.
    pub(super) fn supply_backlogs(&mut self) {
        let config = &self.local.config;
        let (stored, database_bytes) = (self.persist.base().meta.index, self.persist.size().total);
        let spare_bytes = self.persist.gauge().spare_bytes();
        for transfer in self.persist.sent.supplied(self.local.now) {
            let Some(status) = self.raft.poll_backlog(transfer.to.0) else {
                transfer.stop_supply();
                continue;
            };
            if status.is_active && status.held < stored {
                transfer.prolong(self.local.now);
            }
            let on_disk = transfer.acknowledge(status.held);
            // More log would take longer to send than a new database. The spare bytes are those that the log has left, so
            // it gets at most half of the free space.
            if on_disk > database_bytes.max(config.catch_up_bytes).min(spare_bytes) {
                log!(Warn, "a member that catches up needs another database: too much was written since the last one",
                    "remote-peer-id" => transfer.to.to_string(), "size" => log::size(on_disk));
                transfer.outrun();
            } else if status.bytes <= WINDOW_BYTES_MAX.min(config.memory.kept_log)
                && let Some(read) = status.lacks_after.and_then(|after| transfer.begin_read(after))
            {
                self.large_reads.send(ReadJob::Log(read));
            }
        }
        self.raft.retain_backlogs(|to| self.persist.sent.is_supplied(MemberId(to)));
    }

    /// The reader thread has read a part of the log. `read` has the new position.
    pub(super) fn log_read(&mut self, read: LogRead, result: Result<Vec<Entry>, String>) {
        let Some(transfer) = self.persist.sent.end_read(read) else { return };
        match result {
            Ok(entries) => self.raft.extend_backlog(transfer.to.0, entries),
            Err(error) => {
                log!(Warn, "a member that catches up needs another database: the log cannot be read",
                    "remote-peer-id" => transfer.to.to_string(), "error" => error);
                transfer.stop_supply();
            }
        }
    }
}
