// The tree of keys, and the details of one key.

import { session } from './api.js';
import { endOf, fromLink, fromTyped, toLink } from './bytes.js';
import { argument, commands, ifDeleted } from './commands.js';
import { differences, diff } from './diff.js';
import { empty, fact, h, put, show, trouble } from './dom.js';
import { below, common, count, get, level } from './ranges.js';
import { readable } from './rights.js';
import { search } from './search.js';
import { counted, keyLabel, keyText, mainstay, number, plain, size, spanText } from './text.js';
import { about, comparable, isSecret, valueView } from './value.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {import('./ranges.js').Span} Span */
/** @typedef {import('./ranges.js').Pair} Pair */

/** Number of older versions that are read at once. */
const VERSIONS_STEP = 10;
/** Maximum number of lines of a comparison. Each line is a DOM element. */
const LINES_MAX = 5000;

/** The tree is kept when another key is opened. @type {{ root: HTMLElement, detail: HTMLElement } | null} */
let frame = null;

/**
 * @param {HTMLElement} main
 * @param {string[]} path
 * @param {AbortSignal} signal
 */
export async function keys(main, [link], signal) {
  if (!frame || !main.contains(frame.root)) {
    frame = await build(signal);
    if (signal.aborted) return;
    show(main, h('h1', {}, 'Keys'), frame.root);
  }
  const { root, detail } = frame;
  // In a narrow window, the key has hidden the tree.
  const left = /** @type {HTMLElement | null} */ (root.querySelector('a.leaf[aria-current]'));
  const mark = () => {
    for (const shown of root.querySelectorAll('a.leaf')) {
      if (shown.getAttribute('href') === `#/keys/${link}`) shown.setAttribute('aria-current', 'true');
      else shown.removeAttribute('aria-current');
    }
  };
  mark();
  if (link !== undefined) reveal(root, fromLink(link)).then(mark);
  root.classList.toggle('has-detail', link !== undefined);
  if (link === undefined) {
    show(detail, empty('No key is open', 'Choose one in the tree, or type it above.'));
    left?.focus();
  } else await openKey(detail, fromLink(link), signal);
}

/** For the button of each folder, the function that opens or closes it. @type {WeakMap<Element, () => Promise<void>>} */
const toggles = new WeakMap();

/**
 * Opens the folders that contain a key.
 * @param {HTMLElement} root
 * @param {Bytes} key
 */
async function reveal(root, key) {
  /** @type {Set<Element>} */
  const seen = new Set();
  for (;;) {
    const next = [...root.querySelectorAll('button.branch')].find((button) => {
      const prefix = fromLink(button.getAttribute('data-below') ?? '');
      return !seen.has(button) && prefix !== '' && key.startsWith(prefix);
    });
    if (!next) return;
    seen.add(next);
    if (next.getAttribute('aria-expanded') === 'false') await toggles.get(next)?.();
  }
}

/** @param {AbortSignal} signal */
async function build(signal) {
  const detail = h('section', { class: 'detail', 'aria-label': 'Key' });
  const tree = h('div', { class: 'tree' });
  const missing = h('section', { 'aria-label': 'Missing key' });
  const typed = h('input', { id: 'find-key', type: 'search', placeholder: '/registry/pods/', autocapitalize: 'none', spellcheck: 'false', autocomplete: 'off' });
  let finding = new AbortController();
  const find = h('form', {
    class: 'find', role: 'search',
    submit: async (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      finding.abort();
      finding = new AbortController();
      const { signal: own } = finding;
      const exact = fromTyped(typed.value);
      // Pasted text often ends with a space, but so may a key.
      const wanted = typed.value === typed.value.trim() || await get(exact, { keysOnly: true }, own).catch(() => null) ? exact : fromTyped(typed.value.trim());
      show(missing);
      await (wanted === '' ? plant(tree) : lookFor(tree, wanted, own)).catch((error) => { if (!own.aborted) show(tree, trouble(error)); });
      // A key that the user may not read is not known to be missing.
      const pair = wanted === '' ? undefined : await get(wanted, { keysOnly: true }, own).catch(() => undefined);
      if (pair) visit(`#/keys/${toLink(wanted)}`);
      else if (pair === null) show(missing, h('p', { class: 'note' }, 'There is no key ', keyText(wanted), '.'), ifDeleted(wanted, wanted.endsWith('/')));
    },
  }, h('label', { for: 'find-key' }, 'Key, prefix or part of a key'), h('div', { class: 'row' }, typed, h('button', {}, 'Find')));
  await plant(tree, signal);
  const root = h('div', { class: 'split' }, h('section', { 'aria-label': 'Tree of keys' }, find, tree, missing), detail);
  tree.addEventListener('click', ({ target }) => {
    if (/** @type {Element} */ (target).closest('a.leaf')?.getAttribute('href') === window.location.hash) visit(window.location.hash);
  });
  return { root, detail };
}

