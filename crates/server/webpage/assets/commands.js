// The page only reads. For a change, it shows the command to copy.

import { isLocal } from './api.js';
import { toText } from './bytes.js';
import { view } from './cluster.js';
import { h } from './dom.js';
import { local, mainstay, plain, prose, ticked } from './text.js';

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
  }), certificateNote());
}

/** How to bring back exactly this key; for a folder, what was last deleted in it. @param {Bytes} key @param {boolean} [isFolder] */
export function ifDeleted(key, isFolder = false) {
  const word = argument(key);
  if (word === null) return false;
  if (!isFolder) return commands(['If exactly this key was deleted, see when', mainstay(`history ${word}`)], ['Bring it back', mainstay(`undo ${word}`)]);
  // The flag of undo takes the prefix as its value.
  return commands(['If keys in this folder were deleted, see when', mainstay(`history --prefix ${word}`)], ['Bring back the newest deletion in it', mainstay(`undo --prefix=${word.replace(/^-- /, '')}`)]);
}

/** A browser does not tell the page which certificate it has used, and the member does not know the files on the user's machine. */
function certificateNote() {
  const now = view();
  const hasTls = now && 'members' in now && now.members.some(({ urls }) => urls.some((url) => url.startsWith('https:')));
  return hasTls && !isLocal() && h('li', { class: 'note' }, h('span', {}, prose(`Set \`MAINSTAY_CERTS_DIR\` to the directory of your certificates first. On the page of ${ticked(local('ui'))}, the commands include them.`)));
}
