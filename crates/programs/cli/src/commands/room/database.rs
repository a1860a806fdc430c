//! Estimates how far writes make the database grow, and compares that with each member's quota.

use advice::{advice, mainstay};
use doctor::Seen;
use units::format_size;

use super::{BATCH_KEYS, Shortage, Verdict};

const PAGE_BYTES: u64 = 4096;
const PAGE_HEADER_BYTES: u64 = 16;
/// etcd fills a page up to here. A page has at least two rows, and grows by whole pages if they are larger.
const ETCD_FILLED_BYTES: u64 = PAGE_BYTES * 9 / 10;
/// Mainstay fills up to this many pages as one, until at most an eighth is unused (docs/format/bolt.md).
const RUN_PAGES_MAX: u64 = 4;
/// A branch page points to about this many leaves, when it is half full.
const LEAVES_PER_BRANCH: u64 = 60;
/// A member admits a transaction only if it fits between the end of the file and the quota, counting this much more
/// for each put.
const PUT_COST: u64 = 256;
/// The keys and values in one of our transactions, at most, unless it has only one.
const BATCH_BYTES: u64 = 1 << 20;

/// What writes add to a database.
#[derive(Debug, Default)]
pub(super) struct Growth {
    /// With the unused parts of pages.
    file_bytes: u64,
    etcd_file_bytes: u64,
    puts: u64,
    put_bytes: u64,
    largest: u64,
}

/// The share of a row in its pages, in a file of etcd.
fn in_etcd_pages(row: u64) -> u64 {
    let rows = (ETCD_FILLED_BYTES / row).max(2);
    (rows * row + PAGE_HEADER_BYTES).next_multiple_of(PAGE_BYTES).div_ceil(rows)
}

/// The same in a file of Mainstay.
fn in_pages(row: u64) -> u64 {
    let mut best = (row + PAGE_HEADER_BYTES).next_multiple_of(PAGE_BYTES);
    for run in (1..=RUN_PAGES_MAX).map(|pages| pages * PAGE_BYTES) {
        if let rows @ 1.. = (run - PAGE_HEADER_BYTES) / row {
            best = best.min(run.div_ceil(rows));
            if run - rows * row <= run / 8 {
                break;
            }
        }
    }
    best
}

/// A quota with a tenth to spare, as a plain number, because etcd takes no units.
fn plain_with_spare(bytes: u64) -> u64 {
    bytes.saturating_add(bytes / 10).next_multiple_of(if bytes < 10_000_000 { 1000 } else { 1_000_000 })
}

impl Growth {
    pub(super) fn put(&mut self, row: u64) {
        self.add(row);
        self.puts += 1;
        self.put_bytes += row;
        self.largest = self.largest.max(row);
    }

    /// Adds a row that needs no admission, as that of a deletion.
    pub(super) fn add(&mut self, row: u64) {
        self.file_bytes += in_pages(row);
        self.etcd_file_bytes += in_etcd_pages(row);
    }

    pub(super) fn has_puts(&self) -> bool {
        self.puts > 0
    }

    /// The cost of the largest transaction.
    fn batch(&self) -> u64 {
        let bytes = self.put_bytes.min(BATCH_KEYS * self.largest).min(BATCH_BYTES.max(self.largest));
        bytes + self.puts.min(BATCH_KEYS) * PUT_COST
    }

