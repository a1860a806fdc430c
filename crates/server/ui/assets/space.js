// The size of keys by prefix, the busiest prefixes and clients, and slow watchers.

import { busy, session } from './api.js';
import { endOf, fromBase64, fromLink, toLink } from './bytes.js';
import { view } from './cluster.js';
import { empty, h, heading, repeat, show } from './dom.js';
import { below, level, weigh } from './ranges.js';
import { readable } from './rights.js';
import { counted, keyText, number, plain, size, spanText } from './text.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {import('./ranges.js').Span} Span */
/** @typedef {{ keys: number, bytes: number }} Weight */

/** Maximum number of prefixes whose size is read at once. */
const AT_ONCE = 6;
const BUSY_PERIOD = 5000;
/** Maximum number of rows of each list. */
const BUSY_MAX = 8;

/**
 * @param {HTMLElement} main
 * @param {string[]} path
 * @param {AbortSignal} signal
 */
export async function space(main, [link = ''], signal) {
  const prefix = fromLink(link);
  try {
    show(main, ...await partsOf(prefix, signal), prefix === '' && inUse(signal));
  } catch (error) {
    const user = session()?.user;
    if (!(/** @type {any} */ (error).isDenied) || !user) throw error;
    show(main, ...await permitted(user, signal));
  }
}

/**
 * The subfolders of a prefix, the largest first.
 * @param {Bytes} prefix
 * @param {AbortSignal} signal
 */
async function partsOf(prefix, signal) {
  const [all, { entries, next }] = await Promise.all([weigh(below(prefix), signal), level(prefix, below(prefix), signal)]);
  const folders = entries.filter((entry) => entry.folder).map(({ bytes }) => bytes);
  const weights = await weighAll(folders.map(below), signal);
  const rest = weights.reduce((left, { keys, bytes }) => ({ keys: left.keys - keys, bytes: Math.max(left.bytes - bytes, 0) }), all);
  const bars = folders.map((bytes, place) => ({ label: keyText(bytes.slice(prefix.length)), weight: weights[place], href: `#/space/${toLink(bytes)}` }));
  bars.sort((a, b) => b.weight.bytes - a.weight.bytes);
  const lead = `${counted(all.keys, 'key')} ${all.keys === 1 ? 'takes' : 'take'} ${size(all.bytes)}.`;
  const facts = factsOfThis();
  return [
    heading('Space', lead, prefix === '' && facts && ` Including older versions, the database holds ${size(facts.db_bytes_in_use)}.`),
    crumbs(prefix),
    all.keys === 0 ? empty('There are no keys here') : h('ul', { class: 'bars' }, ...bars.map(({ label, weight, href }) => bar(label, weight, all, href)),
      rest.keys > 0 && bar(next === null ? 'keys at this level' : 'all others', rest, all, null)),
  ];
}

/** The figures of the member that serves this page. */
function factsOfThis() {
  const now = view();
  return now && 'members' in now ? now.members.find(({ id }) => id === now.self)?.facts : null;
}

/**
 * The readable ranges of a user who may not read every key.
 * @param {string} user
 * @param {AbortSignal} signal
 */
async function permitted(user, signal) {
  const spans = await readable(user, signal);
  const weights = await weighAll(spans, signal);
  const all = weights.reduce((sum, { keys, bytes }) => ({ keys: sum.keys + keys, bytes: sum.bytes + bytes }), { keys: 0, bytes: 0 });
  return [
    heading('Space', 'Only keys that you may read are counted.'),
    spans.length === 0 ? empty('You may read no keys', 'None of your roles has a read permission.') : h('ul', { class: 'bars' }, ...spans.map((span, place) =>
      bar(spanText(span), weights[place], all, span.end === endOf(span.from) ? `#/space/${toLink(span.from)}` : null))),
  ];
}

/**
 * @param {Span[]} spans
 * @param {AbortSignal} signal
 */
async function weighAll(spans, signal) {
  /** @type {Weight[]} */
  const weights = [];
  for (let at = 0; at < spans.length; at += AT_ONCE) {
    weights.push(...await Promise.all(spans.slice(at, at + AT_ONCE).map((span) => weigh(span, signal))));
  }
  return weights;
}

/**
 * The busiest prefixes and clients of the last few seconds, and the watchers that are furthest behind.
 * @param {AbortSignal} signal
 */
function inUse(signal) {
  const place = h('section', { class: 'sections', 'aria-label': 'Requests to this member' });
  const list = (/** @type {string} */ title, /** @type {[Node, string][]} */ rows) => h('div', {}, h('h3', {}, title),
    rows.length === 0 ? h('p', { class: 'note' }, 'none in the last few seconds') : h('ul', { class: 'pairs' }, ...rows.slice(0, BUSY_MAX).map(([name, what]) =>
      h('li', {}, name, h('span', { class: 'count' }, what)))));
  const rate = (/** @type {import('./api.js').Rate} */ { per_second: all, writes_per_second: writes }) =>
    (writes === 0 ? `${number(all)} requests/s` : writes >= all ? `${number(all)} writes/s` : `${number(all)} requests/s, ${number(writes)} writes/s`);
  const look = async () => {
    const { prefixes, clients, watchers } = await busy(signal);
    if (!prefixes || !clients) return;
    const slow = watchers.slowest ?? [];
    const lead = 'Estimated from a sample of the last 5 seconds. Requests to other members are not counted.';
    show(place, h('h2', {}, 'Requests to this member'), h('p', { class: 'lead' }, lead), h('div', { class: 'columns' },
      list('Busiest prefixes', prefixes.map((one) => [keyText(fromBase64(one.prefix)), rate(one)])),
      list('Busiest clients', clients.map((one) => [h('span', {}, plain(one.client)), rate(one)])),
      slow.length > 0 && list('Slow watchers', slow.map((one) => [
        h('span', {}, plain(one.client), ' of ', spanText({ from: fromBase64(one.key), end: fromBase64(one.range_end) })),
        `${counted(one.behind, 'revision')} behind`,
      ]))));
  };
  // This section is optional: it stays empty if the figures are not available.
  const again = () => look().catch(() => {});
  repeat(BUSY_PERIOD, signal, again);
  again();
  return place;
}

/**
 * @param {import('./dom.js').Child} label
 * @param {Weight} weight
 * @param {Weight} all
 * @param {string | null} href
 */
function bar(label, { keys, bytes }, all, href) {
  const content = [h('span', { class: 'bar-name' }, label), h('span', { class: 'count' }, counted(keys, 'key')), h('span', { class: 'bar-size' }, size(bytes)),
    h('meter', { min: 0, max: 1, value: (bytes / Math.max(all.bytes, 1)).toFixed(4), 'aria-hidden': 'true' })];
  return h('li', {}, href ? h('a', { href }, ...content) : h('div', {}, ...content));
}

/** Links to the parent folders. @param {Bytes} prefix */
function crumbs(prefix) {
  if (prefix === '') return null;
  const parts = prefix.match(/\/?[^/]*\//g) ?? [];
  let before = '';
  const links = parts.map((part) => {
    before += part;
    return h('li', {}, before === prefix ? h('span', { 'aria-current': 'true' }, keyText(part)) : h('a', { href: `#/space/${toLink(before)}` }, keyText(part)));
  });
  return h('nav', { class: 'crumbs', 'aria-label': 'Prefix' }, h('ol', {}, h('li', {}, h('a', { href: '#/space' }, 'All keys')), ...links));
}
