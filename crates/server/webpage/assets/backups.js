// The state of the backups: how recent they are, what can be restored, and errors.

import { data, isLocal } from './api.js';
import { news, view } from './cluster.js';
import { commands, shellWord } from './commands.js';
import { cards, fact, h, heading, part, repeat, show } from './dom.js';
import { backupState } from './state.js';
import { counted, local, mainstay, number, plain, prose, sentence, size, ticked, time, when, withMoments } from './text.js';

/** @typedef {import('./cluster.js').Answer} Answer */
/** Times are in milliseconds since 1970, by the clock of the member. */
/** @typedef {{ time: number, revision: number, bytes: number, compared: boolean }} Full */
/** @typedef {{ first: number, last: number, from: number | null, until: number | null }} Span revisions that can be restored, and the times at which they were the newest */
/** @typedef {{ what: string, first: number, last: number, times: number }} Trouble */
/** @typedef {{ time: number, revision: number, took: number, equal: boolean | null, compared: number | null, failed: string | null }} Drill `took` is the time in milliseconds until the restored member was serving */
/**
 * The content of the target. If it cannot be read, only `error` is set.
 * @typedef {{ fulls: Full[], count: number, bytes: number, damaged: { name: string, reason: string }[], spans: Span[], drill?: Drill | null, error?: string }} Stock
 */
/**
 * @typedef {object} Backups
 * @property {number} now
 * @property {string} target
 * @property {string} schedule
 * @property {string} keep
 * @property {boolean} writes whether this member writes the backups, rather than another one
 * @property {number} safe the backup contains every write up to this time; 0 if there is none
 * @property {Stock} stock
 * @property {Trouble[]} troubles
 */

const PERIOD = 5000;
/** @type {Answer} */
const UNREAD = { verdict: 'unknown', health: 'amber', headline: 'the backup has not been read yet', details: [], next: '' };
/** @type {Answer} */
const UNKNOWN = { verdict: 'unknown', health: 'red', headline: 'the state of the backup cannot be read from this member', details: [], next: `run ${ticked(local('backup show --from LOCATION'))}` };
/** Errors older than this many milliseconds are shown only until the backup has caught up. */
const RECENT = 300_000;

/**
 * @param {HTMLElement} main
 * @param {string[]} _path
 * @param {AbortSignal} signal
 */
export async function backups(main, _path, signal) {
  const headline = h('section', { class: 'headline', 'aria-label': 'State' });
  const rest = h('div', { class: 'sections' });
  /** @type {Backups} */
  let told;
  try {
    told = await data('backups', signal);
  } catch (error) {
    if (!/not found/i.test(String(error))) throw error;
    const now = view();
    const stopped = now && 'findings' in now && now.findings.find(({ id }) => id === 'backup-stopped');
    show(main, stopped ? heading(sentence(stopped.what), prose(`${sentence(stopped.next)}.`)) : heading('This member has no backup configured', prose('With `--backup-to`, members back up each change within seconds, and any point in time can be restored.')));
    return;
  }
  const drawHeadline = part(headline, drawState);
  const drawRest = part(rest, drawStock);
  /** Why the last request has failed; empty if it has not. */
  let failure = '';
  const draw = () => {
    const { now, safe, troubles, stock } = told;
    const cluster = view();
    rest.hidden = failure !== '' || (cluster !== null && 'lost' in cluster);
    if (rest.hidden) {
      drawHeadline({ answer: UNKNOWN, troubles: [], error: failure, needsLogin: false });
      return;
    }
    const { verdict, health, headline: title, details, next } = (cluster && 'backup' in cluster ? cluster.backup : null) ?? UNREAD;
    const needsLogin = verdict !== 'current' && cluster !== null && 'authEnabled' in cluster && cluster.authEnabled === true;
    drawHeadline({ answer: { verdict, health, headline: title, details, next }, troubles: troubles.filter(({ last }) => now - last < RECENT || safe < last), error: stock.error ?? '', needsLogin });
    drawRest({ target: told.target, schedule: told.schedule, keep: told.keep, writes: told.writes, stock });
  };
  draw();
  show(main, headline, rest);
  news.addEventListener('view', draw, { signal });
  repeat(PERIOD, signal, async () => {
    try {
      told = await data('backups', signal);
      failure = '';
    } catch (error) {
      failure = error instanceof Error ? error.message : String(error);
    }
    draw();
  });
}

