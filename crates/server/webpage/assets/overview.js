// The state of the cluster and its members, and their history.

import { answerLines } from './backups.js';
import { news, view } from './cluster.js';
import { cards, h, part, put, show } from './dom.js';
import { drawKeys, keysOf } from './encryption.js';
import { followHistory } from './history.js';
import { backupState } from './state.js';
import { counted, number, plain, prose, size, time, when } from './text.js';

/** @typedef {import('./cluster.js').Member} Member */
/** @typedef {import('./cluster.js').Cluster} Cluster */
/** @typedef {import('./dom.js').Child} Child */
/** @typedef {{ name: string, url: string }} Address */
/**
 * @typedef {object} Headline
 * @property {import('./state.js').Summary} state
 * @property {{ name: string, role: string }[]} seats the voting members; empty if this member does not answer
 * @property {Address[]} others members whose pages may know more
 */

const HEAD = ['Member', 'State', 'Behind', 'Database', 'Disk sync', 'Uptime', 'Release'];
/** A member that is behind by at most this many entries counts as up to date: those entries are still in flight. */
const BEHIND_SOME = 100;
/** Maximum number of events that are shown. */
const EVENTS_MAX = 12;
/** The kinds of events that mean trouble. */
const TROUBLES = ['down', 'cannot-serve', 'stepped-down', 'slow-disk', 'crashed'];

/**
 * @param {HTMLElement} main
 * @param {string[]} _path
 * @param {AbortSignal} signal
 */
export async function overview(main, _path, signal) {
  const headline = h('section', { class: 'headline', 'aria-label': 'State' });
  const members = h('section', { 'aria-label': 'Members' });
  const zones = h('section', { class: 'sections', 'aria-label': 'Zones' });
  const backup = h('section', { class: 'sections', 'aria-label': 'Backup' });
  const encryption = h('section', { class: 'sections', 'aria-label': 'Encryption at rest' });
  const events = h('section', { class: 'sections', 'aria-label': 'Recent events' });
  const load = h('section', { class: 'sections', 'aria-label': 'History' });
  const figures = h('div', { hidden: true }, members, load, zones, backup, encryption, events);
  show(main, headline, figures);

  const drawHeadline = part(headline, drawState);
  const drawMembers = part(members, drawTable);
  const drawZones = part(zones, drawLosses);
  const drawBackup = part(backup, drawAnswer);
  const drawEvents = part(events, drawHappenings);
  const drawEncryption = part(encryption, drawKeys);
  const draw = () => {
    const now = view();
    if (!now) return;
    // Old figures would look like current ones.
    figures.hidden = 'lost' in now;
    if ('lost' in now) {
      drawHeadline({ state: now.lost, seats: [], others: addresses(now.others) });
      return;
    }
    const { state, self } = now;
    const seats = now.members.filter(({ learner }) => !learner).map(({ id, name, error }) => ({ name, role: error !== null ? 'down' : id === state.leader ? 'leader' : 'follower' }));
    drawHeadline({ state, seats, others: state.hasQuorum || now.local ? [] : addresses(now.members.filter(({ id }) => id !== self)) });
    // The table changes every second, and must not take the focus from its links.
    const focused = members.querySelector(':focus')?.getAttribute('href');
    drawMembers(now);
    [...members.querySelectorAll('a')].find((link) => link.getAttribute('href') === focused)?.focus({ preventScroll: true });
    drawZones(now.zones);
    drawEvents(now.events.slice(-EVENTS_MAX).reverse());
    drawEncryption(keysOf(now.members));
    drawBackup(now.backup && { verdict: now.backup.verdict, health: now.backup.health, headline: now.backup.headline, details: now.backup.details, next: now.backup.next });
  };
  news.addEventListener('view', draw, { signal });
  draw();

  await followHistory(load, signal);
}

/**
 * The members that have a client URL at which a browser can open the page.
 * @param {Member[]} members
 * @returns {Address[]}
 */
const addresses = (members) => members.flatMap(({ name, urls }) => urls.filter((url) => /^https?:\/\/[^/]+$/.test(url)).slice(0, 1).map((url) => ({ name, url })));

/** @param {Headline} model */
function drawState({ state, seats, others }) {
  const seat = (/** @type {{ name: string, role: string }} */ { name, role }) =>
    h('li', { class: `seat ${role}` }, h('span', { class: 'dot', 'aria-hidden': 'true' }), plain(name), h('span', { class: 'sr' }, `, ${role}`));
  const links = [
    seats.length > 0 && h('a', { href: '#/checks' }, 'See all findings in Checks'),
    ...others.map(({ name, url }) => h('a', { href: `${url}/ui/`, rel: 'noreferrer' }, 'Open the page of ', plain(name))),
  ];
  return [
    h('p', { class: `word ${state.tone}` }, state.word),
    h('h1', {}, plain(state.title)),
    h('p', { class: 'lead' }, plain(state.detail)),
    seats.length > 0 && h('ul', { class: 'seats', 'aria-label': 'Voting members' }, ...seats.map(seat)),
    state.next.length > 0 && h('section', { class: `advice is-${state.tone}`, 'aria-label': 'What to do' },
      h('h2', {}, 'What to do'), h('ul', {}, ...state.next.map((step) => h('li', {}, prose(step)))), h('p', { class: 'links' }, ...links)),
  ];
}