/** Opens a key, and reads it again if it is already open. @param {string} hash */
function visit(hash) {
  if (window.location.hash === hash) window.dispatchEvent(new Event('hashchange'));
  else window.location.hash = hash;
}

/**
 * Shows the keys that begin with a text. If there are none, shows those that contain it, which takes longer.
 * @param {HTMLElement} tree
 * @param {Bytes} text
 * @param {AbortSignal} signal
 */
async function lookFor(tree, text, signal) {
  const list = await branch(text, below(text), signal).catch((error) => {
    if (!error.isDenied) throw error;
    return null;
  });
  signal.throwIfAborted();
  const inside = () => search(tree, text, signal).catch((error) => {
    if (!signal.aborted) show(tree, error.isDenied ? partlyDenied() : trouble(error));
  });
  if (!list) await inside();
  else show(tree, h('p', { class: 'note' }, 'Keys that begin with ', keyText(text)), list, h('div', { class: 'row' }, h('button', { type: 'button', click: inside }, 'Search all key names')));
}

/** Shown to users authenticated by a client certificate, because the page does not know their name or permissions. */
const partlyDenied = () => empty('You may not read all of these keys', 'Type a key or a prefix that you may read.');

/**
 * Shows the top of the tree. If the user may not read all keys, shows the ranges that the user may read.
 * @param {HTMLElement} tree
 * @param {AbortSignal} [signal]
 */
async function plant(tree, signal) {
  try {
    show(tree, await branch('', below(''), signal) ?? empty('There are no keys yet'));
  } catch (error) {
    if (!(/** @type {any} */ (error).isDenied)) throw error;
    const user = session()?.user;
    if (!user) {
      show(tree, partlyDenied());
      return;
    }
    const spans = await readable(user);
    show(tree, h('p', { class: 'note' }, 'What you may read:'),
      spans.length === 0 ? empty('You may read no keys', 'None of your roles has a read permission.') : h('ul', {}, ...spans.map(root)));
  }
}

/** A range that the user may read, as a root of the tree. @param {Span} span */
function root(span) {
  if (span.end === '') return leaf(span.from, '');
  return folder(spanText(span), span.end === endOf(span.from) ? span.from : '', span);
}

/**
 * One level of the tree, with a button for more; null when it is empty.
 * @param {Bytes} prefix
 * @param {Span} span
 * @param {AbortSignal} [signal]
 */
async function branch(prefix, span, signal) {
  const list = h('ul', {});
  const grow = async (/** @type {Bytes} */ from) => {
    const { entries, next } = await level(prefix, { from, end: span.end }, signal);
    const items = entries.map(({ bytes, folder: isFolder }) =>
      // If a folder extends beyond the span, the user may not read the rest of it.
      (isFolder ? folder(keyText(bytes.slice(prefix.length)), bytes, common(below(bytes), span)) : leaf(bytes, prefix)));
    put(list, ...items);
    if (next !== null) {
      const more = h('button', { type: 'button', class: 'more', click: async () => {
        more.disabled = true;
        try {
          await grow(next);
          more.parentElement?.remove();
        } catch (error) {
          more.replaceWith(trouble(error));
        }
      } }, 'Show more');
      put(list, h('li', {}, more));
    }
    if (items[0] && from !== span.from) /** @type {HTMLElement | null} */ (items[0].querySelector('a, button'))?.focus();
    return entries;
  };
  const entries = await grow(span.from);
  const only = entries.length === 1 && list.querySelector('button.branch');
  if (only) await toggles.get(only)?.();
  return entries.length === 0 ? null : list;
}

