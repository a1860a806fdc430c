//! Makes the file smaller: each commit moves a few pages from its end into gaps nearer its start.
//!
//! To move a page, we mark it and its ancestors as changed. The next commit then writes it to another position, in
//! the lowest gaps. The end of the file is removed as soon as neither meta page refers to it (see `commit`).

use std::collections::BTreeMap;

use crate::{
    db::Db,
    error::BoltError,
    format::{BRANCH_FLAG, FIRST_DATA_PAGE, LEAF_FLAG, PageId, Run},
    page::Page,
    space::Space,
    spill::{dirty_pages, replaced_runs},
};

/// Maximum number of page headers that are read to find the start of a run of overflow pages.
pub(crate) const HEAD_SEARCH_MAX: u64 = 1 << 16;
/// Maximum number of free pages that must remain for branches that are split while pages are moved. Small
/// files need fewer, because they have fewer branches.
const SPARE_PAGES_MAX: u64 = 8;
/// One spare page is kept per this many pages of the file.
const PAGES_PER_SPARE: u64 = 16;
/// The file counts as compact after this many consecutive steps have failed to shorten it.
const STALLS_MAX: u32 = 8;
/// Maximum number of runs that are moved to enlarge one gap.
const WIDENING_RUNS_MAX: usize = 64;

/// The state of shrinking.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The high-water mark of the previous meta page; 0 when not known.
    pub(crate) previous_high_water: PageId,
    /// The high-water mark at the last step that moved pages.
    last_high_water: Option<PageId>,
    stalls: u32,
}

/// The work that one step has prepared for the next commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shrink {
    /// Number of pages at the end of the file that the next commit will move.
    pub pages_to_move: u64,
    /// Whether there is nothing left to do: the file cannot become shorter by moving pages, or not until some
    /// readers have finished. Otherwise, commit and call again.
    pub done: bool,
}

impl Db {
    /// Marks up to `max_pages` pages at the end of the file (or a little more, if there is a long run) to be
    /// moved into gaps by the next [`Db::commit`], which also removes the end of the file where possible.
    ///
    /// A defragmentation repeats this, each step followed by a commit, until `done`. Meanwhile, readers and
    /// the writer continue.
    ///
    /// # Errors
    /// `ReadOnly`, `Poisoned`; `Damaged`, `Corrupt` or `Io` when a page that must be moved cannot be read.
    pub fn shrink_step(&mut self, max_pages: u64) -> Result<Shrink, BoltError> {
        self.check_writable()?;
        self.space.finish_batch();
        self.space.begin(&self.store.live_txids());
        let mut plan = self.plan();
        while plan.moved < max_pages {
            plan.skip_unused(&self.space);
            match self.movable_run(&plan)? {
                Tail::Moves { run, dirtied } => {
                    plan.moved += run.len;
                    plan.dirty += dirtied;
                    plan.end = run.start;
                }
                Tail::LacksHole { run } if plan.moved == 0 => {
                    plan.moved = self.widen_hole(&plan, run)?;
                    break;
                }
                Tail::LacksHole { .. } | Tail::Stays => break,
            }
        }
        let stalled = self.note_progress(plan.moved);
        let pages_to_move = if stalled { 0 } else { plan.moved };
        let tail_waits = self.is_longer_than_needed();
        if pages_to_move > 0 || tail_waits {
            self.changed = true;
            self.packing = true;
        }
        Ok(Shrink { pages_to_move, done: pages_to_move == 0 && !tail_waits })
    }

    fn plan(&self) -> Plan {
        let mut replaced = Vec::new();
        let mut dirty = 1;
        let trees = self.buckets.iter().filter(|b| b.changed).map(|b| &b.tree).chain([&self.top]);
        for tree in trees {
            replaced_runs(&tree.root, &mut replaced);
            replaced.extend(&tree.orphans);
            dirty += dirty_pages(&tree.root, self.store.page_size);
        }
        let replaced = replaced.into_iter().map(|run| (run.end(), run.start)).collect();
        Plan { end: self.space.end(), moved: 0, dirty, replaced }
    }

    fn spare_pages(&self) -> u64 {
        (self.space.end() / PAGES_PER_SPARE).min(SPARE_PAGES_MAX)
    }

    /// Whether another commit would lower the high-water mark or shorten the file, without moving anything.
    fn is_longer_than_needed(&self) -> bool {
        let high_water = self.space.high_water();
        let wanted = high_water.max(self.store.readers_high_water());
        let file_pages = self.file_len / self.store.page_size as u64;
        let mark_falls = high_water < self.current.meta().high_water;
        let readers_allow = self.store.live_txids().len() == 1;
        readers_allow && (mark_falls || file_pages > wanted)
    }

