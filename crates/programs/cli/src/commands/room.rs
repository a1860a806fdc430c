//! Whether the cluster has room for the writes of a plan: under the limits of their prefixes, under the quota of each
//! member's database, and under `--max-request-bytes`.
//!
//! [`Room::survey`] reads the limits, [`Room::put`] and [`Room::delete`] add up the writes, and [`Room::check`] compares
//! the sums with the cluster. Memory grows with the limited prefixes that are written, and with the very large values.
//!
//! No cure is a compaction: the writes may come from the history that it would remove.

mod database;
mod limits;

use std::collections::BTreeMap;

use advice::Advice;
use bytes::Bytes;
use client::{Client, Reason};
use doctor::Seen;
use prost::encoding::encoded_len_varint;
use proto::etcdserverpb::{self as pb, compare};
use quota::{Breakdown, CHILDREN_MAX, Limit, Report, Scope, Target, Usage, prefix_range, stored_len};
use routes::Route;
use survey::{Answer, pages, quotas::rule_keys};

use self::{
    database::Growth,
    limits::{Account, Accounts},
};

use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    kv,
    output::shown,
};

/// The number of puts in one of our transactions, at most.
const BATCH_KEYS: u64 = 128;
/// Requests up to this size are taken to pass without asking.
const SMALL_BYTES: usize = 32 << 10;
/// How much longer than `--max-request-bytes` a read may be, in etcd and in Mainstay.
const READ_EXTRA_BYTES: usize = 512 << 10;
/// Shortages that are listed, at most.
const SHORTAGES_MAX: usize = 10;

/// A write of one key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Put<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value_len: usize,
    /// Whether the key does not exist now.
    pub(crate) is_new: bool,
    pub(crate) is_leased: bool,
}

/// What the writes of a plan need.
pub(crate) struct Room<'a> {
    context: &'a Context,
    client: &'a Client,
    accounts: Accounts,
    growth: Growth,
    /// The bytes of a revision in a stored row.
    revision_len: usize,
    /// The keys of the writes above [`SMALL_BYTES`], with the sizes of their requests.
    large: Vec<(usize, Bytes)>,
    not_checked: Vec<String>,
}

/// The result of [`Room::check`].
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// What the user may not check, or what did not answer. It is for [`crate::change::Plan::not_checked`].
    pub(crate) not_checked: Vec<String>,
    /// The keys whose values the server would refuse for their size.
    pub(crate) too_large: Vec<Bytes>,
    shortages: Vec<Shortage>,
}

/// A limit or a quota that the writes would exceed.
#[derive(Debug, PartialEq, Eq)]
struct Shortage {
    what: String,
    cure: Advice,
}