/**
 * @param {Bytes} key
 * @param {Bytes} prefix
 */
function leaf(key, prefix) {
  const name = key.slice(prefix.length);
  return h('li', {}, h('a', { class: 'leaf', href: `#/keys/${toLink(key)}`, title: keyLabel(key) },
    name === '' ? keyText(key) : keyText(name)));
}

/**
 * @param {Node} label
 * @param {Bytes} prefix
 * @param {Span} span
 */
function folder(label, prefix, span) {
  const inside = h('div', { hidden: true });
  const many = h('span', { class: 'count' });
  let loaded = false;
  const toggle = async () => {
    inside.hidden = !inside.hidden;
    button.setAttribute('aria-expanded', String(!inside.hidden));
    if (loaded) return;
    loaded = true;
    show(inside, h('p', { class: 'note' }, 'Loading'));
    try {
      show(inside, await branch(prefix, span) ?? h('p', { class: 'note' }, 'Nothing here any more'));
    } catch (error) {
      loaded = false;
      show(inside, trouble(error));
    }
  };
  const button = h('button', { type: 'button', class: 'branch', 'aria-expanded': 'false', 'data-below': toLink(prefix), click: toggle }, label, many);
  toggles.set(button, toggle);
  count(span).then((keysInside) => show(many, number(keysInside)), () => {});
  return h('li', {}, button, inside);
}

/**
 * @param {HTMLElement} detail
 * @param {Bytes} key
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
async function openKey(detail, key, signal) {
  const back = h('a', { class: 'back', href: '#/keys' }, 'All keys');
  const title = h('h2', { class: 'key-title', tabindex: -1 }, keyText(key));
  const pair = await get(key, { keysOnly: isSecret(key) }, signal);
  if (!pair) {
    show(detail, back, title, empty('This key does not exist', 'It was deleted, has expired, or never existed.'), key !== '' && ifDeleted(key));
    return;
  }
  const value = h('section', { 'aria-label': 'Value' });
  const past = h('section', { 'aria-label': 'History' });
  const kind = h('p', { class: 'lead' });
  const [figures, change] = [h('div', {}), h('section', { 'aria-label': 'Commands' })];
  const word = argument(key);
  const describe = (/** @type {Pair} */ shown, /** @type {boolean} */ isWhole) => {
    show(figures, facts(shown, isWhole));
    if (word === null) return;
    show(change, h('h3', {}, 'In a terminal'),
      commands(['Overwrite it with a file, and drop its lease', mainstay(`put --if-revision ${shown.modified} ${word} < FILE`)], ['Delete the key', mainstay(`del ${word}`)]));
  };
  show(detail, back, title, kind, figures, value, past, change);
  title.focus({ preventScroll: window.innerWidth > 800 });
  const open = async (/** @type {Pair | null} */ full) => {
    if (!full) return openKey(detail, key, signal);
    describe(full, true);
    const what = await about(full.value);
    if (what) show(kind, h('strong', {}, plain(what.kind)), ' ', plain(what.name), what.namespace !== '' && h('span', {}, ' in ', plain(what.namespace)));
    show(value, h('h3', {}, 'Value', h('span', { class: 'count' }, size(full.value.length))), await valueView(full.value, signal));
    return history(past, full, signal);
  };
  if (!isSecret(key)) {
    await open(pair);
    return;
  }
  describe(pair, false);
  show(value, h('div', { class: 'secret' }, h('p', {}, 'The name of this key suggests a secret. Its value was not loaded.'),
    h('button', { type: 'button', click: () => get(key, {}, signal).then(open).catch((error) => show(value, trouble(error))) }, 'Show the value')));
}

