// The size of keys by prefix, the busiest prefixes and clients, and slow watchers.

import { busy, isLocal, session, usage } from './api.js';
import { fromBase64, fromLink, toLink } from './bytes.js';
import { empty, h, heading, repeat, show } from './dom.js';
import { counted, keyText, number, plain, size, spanText } from './text.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {import('./api.js').Usage} Usage */

const BUSY_PERIOD = 5000;
/** Maximum number of rows of each list. */
const BUSY_MAX = 8;

/** @param {Usage} part */
const bytesOf = (part) => part.live_bytes + part.history_bytes;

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
    if (!(/** @type {any} */ (error).isDenied) || !session()?.user) throw error;
    show(main, heading('Space'), crumbs(prefix), empty('You may read no keys here', 'None of your roles has a read permission for them.'));
  }
}

/**
 * The children of a prefix, the largest first.
 * @param {Bytes} prefix
 * @param {AbortSignal} signal
 */
async function partsOf(prefix, signal) {
  const { total, children, omitted, is_partial: isPartial } = await usage(toLink(prefix), signal);
  const bars = children.map((child) => {
    const name = fromBase64(child.name);
    return bar(keyText(name.slice(prefix.length) || name), child, total, `#/${child.is_prefix ? 'space' : 'keys'}/${toLink(name)}`);
  });
  const left = (/** @type {keyof Usage} */ field) => children.reduce((rest, child) => rest - child[field], total[field]);
  const others = { keys: left('keys'), live_bytes: left('live_bytes'), history_bytes: left('history_bytes'), recent_bytes: left('recent_bytes') };
  const lead = `${counted(total.keys, 'key')} ${total.keys === 1 ? 'takes' : 'take'} ${size(bytesOf(total))}.`;
  return [
    heading('Space', lead, total.history_bytes > 0 && ` Of that, ${size(total.history_bytes)} are older versions, which a compaction removes.`,
      isPartial && ' Only keys that you may read are counted.'),
    crumbs(prefix),
    bars.length === 0 ? empty('There are no keys here') : h('ul', { class: 'bars' }, ...bars, omitted > 0 && bar(`${number(omitted)} others`, others, total, null)),
  ];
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
    show(place, h('h2', {}, isLocal() ? 'Requests to the leader' : 'Requests to this member'), h('p', { class: 'lead' }, lead), h('div', { class: 'columns' },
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
 * @param {Usage} part
 * @param {Usage} all
 * @param {string | null} href
 */
function bar(label, part, all, href) {
  const notes = [part.history_bytes > 0 && `${size(part.history_bytes)} of older versions`, part.recent_bytes > 0 && `${size(part.recent_bytes)} written in the last minutes`].filter(Boolean);
  const content = [h('span', { class: 'bar-name' }, label), h('span', { class: 'count' }, counted(part.keys, 'key')), h('span', { class: 'bar-size' }, size(bytesOf(part))),
    h('meter', { min: 0, max: 1, value: (bytesOf(part) / Math.max(bytesOf(all), 1)).toFixed(4), 'aria-hidden': 'true' }),
    notes.length > 0 && h('span', { class: 'bar-note' }, notes.join(', '))];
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
