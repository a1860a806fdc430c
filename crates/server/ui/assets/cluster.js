// Polls the figures of all members, and derives the state of the cluster.

import { call, data } from './api.js';
import { counted, sentence } from './text.js';

/**
 * The figures of a member.
 * @typedef {object} Facts
 * @property {string} id
 * @property {string} version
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
 * @property {number} up_seconds
 * @property {{ member: string, kind: string }[]} alarms
 * @property {{ key: import('./encryption.js').Key | null } | null} [encryption]
 */

/** @typedef {{ id: string, facts: Facts | null, error: string | null }} Asked the answer of a member; `facts` is null if it reports none */
/** @typedef {{ id: string, name: string, learner: boolean, urls: string[], facts: Facts | null, error: string | null }} Member */
/** @typedef {'good' | 'warn' | 'bad'} Tone */
/** @typedef {{ tone: Tone, word: string, title: string, detail: string, spare: number, needed: number, leader: string }} State */
/** @typedef {{ verdict: string, headline: string, details: string[], next: string }} Answer whether the backup can be restored */
/** @typedef {{ unix_ms: number, kind: string, text: string }} Happening an event, with the names of members in its text */
/** @typedef {{ self: string, members: Member[], events: Happening[], backups: boolean, backup: Answer | null, state: State } | { lost: string, urls: string[] }} View */

const PERIOD = 1000;
/** While the page is hidden. */
const PERIOD_HIDDEN = 15000;
/** Names and addresses change rarely. */
const NAMES_PERIOD = 10000;

/** Fires `view` after each update. */
export const news = new EventTarget();
/** @type {View | null} */
let latest = null;
/** @type {Map<string, { name: string, learner: boolean, urls: string[] }>} */
let known = new Map();
let namesAt = -Infinity;
/** Whether the names of some members are still unknown. */
let strangers = true;

export const view = () => latest;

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

/** Makes the next update read the names of members again, for example after a login. */
export function forgetNames() {
  namesAt = -Infinity;
}

async function look() {
  try {
    // Both run at once, so that the first view appears sooner.
    const [said] = await Promise.all([data('cluster', AbortSignal.timeout(5000)), learnNames()]);
    strangers = said.members.some((/** @type {Asked} */ one) => !known.has(one.id));
    const members = /** @type {Asked[]} */ (said.members).map(described);
    members.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
    const events = /** @type {Happening[]} */ (said.events).map(({ unix_ms, kind, text }) => ({ unix_ms, kind, text: named(text) }));
    latest = { self: said.self, members, events, backups: said.backups, backup: said.backup, state: judge(said.self, members, said.backup) };
  } catch (error) {
    const urls = [...known.values()].flatMap((member) => member.urls);
    latest = { lost: error instanceof Error ? error.message : String(error), urls };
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
      { name: member.name ?? '', learner: member.isLearner ?? false, urls: member.clientURLs ?? [] },
    ]));
  } catch {
    // Without permission to read the names, ids are shown.
  }
}

/**
 * @param {Asked} asked
 * @returns {Member}
 */
function described({ id, facts, error }) {
  const names = known.get(id);
  return { id, facts, error, name: names?.name || id, learner: facts?.learner ?? names?.learner ?? false, urls: names?.urls ?? [] };
}

/** @type {Record<string, [Tone, string]>} */
const VERDICTS = {
  current: ['good', 'Backup is current'],
  'drill-failed': ['warn', 'Drill failed'],
  damaged: ['warn', 'Backup damaged'],
  late: ['bad', 'Backup late'],
  incomplete: ['bad', 'Backup incomplete'],
  empty: ['bad', 'No backup'],
  foreign: ['bad', 'No backup'],
};

/**
 * How the answer about the backup is shown. A verdict that is not known here is bad.
 * @param {Answer} answer
 * @returns {{ tone: Tone, word: string, title: string }}
 */
export function backupState({ verdict, headline }) {
  const [tone, word] = VERDICTS[verdict] ?? ['bad', 'Backup unknown'];
  return { tone, word, title: sentence(headline) };
}

/**
 * Derives the state of the cluster.
 * @param {string} self
 * @param {Member[]} members
 * @param {Answer | null} [backup]
 * @returns {State}
 */
export function judge(self, members, backup) {
  const voters = members.filter((member) => !member.learner);
  const down = voters.filter((member) => member.error !== null);
  const needed = Math.floor(voters.length / 2) + 1;
  const spare = voters.length - down.length - needed;
  const leader = members.find((member) => member.id === self)?.facts?.leader ?? '';
  const leading = members.find((member) => member.id === leader);
  const alarms = members.flatMap((member) => member.facts?.alarms ?? []);
  const has = (/** @type {string} */ kind) => alarms.some((alarm) => alarm.kind === kind);
  const names = down.map((member) => member.name).join(', ');
  const gone = `${names} ${down.length === 1 ? 'does' : 'do'} not answer.`;
  /** @type {(tone: Tone, word: string, title: string, detail: string) => State} */
  const state = (tone, word, title, detail) => ({ tone, word, title, detail, spare, needed, leader });

  if (spare < 0) {
    return state('bad', 'No quorum', 'Nothing can be written', `${gone} ${needed} of ${voters.length} voting members must answer.`);
  }
  if (has('CORRUPT')) {
    return state('bad', 'Corrupt', 'A member holds other data than the rest', 'Requests are refused until it is replaced. See Checks.');
  }
  if (leading?.error) {
    return state('bad', 'Leader lost', `${leading.name} led and does not answer`, 'The others elect a new leader. Writes wait until then.');
  }
  if (leader === '') {
    return state('bad', 'No leader', 'No member leads', `${down.length > 0 ? `${gone} ` : ''}An election is under way. Writes wait until it is over.`);
  }
  if (has('NOSPACE')) {
    return state('bad', 'Read-only', 'The database is full', 'Only reads and deletes work. mainstay compact frees space and ends the alarm.');
  }
  const kept = backup ? backupState(backup) : null;
  if (kept?.tone === 'bad' || (kept?.tone === 'warn' && down.length === 0)) {
    return state(kept.tone, kept.word, kept.title, `${down.length > 0 ? `${gone} ` : ''}The cluster itself works.`);
  }
  const may = spare === 0 ? 'No further member may fail' : `${counted(spare, 'more member')} may fail`;
  if (down.length > 0) return state('warn', 'Degraded', may, `${gone} Everything works.`);
  if (voters.length === 1) {
    return state('warn', 'One member', 'It must not fail', 'A cluster of one stops when its member does. Three members survive the loss of one.');
  }
  return state('good', 'Healthy', `${counted(spare, 'member')} may fail`, `All ${voters.length} voting members answer; ${needed} must.`);
}
