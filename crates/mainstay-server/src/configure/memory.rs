//! The memory limit from which a member derives its budgets.

use telemetry::log;

/// Sets a limit where no control group does, or a lower one.
const VARIABLE: &str = "MAINSTAY_MEMORY_LIMIT_MIB";

/// The limit in bytes; `None` if there is none.
pub fn limit() -> Option<u64> {
    let given = std::env::var(VARIABLE).ok().and_then(|text| {
        let mebibytes = text.parse::<u64>().ok().filter(|mebibytes| *mebibytes > 0);
        if mebibytes.is_none() {
            log!(Warn, "the memory limit is ignored; it must be a positive number of MiB",
                "variable" => VARIABLE, "value" => text);
        }
        mebibytes.map(|mebibytes| mebibytes.saturating_mul(1 << 20))
    });
    given.into_iter().chain(os::memory::limit()).min()
}