/**
 * @param {Pair} pair
 * @param {boolean} isWhole a read without the value does not tell the lease
 */
function facts({ key, created, modified, version, lease }, isWhole) {
  const name = BigInt.asUintN(64, lease).toString(16);
  return h('dl', { class: 'facts' },
    fact('Changed at revision', number(modified)),
    fact('Created at revision', number(created)),
    fact('Written', counted(version, 'time')),
    fact('Lease', lease !== 0n ? h('a', { href: `#/leases/${name}` }, name) : isWhole ? 'none' : 'shown with the value'),
    fact('Live', h('a', { href: `#/watch/${toLink(key)}` }, 'Watch it')));
}

/**
 * The versions of a key, each with its changes.
 * @param {HTMLElement} place
 * @param {Pair} newest
 * @param {AbortSignal} signal
 */
async function history(place, newest, signal) {
  const list = h('ol', { class: 'history' });
  const more = h('div', { class: 'row' });
  show(place, h('h3', {}, 'History'), list, more);
  /** @type {Pair | null} */
  let next = newest;
  const grow = async () => {
    for (let step = 0; step < VERSIONS_STEP && next; step += 1) {
      const shown = next;
      /** @type {Pair | null} */
      let before = null;
      let why = 'It was created here.';
      try {
        before = await get(shown.key, { revision: shown.modified - 1, keysOnly: true }, signal);
      } catch (error) {
        if (signal.aborted) throw error;
        why = /** @type {Error} */ (error).message.includes('compacted') ? 'Older versions have been compacted.' : /** @type {Error} */ (error).message;
      }
      put(list, versionRow(shown, before, shown === newest, why, signal));
      next = before;
    }
    show(more, next !== null && h('button', { type: 'button', click: grow }, 'Show older versions'));
  };
  await grow();
}

/**
 * @param {Pair} now
 * @param {Pair | null} before
 * @param {boolean} current
 * @param {string} why the note that is shown if there is no earlier version
 * @param {AbortSignal} signal
 */
function versionRow(now, before, current, why, signal) {
  const content = h('div', {});
  const load = async () => {
    const at = async (/** @type {Pair} */ pair) => (await get(pair.key, { revision: pair.modified }, signal))?.value ?? '';
    const value = await at(now);
    const word = argument(now.key);
    const back = !current && word !== null && commands(['Bring this version back', mainstay(`undo --revision ${now.modified} ${word}`)]);
    if (!before) {
      show(content, h('p', { class: 'note' }, why), await valueView(value, signal), back);
      return;
    }
    const rows = differences(diff(await comparable(await at(before)), await comparable(value)));
    const whole = h('div', { class: 'row' }, h('button', { type: 'button', click: async () => whole.replaceWith(await valueView(value, signal)) }, 'Show the whole version'));
    show(content, rows.some((row) => row && row.sign !== ' ')
      ? h('pre', { class: 'value diff', tabindex: 0 }, ...rows.slice(0, LINES_MAX).map(diffLine), rows.length > LINES_MAX && `${number(rows.length - LINES_MAX)} more lines`)
      : h('p', { class: 'note' }, 'It was written again with the same value.'), whole, back);
  };
  const details = h('details', {
    toggle: () => { if (details.open && !content.hasChildNodes()) load().catch((error) => show(content, trouble(error))); },
  },
  h('summary', {}, `Revision ${number(now.modified)}`, h('span', { class: 'count' }, current ? 'current' : `version ${number(now.version)}`)), content);
  return h('li', {}, details);
}

/** @param {import('./diff.js').Row | null} row */
function diffLine(row) {
  if (!row) return h('span', { class: 'gap' }, '⋯\n');
  const tag = row.sign === '+' ? 'ins' : row.sign === '-' ? 'del' : 'span';
  return h(tag, {}, `${row.sign} `, plain(row.line), '\n');
}