impl<'a> Room<'a> {
    /// Reads the limits. What cannot be read is reported by [`Room::check`].
    pub(crate) async fn survey(context: &'a Context, client: &'a Client) -> Room<'a> {
        let page = context.page::<Report>(client, Route::Quotas.path(), rule_keys());
        let (page, stored, status) =
            tokio::join!(page, stored_limits(client), client.status(pb::StatusRequest {}));
        let mut not_checked = Vec::new();
        let mut accounts = Accounts::default();
        match (page, stored) {
            (Ok(Some(report)), stored) => {
                report.rules.into_iter().for_each(|rule| accounts.add(rule));
                match stored {
                    Ok(targets) => targets.into_iter().for_each(|target| accounts.add_unreported(target)),
                    Err(_) => {
                        not_checked
                            .push("limits of prefixes that this user may read only in part".to_owned());
                    }
                }
            }
            (_, Ok(targets)) => targets.into_iter().for_each(|target| accounts.add_unreported(target)),
            (Ok(None), Err(_)) => {
                not_checked.push("limits of prefixes: the server does not report them".to_owned());
            }
            (Err(failed), Err(_)) => not_checked.push(format!("limits of prefixes: {}", failed.what)),
        }
        // Twice the revision allows for the writes themselves.
        let revision = status.ok().and_then(|status| status.header).map_or(1 << 32, |header| header.revision);
        let revision_len = encoded_len_varint(revision.max(1 << 18).unsigned_abs().saturating_mul(2));
        let growth = Growth::default();
        Room { context, client, accounts, growth, revision_len, large: Vec::new(), not_checked }
    }

    pub(crate) fn put(&mut self, put: Put<'_>) {
        let version = if put.is_new { 1 } else { self.revision_len };
        let lease = if put.is_leased { 1 + encoded_len_varint(u64::MAX) } else { 0 };
        let numbers = 2 * (1 + self.revision_len) + 1 + version + lease;
        let bytes = row_bytes(field_len(put.key.len()) + field_len(put.value_len) + numbers);
        self.accounts.put(put.key, bytes, put.is_new);
        self.growth.put(bytes);
        // The key is also in the comparison that guards the write.
        let request = 2 * put.key.len() + put.value_len;
        if request > SMALL_BYTES {
            self.large.push((request, Bytes::copy_from_slice(put.key)));
        }
    }

    /// A deletion makes no room: the key becomes history, and the deletion is stored, too.
    pub(crate) fn delete(&mut self, key: &[u8]) {
        let bytes = row_bytes(field_len(key.len()) + 1);
        self.accounts.delete(key, bytes);
        self.growth.add(bytes);
    }

    /// Compares the sums with the cluster.
    pub(crate) async fn check(mut self) -> Verdict {
        let mut verdict = Verdict::default();
        // Deletions always pass.
        if !self.growth.has_puts() {
            return verdict;
        }
        verdict.not_checked = std::mem::take(&mut self.not_checked);
        let members = survey::members(self.client).await.unwrap_or_else(|failed| {
            verdict
                .not_checked
                .push(format!("the room in the members' databases: {}", survey::describe(&failed)));
            Vec::new()
        });
        let quotas =
            doctor::states(&members).filter_map(|(_, status)| u64::try_from(status.quota_bytes).ok());
        // The cures are in the order in which they work: no limit can be raised in a full database.
        self.check_databases(&members, &mut verdict).await;
        self.check_limits(quotas.filter(|quota| *quota > 0).min(), &mut verdict).await;
        self.check_sizes(&mut verdict).await;
        verdict
    }

    /// `quota` is the smallest quota of a member, which a limit in percent is part of.
    async fn check_limits(&self, quota: Option<u64>, verdict: &mut Verdict) {
        for target in self.accounts.unreported() {
            verdict.not_checked.push(format!("the limit of {target}: no member reports its use"));
        }
        let mut families: BTreeMap<&[u8], Done<Family>> = BTreeMap::new();
        for account in self.accounts.written() {
            // For a child, this is the use of the fullest one.
            let Some(shortage) = account.shortage(account.reported_use(), quota) else { continue };
            let Some(child) = &account.child else {
                verdict.shortages.push(shortage);
                continue;
            };
            let parent = &account.target().name.0[..];
            if !families.contains_key(parent) {
                families.insert(parent, self.family(parent).await);
            }
            let used = match &families[parent] {
                Ok(family) => self.use_of(&account, family).await,
                Err(failed) => Err(failed.what.clone()),
            };
            match used {
                Ok(used) => verdict.shortages.extend(account.shortage(used, quota)),
                Err(why) => verdict.not_checked.push(format!("the limit of {}: {why}", shown(child.name))),
            }
        }
    }

    async fn check_databases(&self, members: &[Seen], verdict: &mut Verdict) {
        // etcd leaves more of its pages unused. Which members run it matters only if room is scarce.
        let mut worst = Verdict::default();
        self.growth.check(members, |_| true, &mut worst);
        let etcd = if worst.shortages.is_empty() {
            Vec::new()
        } else {
            let answers =
                pages::of_each::<Report>(members, &survey::logged_in(self.client), Route::Quotas).await;
            let without_pages =
                members.iter().zip(answers).filter(|(_, answer)| matches!(answer, Answer::Given(None)));
            without_pages.map(|(member, _)| member.endpoint.clone()).collect()
        };
        self.growth.check(members, |member| etcd.contains(&member.endpoint), verdict);
    }

    async fn family(&self, parent: &[u8]) -> Done<Family> {
        let path = pages::usage_path(parent, CHILDREN_MAX);
        let page = self.context.page(self.client, &path, count_of(parent)).await?;
        let Breakdown { children, omitted, is_partial, .. } =
            page.ok_or_else(|| Failed::new("no member reports its use"))?;
        let children = children.into_iter().map(|child| (child.name.0, child.usage)).collect();
        Ok(Family { children, is_complete: omitted == 0, is_partial })
    }

    /// The bytes and the keys of an account's child.
    async fn use_of(&self, account: &Account<'_>, family: &Family) -> Result<(u64, u64), String> {
        let Some(child) = &account.child else { return Ok(account.reported_use()) };
        // A child that the user cannot read as a whole may have a limit of its own, which the user does not see.
        if family.is_partial && child.is_prefix {
            let read = self.client.range(count_of(child.name)).await;
            read.map_err(|error| Failed::from(error).what)?;
        }
        match family.children.get(child.name) {
            Some(usage) => Ok((usage.bytes(), usage.keys)),
            None if family.is_complete => Ok((0, 0)),
            None => Err(format!("it is not among the {CHILDREN_MAX} largest children")),
        }
    }

    /// Servers do not report `--max-request-bytes`, but it also bounds reads, which change nothing.
    async fn check_sizes(&mut self, verdict: &mut Verdict) {
        self.large.sort();
        // The writes before `fits` pass, and those from `fails` on do not. Usually the largest passes.
        let (mut fits, mut fails) = (0, self.large.len());
        let mut next = fails.saturating_sub(1);
        while fits < fails {
            let (bytes, key) = &self.large[next];
            let value = vec![0; bytes + READ_EXTRA_BYTES - key.len()].into();
            let compare = vec![pb::Compare {
                key: key.clone(),
                target: compare::CompareTarget::Value.into(),
                target_union: Some(compare::TargetUnion::Value(value)),
                ..Default::default()
            }];
            match self.client.txn(pb::TxnRequest { compare, ..Default::default() }).await {
                Ok(_) => fits = next + 1,
                Err(error) if error.reason() == Some(Reason::TooLarge) => fails = next,
                Err(error) => {
                    let why = Failed::from(error).what;
                    verdict.not_checked.push(format!("whether the server takes the largest values: {why}"));
                    break;
                }
            }
            next = fits.midpoint(fails);
        }
        verdict.too_large = self.large.drain(fails..).map(|(_, key)| key).collect();
    }
}

