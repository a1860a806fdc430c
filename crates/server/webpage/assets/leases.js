// Leases, with their remaining time and their keys.

import { call } from './api.js';
import { fromBase64, toLink } from './bytes.js';
import { cards, empty, h, heading, put, show, trouble } from './dom.js';
import { counted, keyText, time } from './text.js';

/** Number of leases that are read at once. */
const PAGE = 50;
/** Number of keys that are listed for a lease at first. */
const KEYS_MAX = 100;
const HEAD = ['Lease', 'Expires in', 'Granted for', 'Keys'];

/** @param {string | number | bigint} id */
const name = (id) => BigInt.asUintN(64, BigInt(id)).toString(16);

/**
 * @param {HTMLElement} main
 * @param {string[]} path
 * @param {AbortSignal} signal
 */
export async function leases(main, [wanted], signal) {
  const reply = await call('lease/leases', {}, signal);
  /** @type {string[]} */
  const ids = (reply.leases ?? []).map((/** @type {any} */ lease) => String(lease.ID));
  // The lease in the URL comes first.
  const place = wanted === undefined ? -1 : ids.findIndex((id) => name(id) === wanted);
  if (place > 0) ids.unshift(...ids.splice(place, 1));
  const rows = h('tbody', {});
  const more = h('div', { class: 'row' });
  let shown = 0;
  const grow = async () => {
    const page = ids.slice(shown, shown + PAGE);
    shown += page.length;
    const drawn = await Promise.all(page.map((id) => row(id, name(id) === wanted, signal)));
    put(rows, ...drawn);
    show(more, shown < ids.length && h('button', { type: 'button', click: grow }, 'Show more'));
  };
  await grow();
  // Another page has been opened in the meantime.
  if (signal.aborted) return;
  show(main, heading('Leases', ids.length === 0 ? '' : `${counted(ids.length, 'lease')}. A lease expires unless its client renews it, and its keys are then deleted.`),
    ids.length > PAGE && finder(),
    wanted !== undefined && place < 0 && empty('This lease has expired or was revoked'),
    ids.length === 0 ? empty('There are no leases', 'Programs attach keys to a lease so that the keys are deleted when the program stops, for example for locks.') : cards('Leases', HEAD, rows), more);
}

function finder() {
  const typed = h('input', { id: 'find-lease', type: 'search', required: true, autocapitalize: 'none', spellcheck: 'false', autocomplete: 'off' });
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    window.location.hash = `#/leases/${encodeURIComponent(typed.value.trim().toLowerCase().replace(/^(0x)?0*/, ''))}`;
  };
  return h('form', { class: 'find', role: 'search', submit }, h('label', { for: 'find-lease' }, 'Id of a lease'), h('div', { class: 'row' }, typed, h('button', {}, 'Find')));
}

/**
 * @param {string} id
 * @param {boolean} isWanted
 * @param {AbortSignal} signal
 */
async function row(id, isWanted, signal) {
  const cell = (/** @type {number} */ place, /** @type {...import('./dom.js').Child} */ ...content) => h('td', { 'data-head': HEAD[place] }, ...content);
  const title = h('th', { scope: 'row' }, h('code', {}, name(id)));
  try {
    const lease = await call('lease/timetolive', { ID: id, keys: true }, signal);
    /** @type {string[]} */
    const keys = lease.keys ?? [];
    const ends = h('span', {});
    countDown(ends, id, Number(lease.TTL ?? 0), signal);
    const named = (/** @type {string[]} */ some) => some.map(fromBase64).map((key) => h('li', {}, h('a', { href: `#/keys/${toLink(key)}` }, keyText(key))));
    const list = h('ul', { class: 'plain' });
    const grow = (/** @type {number} */ count) => {
      show(list);
      for (const item of named(keys.slice(0, count))) list.append(item);
      put(list, keys.length > count && h('li', {}, h('button', { type: 'button', click: () => grow(2 * count) }, `Show more of ${counted(keys.length, 'key')}`)));
    };
    grow(KEYS_MAX);
    const content = keys.length === 0 ? h('span', { class: 'muted' }, 'none')
      : keys.length <= 3 ? list : h('details', { open: isWanted }, h('summary', {}, counted(keys.length, 'key')), list);
    return h('tr', { class: isWanted ? 'wanted' : null }, title, cell(1, ends), cell(2, time(Number(lease.grantedTTL ?? 0))), cell(3, content));
  } catch (error) {
    return h('tr', {}, title, h('td', { colspan: 3 }, trouble(error)));
  }
}

/** @param {number} seconds */
const left = (seconds) => (seconds < 0 ? 'expired' : time(Math.max(seconds, 0.9)));

/**
 * Counts down the remaining time. At its end, asks whether the lease was renewed.
 * @param {HTMLElement} place
 * @param {string} id
 * @param {number} seconds
 * @param {AbortSignal} signal
 */
function countDown(place, id, seconds, signal) {
  place.textContent = left(seconds);
  if (seconds < 0) return;
  const end = performance.now() + seconds * 1000;
  const timer = window.setInterval(() => {
    const rest = (end - performance.now()) / 1000;
    place.textContent = left(Math.max(rest, 0));
    if (rest > 0) return;
    window.clearInterval(timer);
    call('lease/timetolive', { ID: id }, signal).then((lease) => countDown(place, id, Number(lease.TTL ?? 0), signal), () => { place.textContent = 'not known'; });
  }, 1000);
  signal.addEventListener('abort', () => window.clearInterval(timer));
}
