// Shows changes as they happen.

import { call, stream } from './api.js';
import { fromLink, fromTyped, toBase64, toLink } from './bytes.js';
import { view } from './cluster.js';
import { cards, empty, h, heading, show, trouble } from './dom.js';
import { asked, below, pairOf } from './ranges.js';
import { clock, counted, keyLabel, keyText, number, plain, readable, sentence } from './text.js';
import { about, isSecret } from './value.js';

/** Maximum number of changes that are shown. Older ones are removed. */
const KEPT_MAX = 500;
/** Maximum number of missed revisions that are read after the page was hidden. */
const MISSED_MAX = 10_000;
/** Maximum number of characters of a value. */
const VALUE_MAX = 160;
const HEAD = ['Received', 'Revision', 'Change', 'Key', 'Value'];

/**
 * @param {HTMLElement} main
 * @param {string[]} path
 * @param {AbortSignal} signal
 */
export async function watch(main, [link], signal) {
  // A watch reports a missing login only as text. This read fails with an error that opens the login.
  await call('kv/range', { key: toBase64('\0'), count_only: true, serializable: true }, signal).catch((error) => { if (error.needsLogin) throw error; });
  if (signal.aborted) return;
  const linked = fromLink(link ?? '');
  const typed = h('input', { id: 'watched', value: keyLabel(linked), placeholder: 'all keys', autocapitalize: 'none', spellcheck: 'false', autocomplete: 'off' });
  const exact = h('input', { type: 'checkbox', id: 'exact', checked: link !== undefined });
  const button = h('button', { class: 'main' }, 'Watch');
  const said = h('p', { class: 'note', role: 'status' });
  const rows = h('tbody', {});
  const table = cards('Changes, newest first', HEAD, rows);
  table.classList.add('events');
  table.hidden = true;
  const place = h('div', {}, empty('Nothing is watched', 'Changes appear here as they happen.'));
  /** The watched range, and the next revision to read; 0 to start from now. @type {{ range: object, next: number, seen: number } | null} */
  let watched = null;
  let connection = new AbortController();
  signal.addEventListener('abort', () => connection.abort());

  const stop = (/** @type {string} */ why) => {
    connection.abort();
    watched = null;
    button.textContent = 'Watch';
    said.textContent = why;
  };
  const choice = () => `${exact.checked} ${typed.value}`;
  /** What was chosen when the watch started. Another choice starts it again. */
  let started = '';
  const start = () => {
    started = choice();
    // The label of a key with special characters cannot be converted back to the key's bytes.
    const wanted = typed.value === keyLabel(linked) ? linked : fromTyped(typed.value);
    watched = { range: exact.checked ? { key: toBase64(wanted) } : asked(below(wanted)), next: 0, seen: 0 };
    button.textContent = 'Stop';
    show(rows);
    show(place);
    table.hidden = false;
    listen();
  };
  // The watch only runs while the page is visible, because browsers limit the connections to a host, and hidden tabs could use them
  // all. Missed changes are read afterwards.
  const listen = async () => {
    const mine = watched;
    connection.abort();
    if (!mine || document.hidden) return;
    const own = new AbortController();
    connection = own;
    const missed = mine.next === 0 ? 0 : newestRevision() - mine.next - MISSED_MAX;
    if (missed > 0) mine.next += missed;
    said.textContent = missed > 0 ? `${counted(missed, 'revision')} skipped while this page was hidden` : progress(mine.seen);
    try {
      for await (const reply of stream('watch', { create_request: { ...mine.range, start_revision: mine.next } }, own.signal)) {
        if (reply.compact_revision) {
          // The requested revision was compacted. The watch restarts at the oldest one that is left.
          mine.next = Number(reply.compact_revision);
          listen();
          return;
        }
        if (reply.canceled) throw new Error(sentence(reply.cancel_reason?.replace(/^.*etcdserver: /, '') || 'the member has ended the watch.'));
        const events = reply.events ?? [];
        mine.next = events.length > 0 ? Number(events[events.length - 1].kv.mod_revision) + 1 : mine.next || Number(reply.header.revision) + 1;
        mine.seen += events.length;
        const drawn = await Promise.all(events.slice(-KEPT_MAX).map(row));
        if (watched !== mine) return;
        rows.prepend(...drawn.reverse());
        while (rows.childElementCount > KEPT_MAX) rows.lastElementChild?.remove();
        if (events.length > 0) said.textContent = progress(mine.seen);
      }
      if (connection === own && watched) stop('The member has ended the watch.');
    } catch (error) {
      if (own.signal.aborted) return;
      stop('');
      show(place, trouble(error, start));
    }
  };
  document.addEventListener('visibilitychange', listen, { signal });
  const form = h('form', {
    class: 'find',
    input: () => { button.textContent = watched && started === choice() ? 'Stop' : 'Watch'; },
    submit: (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      if (watched && started === choice()) stop('Stopped');
      else start();
    },
  }, h('label', { for: 'watched' }, 'Key or prefix'), h('div', { class: 'row' }, typed, button),
  h('label', { class: 'check', for: 'exact' }, exact, 'Only this key'));
  show(main, heading('Watch', 'Changes to keys, as this member applies them.'), form, said, place, table);
  if (link !== undefined) start();
}

/** @param {number} seen */
const progress = (seen) => (seen === 0 ? 'Waiting for changes' : `${counted(seen, 'change')} so far`);

/** The newest revision that this member has reported; 0 if there is none yet. */
function newestRevision() {
  const now = view();
  return now && 'members' in now ? now.members.find(({ id }) => id === now.self)?.facts?.revision ?? 0 : 0;
}

/** @param {any} event */
async function row(event) {
  const pair = pairOf(event.kv);
  const deleted = event.type === 'DELETE';
  const change = deleted ? 'deleted' : pair.version === 1 ? 'created' : 'changed';
  const cells = [
    clock(Date.now()), number(pair.modified), h('span', { class: `change ${change}` }, change), h('a', { href: `#/keys/${toLink(pair.key)}` }, keyText(pair.key)),
    deleted ? '' : isSecret(pair.key) ? h('span', { class: 'muted' }, 'hidden: its name suggests a secret') : await summary(pair.value),
  ];
  return h('tr', {}, ...cells.map((cell, place) => h('td', { 'data-head': HEAD[place], class: cell === '' ? 'none' : null }, cell)));
}

/** @param {import('./bytes.js').Bytes} value */
async function summary(value) {
  const what = value.length > 4 ? await about(value) : null;
  if (what) return h('span', {}, h('strong', {}, plain(what.kind)), ' ', plain(what.name));
  // A cut inside a character would turn the whole text into escapes.
  const start = value.length > 4 * VALUE_MAX ? value.slice(0, 4 * VALUE_MAX).replace(/[\xc0-\xff][\x80-\xbf]*$/, '') : value;
  const text = readable(start);
  return h('code', {}, plain(text.slice(0, VALUE_MAX)), (start !== value || text.length > VALUE_MAX) && '…');
}
