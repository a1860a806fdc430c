// Finds the keys that contain a text. The API only knows ranges, so the page reads the names of keys, a limited number at a time.

import { session } from './api.js';
import { toLink } from './bytes.js';
import { h, put, show, trouble } from './dom.js';
import { below, names } from './ranges.js';
import { readable } from './rights.js';
import { counted, keyText } from './text.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {import('./ranges.js').Span} Span */
/** @typedef {(span: Span, limit: number) => Promise<{ keys: Bytes[], more: boolean }>} Reader */

/** Number of names that one request reads. */
const READ_MAX = 5000;
/** A step of a search ends after this many names, or this many matches. */
const STEP_NAMES = 50_000;
const STEP_MATCHES = 100;

/** Lowercases only ASCII letters; all other bytes must stay unchanged. @param {Bytes} bytes */
const lowerAscii = (bytes) => bytes.replace(/[A-Z]+/g, (capitals) => capitals.toLowerCase());

/**
 * A search that advances in steps. The returned function yields more matches, the number of names read so far, and
 * whether the search is done.
 * @param {Bytes} text matched regardless of the case of ASCII letters
 * @param {Span[]} spans which may overlap
 * @param {Reader} read
 */
export function searcher(text, spans, read) {
  const wanted = lowerAscii(text);
  const ahead = [...spans];
  /** @type {Set<Bytes>} */
  const matched = new Set();
  let searched = 0;
  return async () => {
    /** @type {Bytes[]} */
    const matches = [];
    const limit = searched + STEP_NAMES;
    while (ahead.length > 0 && searched < limit && matches.length < STEP_MATCHES) {
      const { keys, more } = await read(ahead[0], READ_MAX);
      let taken = 0;
      for (; taken < keys.length && matches.length < STEP_MATCHES; taken += 1) {
        const key = keys[taken];
        if (!lowerAscii(key).includes(wanted) || matched.has(key)) continue;
        matched.add(key);
        matches.push(key);
      }
      searched += taken;
      if (taken < keys.length || (more && taken > 0)) ahead[0] = { from: `${keys[taken - 1]}\0`, end: ahead[0].end };
      else ahead.shift();
    }
    return { matches, searched, isDone: ahead.length === 0 };
  };
}

/**
 * All keys, or the ranges that the user may read.
 * @param {Reader} read
 */
async function permitted(read) {
  try {
    await read(below(''), 1);
    return [below('')];
  } catch (error) {
    const user = session()?.user;
    if (!(/** @type {any} */ (error).isDenied) || !user) throw error;
    return readable(user);
  }
}

/**
 * Shows the keys that contain a text.
 * @param {HTMLElement} place
 * @param {Bytes} text
 * @param {AbortSignal} signal
 */
export async function search(place, text, signal) {
  /** @type {Reader} */
  const read = (span, limit) => names(span, limit, signal);
  const spans = await permitted(read);
  const isWhole = spans.some(({ from, end }) => from <= '\0' && end === '\0');
  const step = searcher(text, spans, read);
  signal.throwIfAborted();
  const said = h('p', { class: 'note', role: 'status' });
  const list = h('ul', { class: 'matches' });
  const more = h('div', { class: 'row' });
  show(place, said, list, more);
  const grow = async () => {
    show(said, 'Searching');
    show(more);
    const { matches, searched, isDone } = await step();
    put(list, ...matches.map((key) => h('li', {}, h('a', { class: 'leaf', href: `#/keys/${toLink(key)}` }, keyText(key)))));
    const count = list.childElementCount;
    show(said, count === 0 ? 'No key contains ' : `${counted(count, 'key contains', 'keys contain')} `, keyText(text), isDone ? '.' : `, among the first ${counted(searched, 'key')}.`,
      !isWhole && ' Only the keys that you may read were searched.');
    show(more, !isDone && h('button', { type: 'button', click: () => grow().catch((error) => show(more, trouble(error))) }, 'Search further'));
  };
  await grow();
}