/// The use of the children of a prefix.
struct Family {
    children: BTreeMap<Vec<u8>, Usage>,
    /// Whether all children that hold space are listed.
    is_complete: bool,
    /// Whether the user may not read all of the prefix.
    is_partial: bool,
}

impl Verdict {
    /// # Errors
    /// The limits and quotas that the writes would exceed, and the commands that raise them enough.
    pub(crate) fn fits(&self) -> Done {
        let mut goal = Goal::new();
        for Shortage { what, cure } in self.shortages.iter().take(SHORTAGES_MAX) {
            goal.left(what, cure);
        }
        if self.shortages.len() > SHORTAGES_MAX {
            goal.left(format!("and {} more limits", self.shortages.len() - SHORTAGES_MAX), "");
        }
        goal.reached()
    }
}

/// The targets of the limits that are stored in the cluster.
async fn stored_limits(client: &Client) -> Done<Vec<Target>> {
    let mut targets = Vec::new();
    kv::pages(client, rule_keys(), 0, |pairs, _| {
        let limits = pairs.iter().filter_map(|pair| Limit::of_pair(&pair.key, &pair.value).ok());
        targets.extend(limits.map(|(target, _)| target).filter(|target| target.scope != Scope::User));
        Ok(())
    })
    .await?;
    Ok(targets)
}

fn count_of(prefix: &[u8]) -> pb::RangeRequest {
    let range = prefix_range(prefix);
    pb::RangeRequest { key: range.key, range_end: range.end, count_only: true, ..Default::default() }
}

/// The length of an encoded field of bytes.
fn field_len(len: usize) -> usize {
    1 + encoded_len_varint(len as u64) + len
}

fn row_bytes(encoded_len: usize) -> u64 {
    stored_len(u32::try_from(encoded_len).unwrap_or(u32::MAX))
}

/// A size for a flag that leaves a tenth to spare, because others write, too.
fn with_spare(bytes: u64) -> String {
    let bytes = bytes.saturating_add(bytes / 10);
    match bytes {
        ..10_000_000 => format!("{}kB", bytes.div_ceil(1000)),
        _ => format!("{}MB", bytes.div_ceil(1_000_000)),
    }
}