/**
 * Shows what can be restored, the gaps, the last restore drill, and the next steps.
 * @param {Answer} answer
 */
export const answerLines = ({ details, next }) => [
  h('ul', { class: 'plain note' }, ...details.map((line) => h('li', {}, prose(sentence(withMoments(line)))))),
  next !== '' && h('p', { class: 'next' }, h('strong', {}, 'What to do: '), prose(`${next}.`)),
];

/** @param {{ answer: Answer, error: string, troubles: Trouble[], needsLogin: boolean }} state */
function drawState({ answer, error, troubles, needsLogin }) {
  const { tone, word, title } = backupState(answer);
  return [
    h('p', { class: `word ${tone}` }, word), h('h1', {}, plain(title)), ...answerLines(answer),
    needsLogin && h('p', { class: 'note' }, prose('Authentication is enabled, so the members need a user for the backup: `--backup-login-file`, or a client certificate of root.')),
    error !== '' && h('p', { class: 'trouble' }, plain(error)),
    ...troubles.map((one) => h('p', { class: 'trouble' }, plain(one.what), h('span', { class: 'count' }, one.times > 1 && `${number(one.times)} times, `, 'last at ', when(one.last)))),
  ];
}

/** @param {Omit<Backups, 'now' | 'safe' | 'troubles'>} told */
function drawStock({ target, schedule, keep, writes, stock }) {
  const place = target.replace(/^file:\/\//, '');
  // A bucket target ends with " on ENDPOINT". That is stripped, because commands read the endpoint from the
  // environment.
  const location = shellWord(place.includes('://') ? place.replace(/ on \S+$/, '') : place);
  const facts = h('dl', { class: 'facts' }, fact('Location', h('code', { class: 'key' }, plain(place))), fact('Full backups', schedule), fact('Retention', keep.replaceAll('=', ' ').replaceAll(',', ', ')), !isLocal() && fact('Written by', writes ? 'this member' : 'not this member'));
  if (stock.error) return [facts];
  return [
    facts,
    h('h2', {}, 'What can be restored'),
    stock.spans.length === 0 ? h('p', { class: 'note' }, 'Nothing yet.') : table('What can be restored', ['From', 'Until', 'Revisions'], stock.spans.map(({ from, until, first, last }) => [
      from === null ? '' : when(from), until === null ? '' : when(until), first === last ? number(first) : `${number(first)} to ${number(last)}`])),
    commands(['To bring deleted keys back, in the running cluster', mainstay('undo --prefix PREFIX')],
      ['To restore any point in these periods to a new data directory', mainstay(`restore --from ${location} --at TIME --data-dir DIRECTORY`)]),
    h('h2', {}, 'The last drill'),
    stock.drill ? drawDrill(stock.drill) : h('p', { class: 'note' }, 'No drill has run yet. A drill restores the newest state into a scratch member, compares it with the cluster, and says how long that took.'),
    commands(['Run a drill', mainstay(`backup drill --to ${location}`)]),
    h('h2', {}, 'Full backups', h('span', { class: 'count' }, `${counted(stock.count, 'backup')}, ${size(stock.bytes)}`)),
    stock.fulls.length > 0 && table('Full backups', ['Taken', 'Revision', 'Size', 'Checked'], stock.fulls.map(({ time: taken, revision, bytes, compared }) => [
      when(taken), number(revision), size(bytes), compared ? 'equal to the cluster' : 'intact'])),
    ...stock.damaged.map(({ name, reason }) => h('p', { class: 'trouble' }, plain(name), ' is damaged: ', plain(reason))),
  ];
}

/** @param {Drill} drill */
function drawDrill({ time: ended, revision, took, equal, compared, failed }) {
  if (failed !== null) return h('p', { class: 'trouble' }, plain(failed), h('span', { class: 'count' }, when(ended)));
  return h('p', { class: 'note' }, when(ended), `: revision ${number(revision)} was served after ${time(took / 1000)}. `,
    equal === null ? 'The cluster had no hash to compare with.' : `Its keys up to ${compared === null ? 'an earlier revision' : `revision ${number(compared)}`} matched the cluster's hash.`);
}

/**
 * @param {string} caption
 * @param {string[]} head
 * @param {import('./dom.js').Child[][]} rows
 */
const table = (caption, head, rows) => cards(caption, head,
  h('tbody', {}, ...rows.map((cells) => h('tr', {}, ...cells.map((cell, place) => h('td', { 'data-head': head[place] }, cell))))));
