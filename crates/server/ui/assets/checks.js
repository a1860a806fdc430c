// The findings of `mainstay doctor`: current and future problems, and how to solve them.

import { data } from './api.js';
import { named } from './cluster.js';
import { empty, h, heading, repeat, show } from './dom.js';
import { counted, plain, sentence } from './text.js';

/** @typedef {{ weight: 'fail' | 'warn' | 'note', what: string, at: string[], why: string, next: string }} Finding */

const PERIOD = 10000;
const TITLES = { fail: 'Failure', warn: 'Warning', note: 'Note' };

/**
 * @param {HTMLElement} main
 * @param {string[]} _path
 * @param {AbortSignal} signal
 */
export async function checks(main, _path, signal) {
  let before = '';
  const look = async () => {
    /** @type {Finding[]} */
    const found = (await data('checks', signal)).findings;
    const now = JSON.stringify(found);
    if (now === before) return;
    before = now;
    show(main, heading('Checks', found.length === 0 ? '' : `${counted(found.length, 'finding')}${found.length === 1 ? '' : ', the worst first'}.`),
      found.length === 0 ? empty('Nothing is wrong', 'Members, versions, disks and space are as they should be.')
        : h('ul', { class: 'findings' }, ...found.map(finding)),
      h('p', { class: 'note' }, h('code', {}, 'mainstay doctor'), ' looks at more: hashes, access, and the metrics of each member.'));
  };
  await look();
  repeat(PERIOD, signal, () => look().catch(() => {}));
}

/** @param {Finding} one */
const finding = ({ weight, what, at, why, next }) => h('li', { class: `is-${weight}` },
  h('p', { class: 'word' }, TITLES[weight]),
  h('h2', {}, plain(sentence(named(what))), at.length > 0 && h('span', { class: 'muted' }, ' on ', plain(at.map(named).join(', ')))),
  h('p', {}, plain(sentence(why))), h('p', { class: 'next' }, plain(sentence(named(next)))));
