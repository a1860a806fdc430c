// Shows a value in all formats that fit it.

import { toArray, toText } from './bytes.js';
import { h, put, show, trouble } from './dom.js';
import { pretty } from './json.js';
import { customResource, decode, isKubernetes } from './kubernetes.js';
import { plain, readable, size } from './text.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {'Kubernetes' | 'JSON' | 'Text' | 'Hex'} Form */

/** Number of characters of a text, and of bytes in hex, that are shown at once. */
const TEXT_MAX = 100_000;
const HEX_MAX = 4096;
const HEX_ROW = 16;

/** Keys whose values are loaded only on request. */
const SECRET = /(^|[^a-z])(secrets?|passw(or)?ds?|credentials?|private|tokens?|api[-_]?keys?)([^a-z]|$)/i;

/** Whether the name of a key suggests a secret. Names in camelCase are split into words. @param {Bytes} key */
export const isSecret = (key) => SECRET.test(key.replace(/([a-z])([A-Z])/g, '$1-$2'));

/**
 * The kind and name of the Kubernetes object in a value; null if there is none.
 * @param {Bytes} value
 */
export async function about(value) {
  const object = isKubernetes(value) ? await decode(value).catch(() => null) : null;
  const found = object ? { kind: String(object.kind), name: String(object.metadata?.name ?? '') } : customResource(value);
  return found && { ...found, namespace: String(object?.metadata?.namespace ?? '') };
}

/**
 * The formats that fit a value, the most readable one first.
 * @param {Bytes} value
 * @returns {Promise<[Form, string][]>}
 */
export async function forms(value) {
  /** @type {[Form, string][]} */
  const found = [];
  if (isKubernetes(value)) {
    const object = await decode(value).then((one) => one && JSON.stringify(one, null, 2)).catch(() => null);
    if (object) found.push(['Kubernetes', object]);
  }
  const text = toText(value);
  const json = text === null ? null : pretty(text);
  if (json !== null) found.push(['JSON', json]);
  if (text !== null) found.push(['Text', text]);
  found.push(['Hex', '']);
  return found;
}

/**
 * The text that represents a value in comparisons.
 * @param {Bytes} value
 */
export async function comparable(value) {
  const [[form, text]] = await forms(value);
  return form === 'Hex' ? readable(value) : text;
}

/**
 * @param {Bytes} value
 * @param {number} from
 * @param {number} to
 */
function hex(value, from, to) {
  const bytes = toArray(value.slice(from, to));
  const rows = [];
  for (let at = 0; at < bytes.length; at += HEX_ROW) {
    const row = Array.from(bytes.subarray(at, at + HEX_ROW));
    const codes = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ').padEnd(3 * HEX_ROW);
    const letters = row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('');
    rows.push(`${(from + at).toString(16).padStart(6, '0')}  ${codes} ${letters}\n`);
  }
  return rows.join('');
}

/**
 * A long text that is revealed piece by piece: the button "Show more" doubles what is shown.
 * @param {number} length
 * @param {number} step
 * @param {(from: number, to: number) => Node | string} piece
 */
function growing(length, step, piece) {
  const text = h('pre', { class: 'value', tabindex: 0 });
  const more = h('div', { class: 'row' });
  let shown = 0;
  const grow = () => {
    const to = Math.min(shown + Math.max(step, shown), length);
    text.append(piece(shown, to));
    shown = to;
    show(more, shown < length && h('button', { type: 'button', click: grow }, `Show more of ${size(length)}`));
  };
  grow();
  return [text, more];
}

/**
 * A value with a button for each format, and a link to download it.
 * @param {Bytes} value
 * @param {AbortSignal} signal frees the download
 */
export async function valueView(value, signal) {
  const all = await forms(value);
  const content = h('div', {});
  const buttons = h('div', { class: 'forms', role: 'group', 'aria-label': 'Show the value as' });
  const choose = (/** @type {Form} */ form) => {
    const text = all.find(([name]) => name === form)?.[1] ?? '';
    for (const button of buttons.children) button.setAttribute('aria-pressed', String(button.textContent === form));
    try {
      show(content, ...(form === 'Hex'
        ? growing(value.length, HEX_MAX, (from, to) => hex(value, from, to))
        : growing(text.length, TEXT_MAX, (from, to) => plain(text.slice(from, to), true))));
    } catch (error) {
      show(content, trouble(error));
    }
  };
  put(buttons, ...all.map(([form]) => h('button', { type: 'button', click: () => choose(form) }, form)));
  if (value === '') return h('p', { class: 'muted' }, 'The value is empty.');
  choose(all[0][0]);
  const href = URL.createObjectURL(new Blob([/** @type {Uint8Array<ArrayBuffer>} */ (toArray(value))], { type: 'application/octet-stream' }));
  signal.addEventListener('abort', () => URL.revokeObjectURL(href));
  return h('div', {}, buttons, content, h('p', { class: 'links' }, h('a', { href, download: 'value' }, 'Download')));
}