    /// Whether several consecutive steps have moved pages without making the file shorter.
    fn note_progress(&mut self, moved: u64) -> bool {
        let high_water = self.current.meta().high_water;
        let progress = &mut self.shrink;
        if moved == 0 || progress.last_high_water.is_none_or(|last| high_water < last) {
            progress.stalls = 0;
        } else {
            progress.stalls += 1;
        }
        progress.last_high_water = (moved > 0).then_some(high_water);
        progress.stalls >= STALLS_MAX
    }

    /// Finds the run of pages that ends at `plan.end`, and marks it as changed if there is room for it.
    fn movable_run(&mut self, plan: &Plan) -> Result<Tail, BoltError> {
        let last = plan.end.saturating_sub(1);
        let lowest = FIRST_DATA_PAGE.max(last.saturating_sub(HEAD_SEARCH_MAX));
        for start in (lowest..=last).rev() {
            let run = Run { start, len: plan.end - start };
            let header = self.store.peek_header(start)?;
            let is_head = header.id == start
                && (header.flags == LEAF_FLAG || header.flags == BRANCH_FLAG)
                && u64::from(header.overflow) + 1 == run.len;
            if !is_head {
                continue;
            }
            let room = plan.dirty + run.len + self.spare_pages();
            if self.space.free_pages_below(run.start, room) < room {
                return Ok(Tail::Stays);
            }
            if self.space.lowest_fit(run.len).is_none_or(|hole| hole + run.len > run.start) {
                return Ok(Tail::LacksHole { run });
            }
            // The middle of a long value may look like a page, but then no bucket leads to it.
            let Ok(page) = self.store.load(start, self.current.meta().high_water) else { continue };
            if let Some(dirtied) = self.touch(&page)? {
                return Ok(Tail::Moves { run, dirtied });
            }
        }
        Ok(Tail::Stays)
    }

    /// Widens the longest gap below `tail` by moving the runs that follow the gap, until `tail` fits into it. Returns
    /// the number of moved pages. The commit that moves them does not use the gap itself.
    fn widen_hole(&mut self, plan: &Plan, tail: Run) -> Result<u64, BoltError> {
        // Not the gap directly before `tail`, because `tail` would overlap its own new position.
        let Some(hole) = self.space.longest_below(tail.start - 1) else { return Ok(0) };
        let free = self.space.free_pages_below(tail.start, u64::MAX);
        let mut room = free.saturating_sub(hole.len + plan.dirty + self.spare_pages());
        let mut end = hole.end();
        let mut moved = 0;
        for _ in 0..WIDENING_RUNS_MAX {
            end = self.space.end_of_unused(end);
            if end - hole.start >= tail.len {
                break;
            }
            // The page after an unused one is the beginning of a run.
            let run = Run { start: end, len: u64::from(self.store.peek_header(end)?.overflow) + 1 };
            if run.end() > tail.start || run.len > room {
                break;
            }
            let Ok(page) = self.store.load(end, self.current.meta().high_water) else { break };
            let Some(dirtied) = self.touch(&page)? else { break };
            room = room.saturating_sub(dirtied.max(run.len));
            moved += run.len;
            end = run.end();
        }
        if moved > 0 {
            self.space.spare(hole);
        }
        Ok(moved)
    }

    /// Marks a page in its bucket as changed.
    fn touch(&mut self, page: &Page) -> Result<Option<u64>, BoltError> {
        if page.count() == 0 { Ok(None) } else { self.touch_on_path(page.key(0), page.id()) }
    }

    /// Marks the page `id` as changed if a bucket has it on the path to `key`. Returns how many pages became
    /// dirty.
    pub(crate) fn touch_on_path(&mut self, key: &[u8], id: PageId) -> Result<Option<u64>, BoltError> {
        let dirtied = self.top.touch(&self.current, key, id)?;
        if dirtied > 0 {
            return Ok(Some(dirtied));
        }
        for name in self.current.buckets()? {
            let Some(at) = self.open_bucket(name.as_bytes())? else { continue };
            let bucket = &mut self.buckets[at];
            let dirtied = bucket.tree.touch(&self.current, key, id)?;
            if dirtied > 0 {
                bucket.changed = true;
                return Ok(Some(dirtied));
            }
        }
        Ok(None)
    }
}

/// The result for the run at the end of the file.
enum Tail {
    /// The run was marked as changed, which made `dirtied` pages dirty.
    Moves { run: Run, dirtied: u64 },
    /// There are enough free pages, but they are not consecutive.
    LacksHole { run: Run },
    /// There is no room, or the run cannot be moved.
    Stays,
}

struct Plan {
    /// All pages from here on are free, waiting, or about to be replaced.
    end: PageId,
    moved: u64,
    /// Number of pages that the commit will write.
    dirty: u64,
    /// Runs that the commit will free anyway: maps the end of each run to its start.
    replaced: BTreeMap<PageId, PageId>,
}

impl Plan {
    fn skip_unused(&mut self, space: &Space) {
        loop {
            self.end = space.start_of_unused(self.end);
            let Some(start) = self.replaced.get(&self.end) else { return };
            self.end = *start;
        }
    }
}
