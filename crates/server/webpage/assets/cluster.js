// Polls the figures of all members.

import { adoptUser, call, data, isLocal, session } from './api.js';
import { judge, LOST, lostLocally } from './state.js';
import { program } from './text.js';

/**
 * The figures of a member.
 * @typedef {object} Facts
 * @property {string} id
 * @property {string} version of etcd
 * @property {string} release of Mainstay; empty if it is not known
 * @property {string} leader empty if it knows none
 * @property {boolean} learner
 * @property {number} term
 * @property {number} committed
 * @property {number} applied
 * @property {number} revision
 * @property {number} keys
 * @property {number} db_bytes
 * @property {number} db_bytes_in_use
 * @property {number} quota_bytes 0 if there is no limit
 * @property {number} sync_seconds 99th percentile of recent log syncs; 0 if there were none
 * @property {boolean} [disk_stalled]
 * @property {number} up_seconds
 * @property {{ member: string, kind: string }[]} alarms
 * @property {string} [storage_version]
 * @property {{ max_request_bytes: number | null, max_txn_ops: number | null }} [settings]
 * @property {{ members: Record<string, { zone: string, leader_priority: number, quorum_round_trip_ms: number | null }> } | null} [placement]
 * @property {{ writes: boolean } | null} [backup]
 * @property {{ key: import('./encryption.js').Key | null } | null} [encryption]
 */

/** @typedef {{ id: string, facts: Facts | null, error: string | null, unknown?: string | null }} Asked the answer of a member; `facts` is null if it reports none, and `unknown` says why it could not be asked */
/** @typedef {Asked & { name: string, learner: boolean, urls: string[], peers: string[], downSince: number | null }} Member */
/** @typedef {{ verdict: string, health: import('./state.js').Health, headline: string, details: string[], next: string }} Answer whether the backup can be restored */
/** @typedef {{ unix_ms: number, kind: string, text: string }} Happening an event, with the names of members in its text */
/** @typedef {Happening & { member: string, seen_by: string[] }} Report an event as members report it, with ids */
/** @typedef {{ name: string, members: string[], may_be_lost: boolean }} Zone a zone with the names of its voting members */
/**
 * The cluster as seen by the member that serves the page.
 * @typedef {object} Cluster
 * @property {string} id
 * @property {string} self
 * @property {number} now milliseconds since 1970, by the member's clock
 * @property {boolean} authEnabled
 * @property {{ context: string | null } | null} local set if `mainstay ui` serves the page; `self` is then the leader, if there is one
 * @property {import('./checks.js').Finding[]} findings
 * @property {Member[]} members
 * @property {Happening[]} events
 * @property {Zone[]} zones
 * @property {boolean} backups
 * @property {Answer | null} backup
 * @property {import('./state.js').State} state
 */
/** @typedef {Cluster | { lost: import('./state.js').Summary, others: Member[] }} View `others` are the other members as they were last seen */

const PERIOD = 1000;
/** The polling interval while the page is hidden. */
const PERIOD_HIDDEN = 15000;
/** Names and addresses change rarely. */
const NAMES_PERIOD = 10000;

/** Fires `view` after each update. */
export const news = new EventTarget();
/** @type {View | null} */
let latest = null;
/** @type {Map<string, { name: string, learner: boolean, urls: string[], peers: string[] }>} */
let known = new Map();
let namesAt = -Infinity;
/** Whether the names of some members are still unknown. */
let strangers = true;
/** @type {Member[]} */
let others = [];
let quorum = new AbortController();

export const view = () => latest;

/**
 * A signal that aborts when this member is seen without a quorum. Until the quorum is back, the returned signal is
 * already aborted.
 */
export const whileQuorum = () => quorum.signal;

/** Updates the view now, and then periodically. */
export async function follow() {
  await look();
  let timer = 0;
  const next = () => {
    window.clearTimeout(timer);
    timer = window.setTimeout(async () => {
      await look();
      next();
    }, document.hidden ? PERIOD_HIDDEN : PERIOD);
  };
  document.addEventListener('visibilitychange', () => { if (!document.hidden) look(); });
  next();
}

/**
 * Replaces the ids of members in a text by their names.
 * @param {string} text
 */
export const named = (text) => text.replace(/\b[0-9a-f]{6,16}\b/g, (id) => known.get(id)?.name || id);

/** Updates the view, the names of members and the flags of commands, as after a login. */
export function lookAgain() {
  namesAt = -Infinity;
  return look();
}

async function look() {
  const user = session()?.user;
  try {
    // Both requests run concurrently, so that the first view appears sooner.
    const [said] = await Promise.all([data('cluster', AbortSignal.timeout(5000)), learnNames()]);
    strangers = said.members.some((/** @type {Asked} */ one) => !known.has(one.id));
    const members = /** @type {Asked[]} */ (said.members).map((one) => described(one, downSince(one.id, said.self, said.events)));
    members.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
    const events = /** @type {Happening[]} */ (said.events).map(({ unix_ms, kind, text }) => ({ unix_ms, kind, text: named(text) }));
    const zones = /** @type {Zone[]} */ (said.zones ?? []).map((zone) => ({ ...zone, members: zone.members.map(named) }));
    const { self, backups, backup, local = null } = said;
    // An answer from before a login would take the user out of the commands again.
    if (local || user === session()?.user) Object.assign(program, said.program);
    if (local) adoptUser(local.user);
    const findings = /** @type {import('./checks.js').Finding[]} */ (said.findings ?? []).map((one) => ({ ...one, what: named(one.what), at: one.at.map(named) }));
    const state = judge(said.health, self, members, backup, findings);
    latest = { id: said.cluster, self, now: said.unix_ms, authEnabled: said.auth_enabled, local, findings, members, events, zones, backups, backup, state };
    others = local ? [] : members.filter(({ id }) => id !== self);
    if (!state.hasQuorum) quorum.abort();
    else if (quorum.signal.aborted) quorum = new AbortController();
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    latest = { lost: isLocal() || /** @type {any} */ (error).lacksToken ? lostLocally(why) : LOST, others };
  }
  news.dispatchEvent(new Event('view'));
}

async function learnNames() {
  if (performance.now() - namesAt < (strangers ? PERIOD : NAMES_PERIOD)) return;
  namesAt = performance.now();
  try {
    // Not linearizable, so that it also works without a quorum.
    const reply = await call('cluster/member/list', { linearizable: false }, AbortSignal.timeout(2000));
    known = new Map((reply.members ?? []).map((/** @type {any} */ member) => [
      BigInt(member.ID).toString(16),
      { name: member.name ?? '', learner: member.isLearner ?? false, urls: member.clientURLs ?? [], peers: member.peerURLs ?? [] },
    ]));
  } catch {
    // Without permission to read the names, ids are shown.
  }
}

/**
 * @param {Asked} asked
 * @param {number | null} since
 * @returns {Member}
 */
function described({ id, facts, error, unknown }, since) {
  const names = known.get(id);
  return { id, facts, error, unknown, name: names?.name || id, learner: facts?.learner ?? names?.learner ?? false, urls: names?.urls ?? [], peers: names?.peers ?? [], downSince: since };
}

/**
 * The time at which member `self` lost its connections to member `id`; null if `self` has not recorded that,
 * for example because it started later.
 * @param {string} id
 * @param {string} self
 * @param {Report[]} events the oldest first
 */
export function downSince(id, self, events) {
  const last = events.findLast(({ member, kind, seen_by }) => member === id && ['down', 'back'].includes(kind) && seen_by.includes(self));
  return last?.kind === 'down' ? last.unix_ms : null;
}
