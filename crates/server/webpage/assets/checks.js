// The findings of `mainstay doctor`: current and future problems, and how to solve them.

import { data } from './api.js';
import { named } from './cluster.js';
import { empty, h, heading, part, repeat, show, trouble } from './dom.js';
import { counted, mainstay, plain, prose, sentence, ticked } from './text.js';

/** @typedef {{ id: string, weight: 'fail' | 'warn' | 'note', what: string, at: string[], why: string, next: string, alerts: boolean }} Finding */
/** @typedef {{ found: Finding[] } | { error: string }} Result */

const PERIOD = 10000;
const TIMEOUT = 10000;
const TITLES = { fail: 'Failure', warn: 'Warning', note: 'Note' };

/** Fires `result` after each run of the checks. */
const runs = new EventTarget();
/** @type {Result} */
let latest = { error: 'The checks have not run yet.' };
/** The number of runs that have begun, and the number of the run that produced `latest`. */
let [begun, ended] = [0, 0];

/** Runs the checks, for the badge and for the page. */
export async function runChecks() {
  begun += 1;
  const run = begun;
  /** @type {Result} */
  const result = await data('checks', AbortSignal.timeout(TIMEOUT))
    .then(({ findings }) => ({ found: findings }), () => ({ error: 'The checks cannot run: this member does not answer.' }));
  if (run < ended) return;
  [latest, ended] = [result, run];
  runs.dispatchEvent(new Event('result'));
}

/** The number of failures and warnings, for the navigation. It is empty if there are none. */
export function badge() {
  const place = h('span', {});
  const draw = part(place, (/** @type {string[]} */ weights) => [weights.length > 0
    && h('span', { class: `badge ${weights.includes('fail') ? 'bad' : 'warn'}` }, weights.length, h('span', { class: 'sr' }, weights.length === 1 ? ' problem' : ' problems'))]);
  runs.addEventListener('result', () => draw('found' in latest ? latest.found.map(({ weight }) => weight).filter((weight) => weight !== 'note') : []));
  return place;
}

/**
 * @param {HTMLElement} main
 * @param {string[]} _path
 * @param {AbortSignal} signal
 */
export async function checks(main, _path, signal) {
  const place = h('div', {});
  const drawResult = part(place, drawFindings);
  // The commands in `next` keep their member ids: unlike names, ids are unique and safe in a shell.
  const draw = () => drawResult('found' in latest ? { found: latest.found.map((one) => ({ ...one, what: named(one.what), at: one.at.map(named) })) } : latest);
  await runChecks();
  if (signal.aborted) return;
  draw();
  show(main, place);
  runs.addEventListener('result', draw, { signal });
  repeat(PERIOD, signal, runChecks);
}

/** @param {Result} result */
function drawFindings(result) {
  if ('error' in result) return [heading('Checks'), trouble(result.error, runChecks)];
  const { found } = result;
  return [
    heading('Checks', found.length === 0 ? '' : `${counted(found.length, 'finding')}${found.length === 1 ? '' : ', the worst first'}.`),
    found.length === 0 ? empty('No problems found', 'Members, versions, disks, space and certificates were checked.') : h('ul', { class: 'findings' }, ...found.map(finding)),
    h('p', { class: 'note' }, prose(`${ticked(mainstay('doctor'))} also compares the data of the members, and checks what only a client sees.`)),
  ];
}

/** @param {Finding} one */
const finding = ({ weight, what, at, why, next }) => h('li', { class: `is-${weight}` },
  h('p', { class: 'word' }, TITLES[weight]),
  h('h2', {}, plain(sentence(what)), at.length > 0 && h('span', { class: 'muted' }, ' on ', plain(at.join(', ')))),
  h('p', {}, prose(`${sentence(why)}.`)),
  h('p', { class: 'next' }, h('strong', {}, 'What to do: '), prose(`${next}.`)));