    /// Every member counts, also a learner: the alarm of one stops the writes of all.
    pub(super) fn check(&self, members: &[Seen], is_etcd: impl Fn(&Seen) -> bool, verdict: &mut Verdict) {
        let mut has_alarm = false;
        for member in members {
            let title = member.title();
            let mut unknown = |why: &str| {
                verdict.not_checked.push(format!("the room in the database of {title}: {why}"));
            };
            let status = match &member.status {
                Ok(status) => status,
                Err(why) => {
                    unknown(&why.reason);
                    continue;
                }
            };
            has_alarm |= status.has_alarm(doctor::AlarmKind::NoSpace);
            let Ok(quota) = u64::try_from(status.quota_bytes) else { continue };
            if quota == 0 {
                unknown("it does not report its quota");
                continue;
            }
            let [size, in_use] = [status.db_bytes, status.db_bytes_in_use].map(i64::unsigned_abs);
            // Free pages are used first.
            let batch = self.batch();
            let leaves = if is_etcd(member) { self.etcd_file_bytes } else { self.file_bytes };
            let needed_when_packed =
                in_use + leaves + leaves / LEAVES_PER_BRANCH + self.puts.min(BATCH_KEYS) * PUT_COST;
            let needed = needed_when_packed.max(size + batch);
            if needed < quota {
                continue;
            }
            let raise = format!("restart {title} with --quota-backend-bytes {}", plain_with_spare(needed));
            let [has, more, max] = [size, needed - size, quota].map(format_size);
            verdict.shortages.push(Shortage {
                what: format!(
                    "the database of {title} has {has}, and needs {more} more, but its quota is {max}"
                ),
                cure: if needed_when_packed < quota {
                    advice!("{}, which keeps the history; or {raise}", mainstay!("etcdctl defrag --cluster"))
                } else {
                    raise.into()
                },
            });
        }
        if has_alarm {
            verdict.shortages.push(Shortage {
                what: "the cluster has the alarm NOSPACE, and takes no puts".to_owned(),
                cure: advice!("once there is room: {}", mainstay!("etcdctl alarm disarm")),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb as pb;

    use super::*;

    const MB: i64 = 1_000_000;

    #[test]
    fn pages_have_unused_parts() {
        assert_eq!([100, 1100, 2100, 100_000].map(in_etcd_pages), [114, 1366, 4096, 100_352]);
        assert_eq!([100, 1100, 2165, 5065, 100_000].map(in_pages), [103, 1171, 2458, 5462, 102_400]);
    }

    #[test]
    fn every_member_needs_room() {
        let mut growth = Growth::default();
        (0..10_000).for_each(|_| growth.put(1100));
        let check = |status: Result<(i64, i64, i64, &str), &str>| {
            let member = |id, status: Result<(i64, i64, i64, &str), &str>| Seen {
                id,
                name: format!("m{id}"),
                learner: id == 2,
                endpoint: String::new(),
                status: status.map_err(|why| doctor::Cause::Silent.because(why)).map(
                    |(size, in_use, quota, error)| {
                        pb::StatusResponse {
                            db_size: size * MB,
                            db_size_in_use: in_use * MB,
                            db_size_quota: quota * MB,
                            errors: vec![error.to_owned()],
                            ..Default::default()
                        }
                        .into()
                    },
                ),
            };
            let mut verdict = Verdict::default();
            growth.check(&[member(1, Ok((1, 1, 100, ""))), member(2, status)], |_| true, &mut verdict);
            let cures: Vec<String> =
                verdict.shortages.into_iter().map(|shortage| shortage.cure.encode()).collect();
            (cures.join(" | "), verdict.not_checked.len())
        };
        for (status, cure, not_checked) in [
            (Ok((50, 50, 64, "")), "", 0),
            (Ok((60, 40, 64, "")), "", 0),
            (Ok((52, 52, 64, "")), "restart member m2 with --quota-backend-bytes 73000000", 0),
            (
                Ok((64, 10, 64, "")),
                "mainstay etcdctl defrag --cluster, which keeps the history; or restart member m2 with \
                 --quota-backend-bytes 71000000",
                0,
            ),
            (
                Ok((1, 1, 64, "memberID:2 alarm:NOSPACE")),
                "once there is room: mainstay etcdctl alarm disarm",
                0,
            ),
            (Ok((900, 900, -1, "")), "", 0),
            (Ok((900, 900, 0, "")), "", 1),
            (Err("permission denied"), "", 1),
        ] {
            assert_eq!(check(status), (cure.to_owned(), not_checked), "{status:?}");
        }
    }
}