/** @param {import('./cluster.js').Zone[]} zones */
function drawLosses(zones) {
  if (zones.length === 0) return [];
  const line = (/** @type {import('./cluster.js').Zone} */ { name, members, may_be_lost }) => h('p', {},
    h('strong', {}, plain(name)), ' (', plain(members.join(', ')), '): ',
    h('span', { class: may_be_lost ? null : 'warn' }, may_be_lost ? 'the cluster tolerates its loss' : 'needed for quorum'));
  return [h('h2', {}, 'Zones'), ...zones.map(line)];
}

/** @param {import('./cluster.js').Answer | null} answer */
function drawAnswer(answer) {
  if (!answer) return [];
  const { tone, title } = backupState(answer);
  return [h('h2', {}, 'Backup'), h('p', { class: `word ${tone}` }, plain(title)), ...answerLines(answer)];
}

/** @param {import('./cluster.js').Happening[]} events the newest first */
function drawHappenings(events) {
  const line = (/** @type {import('./cluster.js').Happening} */ { unix_ms, kind, text }) =>
    h('li', {}, when(unix_ms), h('span', { class: TROUBLES.includes(kind) ? 'warn' : null }, plain(text)));
  return [
    h('h2', {}, 'Recent events'),
    events.length > 0 ? h('ol', { class: 'happenings' }, ...events.map(line)) : h('p', { class: 'note' }, 'None.'),
  ];
}

/** @param {Cluster} cluster */
function drawTable(cluster) {
  const { self, members } = cluster;
  const table = cards('Members', HEAD, h('tbody', {}, ...members.map((member) => row(member, cluster))));
  const facts = members.find((member) => member.id === self)?.facts;
  const sum = h('p', { class: 'note' });
  if (facts) put(sum, facts.release !== '' && `${counted(facts.keys, 'key')}, `, `revision ${number(facts.revision)}, term ${number(facts.term)}`);
  return [h('h2', {}, 'Members'), table, sum];
}

/**
 * @param {Member} member
 * @param {Cluster} cluster
 */
function row(member, { self, members, state, now, local }) {
  const { facts, error, downSince } = member;
  const role = roleOf(member, state.leader);
  /** @type {(cells: Child[]) => HTMLElement[]} */
  const columns = (cells) => cells.map((cell, place) => h('td', { 'data-head': HEAD[place + 2] }, cell));
  /** @type {(...text: Child[]) => HTMLElement[]} */
  const remark = (...text) => [h('td', { class: 'muted wide', colspan: HEAD.length - 2 }, ...text)];
  let cells;
  if (facts) {
    const behind = Math.max(...members.map((one) => one.facts?.committed ?? 0)) - facts.applied;
    cells = columns([
      behind > BEHIND_SOME ? h('span', { class: 'warn' }, counted(behind, 'entry', 'entries')) : state.hasQuorum ? 'up to date' : 'unknown',
      usage(facts.db_bytes, facts.quota_bytes),
      facts.disk_stalled ? h('span', { class: 'bad' }, 'stalled') : facts.sync_seconds > 0 ? h('span', { class: syncTone(facts.sync_seconds) }, time(facts.sync_seconds)) : 'idle',
      facts.release === '' && local ? 'unknown' : time(facts.up_seconds),
      h('span', { title: `answers as etcd ${facts.version}` }, releaseOf(facts)),
    ]);
  } else if (member.unknown) cells = remark(plain(member.unknown));
  else if (error === null) cells = remark('It answers, but reports no statistics. This is normal for etcd.');
  else if (downSince === null) cells = remark(plain(error));
  else cells = remark(`for ${time(Math.max((now - downSince) / 1000, 1))}, since `, when(downSince), ': ', plain(error));
  return h('tr', {}, h('th', { scope: 'row' }, h('a', { href: `#/member/${member.id}` }, h('strong', {}, plain(member.name))), member.id === self && !local && h('span', { class: 'tag' }, 'this one')),
    h('td', { 'data-head': HEAD[1] }, h('span', { class: `role ${role.toLowerCase().replace(' ', '-')}` }, role)), ...cells);
}

/**
 * @param {Member} member
 * @param {string} leader
 */
export function roleOf({ id, learner, facts, error, unknown }, leader) {
  if (unknown) return 'Unknown';
  if (error !== null) return 'Down';
  if (id === leader) return 'Leader';
  if (learner) return 'Learner';
  return facts?.leader === '' ? 'No leader' : 'Follower';
}

/**
 * @param {number} bytes
 * @param {number} quota
 */
function usage(bytes, quota) {
  if (quota <= 0) return size(bytes);
  const share = Math.min(bytes / quota, 1);
  return h('span', { class: 'usage' }, `${size(bytes)} of ${size(quota)}`,
    h('meter', { min: 0, max: 1, low: 0.8, high: 0.95, optimum: 0, value: share.toFixed(3), 'aria-label': `${Math.round(share * 100)} % of the quota` }));
}

/**
 * The limits are those of the finding `disk-slow`.
 * @param {number} seconds
 */
function syncTone(seconds) {
  if (seconds > 0.025) return 'bad';
  return seconds > 0.01 ? 'warn' : null;
}

/** @param {import('./cluster.js').Facts} facts */
export function releaseOf({ release, version }) {
  return release === 'etcd' ? `etcd ${version}` : release || 'unknown';
}
