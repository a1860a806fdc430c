// The state of the cluster and its members, and charts of the last half hour.

import { data } from './api.js';
import { answerLines } from './backups.js';
import { chart } from './chart.js';
import { backupState, news, view } from './cluster.js';
import { cards, h, heading, part, put, repeat, show, trouble } from './dom.js';
import { drawKeys, keysOf } from './encryption.js';
import { counted, number, plain, size, time, when } from './text.js';

/** @typedef {import('./cluster.js').Member} Member */
/** @typedef {import('./cluster.js').State} State */
/** @typedef {{ state: State, members: { id: string, name: string, learner: boolean, down: boolean }[] }} Headline */

const HISTORY_PERIOD = 5000;
/** A member that is behind by at most this many entries counts as up to date: they are still being sent. */
const BEHIND_SOME = 100;
/** So many events are shown. */
const EVENTS_MAX = 12;
/** The kinds of events that mean trouble. */
const TROUBLES = ['down', 'cannot-serve', 'stepped-down', 'slow-disk'];

/**
 * @param {HTMLElement} main
 * @param {string[]} _path
 * @param {AbortSignal} signal
 */
export async function overview(main, _path, signal) {
  const headline = h('section', { class: 'headline', 'aria-label': 'State' });
  const members = h('section', { 'aria-label': 'Members' });
  const backup = h('section', { class: 'sections', 'aria-label': 'Backup' });
  const encryption = h('section', { class: 'sections', 'aria-label': 'Encryption at rest' });
  const charts = h('section', { class: 'charts', 'aria-label': 'The last half hour' });
  const events = h('section', { class: 'sections', 'aria-label': 'Recent events' });
  show(main, headline, members, backup, encryption, charts, events);

  const drawHeadline = part(headline, (/** @type {Headline | { urls: string[] }} */ model) => ('urls' in model ? drawLost(model.urls) : drawState(model)));
  const drawMembers = part(members, drawTable);
  const drawBackup = part(backup, drawAnswer);
  const drawEvents = part(events, drawHappenings);
  const drawEncryption = part(encryption, drawKeys);
  const draw = () => {
    const now = view();
    if (!now) return;
    if ('lost' in now) {
      drawHeadline({ urls: now.urls });
      return;
    }
    drawHeadline({ state: now.state, members: now.members.map(({ id, name, learner, error }) => ({ id, name, learner, down: error !== null })) });
    drawMembers(now);
    drawEvents(now.events.slice(-EVENTS_MAX).reverse());
    drawEncryption(keysOf(now.members));
    drawBackup(now.backup && { verdict: now.backup.verdict, headline: now.backup.headline, details: now.backup.details, next: now.backup.next });
  };
  news.addEventListener('view', draw, { signal });
  draw();

  const history = async () => {
    try {
      const { step, series } = await data('history', signal);
      const rate = (/** @type {number} */ value) => `${number(Math.round(value))}/s`;
      show(charts,
        chart('Writes', { step, values: series.writes }, rate),
        chart('Reads', { step, values: series.reads }, rate),
        chart('Disk sync, 99 %', { step, values: series.sync_seconds }, time, 0.001),
        chart('Database', { step, values: series.db_bytes }, size, 1 << 20));
    } catch (error) {
      if (!signal.aborted) show(charts, trouble(error));
    }
  };
  repeat(HISTORY_PERIOD, signal, history);
  await history();
}

/**
 * A link to the page of another member, or only text if it has no HTTP URL.
 * @param {string} url
 */
function elsewhere(url) {
  return /^https?:\/\/[^/]+$/.test(url) ? h('a', { href: `${url}/ui/`, rel: 'noreferrer' }, plain(url)) : plain(url);
}

/** @param {string[]} urls the known client URLs of all members */
function drawLost(urls) {
  return [
    heading('This member does not answer', urls.length > 0 ? 'Others may:' : 'It is asked again each second.'),
    urls.length > 0 && h('ul', { class: 'plain' }, ...urls.map((url) => h('li', {}, elsewhere(url)))),
  ];
}

/** @param {Headline} model */
function drawState({ state, members }) {
  const seats = members.filter((member) => !member.learner).map((member) => {
    const role = member.down ? 'down' : member.id === state.leader ? 'leader' : 'follower';
    return h('li', { class: `seat ${role}` }, h('span', { class: 'dot', 'aria-hidden': 'true' }), plain(member.name),
      h('span', { class: 'sr' }, `, ${role}`));
  });
  return [
    h('p', { class: `word ${state.tone}` }, state.word),
    h('h1', {}, plain(state.title)),
    h('p', { class: 'lead' }, plain(state.detail)),
    h('ul', { class: 'seats', 'aria-label': 'Voting members' }, ...seats),
  ];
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
    events.length > 0 ? h('ol', { class: 'happenings' }, ...events.map(line)) : h('p', { class: 'note' }, 'None since the members started.'),
  ];
}

/** @param {{ self: string, members: Member[], state: State }} model */
function drawTable({ self, members, state }) {
  const newest = Math.max(...members.map((member) => member.facts?.committed ?? 0));
  const head = ['Member', 'State', 'Behind', 'Database', 'Disk sync', 'Running for', 'Version'];
  const table = cards('Members', head, h('tbody', {}, ...members.map((member) => row(member, self, state.leader, newest, head))));
  const facts = members.find((member) => member.id === self)?.facts;
  const sum = h('p', { class: 'note' });
  if (facts) put(sum, `${counted(facts.keys, 'key')}, revision ${number(facts.revision)}, term ${number(facts.term)}`);
  return [h('h2', {}, 'Members'), table, sum];
}

/**
 * @param {Member} member
 * @param {string} self
 * @param {string} leader
 * @param {number} newest
 * @param {string[]} head
 */
function row(member, self, leader, newest, head) {
  const { facts } = member;
  const role = member.error !== null ? 'Down' : member.id === leader ? 'Leader' : member.learner ? 'Learner' : 'Follower';
  const name = h('span', {}, h('strong', {}, plain(member.name)), member.id === self && h('span', { class: 'tag' }, 'this one'));
  /** @type {(import('./dom.js').Child)[]} */
  let cells = ['', '', '', '', ''];
  if (facts) {
    const behind = Math.max(newest - facts.applied, 0);
    cells = [
      behind <= BEHIND_SOME ? 'no' : h('span', { class: 'warn' }, counted(behind, 'entry', 'entries')),
      usage(facts.db_bytes, facts.quota_bytes),
      facts.sync_seconds > 0 ? time(facts.sync_seconds) : 'idle',
      time(facts.up_seconds),
      facts.version,
    ];
  } else if (member.error !== null) {
    cells[0] = h('span', { class: 'muted' }, plain(member.error));
  } else {
    cells[0] = h('span', { class: 'muted' }, 'answers; it is another server and tells no figures');
  }
  const state = h('span', { class: `role ${role.toLowerCase()}` }, role);
  return h('tr', {}, h('th', { scope: 'row' }, name),
    ...[state, ...cells].map((cell, place) => h('td', { 'data-head': head[place + 1], class: cell === '' ? 'none' : null }, cell)));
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
