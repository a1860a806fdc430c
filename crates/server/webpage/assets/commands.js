// The page only reads. For a change, it shows the command to copy.

import { toText } from './bytes.js';
import { h } from './dom.js';
import { mainstay, plain } from './text.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */

/** @param {string} word */
export const shellWord = (word) => (/^[\w/.:@%+=,-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * A key as the last argument of a command; null if it has a zero byte, at which a shell would cut it off.
 * @param {Bytes} key
 */
export function argument(key) {
  if (key.includes('\0')) return null;
  const text = toText(key);
  const escaped = () => `$'${key.replace(/[^\w/.:-]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`)}'`;
  return (key.startsWith('-') ? '-- ' : '') + (text !== null && /^[ -[\]-~\p{L}]*$/u.test(text) ? shellWord(text) : escaped());
}

/**
 * Commands with their purposes.
 * @param {...[purpose: string, command: string]} rows
 */
export function commands(...rows) {
  return h('ul', { class: 'commands' }, ...rows.map(([purpose, text]) => {
    const code = h('code', {}, plain(text));
    // Without TLS or localhost there is no clipboard, and the user copies the selection.
    const copy = () => {
      window.getSelection()?.selectAllChildren(code);
      navigator.clipboard?.writeText(text).then(() => { button.textContent = 'Copied'; }, () => {});
    };
    const button = h('button', { type: 'button', class: 'quiet', 'aria-label': `Copy: ${purpose}`, click: copy }, navigator.clipboard ? 'Copy' : 'Select');
    return h('li', {}, h('span', { class: 'muted' }, purpose), code, button);
  }));
}

/** How to find deleted keys, and get them back. @param {Bytes} key @param {boolean} isPrefix */
export function ifDeleted(key, isPrefix) {
  const word = argument(key);
  if (word === null) return false;
  const keys = isPrefix ? `--prefix ${word}` : word;
  // The flag of undo takes the prefix as its value.
  return commands(['If it was deleted, see when', mainstay(`history ${keys}`)], ['Bring it back', mainstay(`undo ${keys.replace(/^--prefix -- /, '--prefix=')}`)]);
}
