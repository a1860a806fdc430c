// The incidents of a chosen period, over the charts of that period.

import { data } from './api.js';
import { chart } from './chart.js';
import { named, news, view } from './cluster.js';
import { h, part, repeat, show, trouble } from './dom.js';
import { counted, number, plain, size, time, when } from './text.js';

const PERIOD = 5000;
/** Minimum number of values in a chart, even if the members have just started. */
const VALUES_MIN = 12;
/** Number of line styles in `style.css`. */
const STYLES = 7;
const INCIDENTS_MAX = 10;
const HALF_HOUR = 1800000;
/** @type {[title: string, millis: number][]} */
const RANGES = [['30 min', HALF_HOUR], ['12 h', 24 * HALF_HOUR], ['2 days', 96 * HALF_HOUR], ['7 days', 336 * HALF_HOUR]];

/** @typedef {{ unix_ms: number, millis: number, ongoing: boolean, text: string }} Incident */
/** @typedef {{ incidents: Incident[], gaps: { unix_ms: number | null, text: string }[] }} Story */
/** @typedef {[end: number, values: (number | null)[]]} Sample */
/** @typedef {{ story: Story, step: number, names: string[], members: Record<string, Sample[]> }} Week */
/** @typedef {{ step: number, members: Record<string, Record<string, (number | null)[]>> }} Series */

/** @param {number} value */
const rate = (value) => `${value > 0 && value < 10 ? value.toFixed(1) : number(Math.round(value))}/s`;

/** @type {[title: string, series: string, format: (value: number) => string, least: number][]} */
const CHARTS = [
  ['Writes', 'writes', rate, 1],
  ['Reads', 'reads', rate, 1],
  ['Mean latency', 'request_seconds', time, 0.001],
  ['Disk sync, p99', 'sync_seconds', time, 0.001],
  ['Database', 'db_bytes', size, 1e6],
];

/** The choice stays while the user moves between pages, and after a reload. */
const range = () => RANGES.find(([title]) => title === sessionStorage.getItem('range'))?.[1] ?? HALF_HOUR;

/** The last figures of each member, which stay in the charts while it is down. @type {Map<string, { at: number, series: Series['members'][string] }>} */
const lastSeries = new Map();
/** @type {Week['members']} */
const lastSamples = {};

/**
 * Adds the members that have answered earlier, with a gap since then.
 * @param {Series} fine
 * @param {number} now
 * @returns {Series}
 */
function withAbsent({ step, members }, now) {
  for (const [id, series] of Object.entries(members)) lastSeries.set(id, { at: now, series });
  const moved = (/** @type {(number | null)[]} */ values, /** @type {number} */ at) => values.map((_, place) => values[place + Math.max(Math.round((now - at) / 1000 / step), 0)] ?? null);
  const all = [...lastSeries].map(([id, { at, series }]) => [id, Object.fromEntries(Object.entries(series).map(([name, values]) => [name, moved(values, at)]))]);
  return { step, members: Object.fromEntries(all) };
}

/**
 * Draws the section, and keeps it current.
 * @param {HTMLElement} place
 * @param {AbortSignal} signal
 * @param {string} [only] the id of a member; all by default
 */
export async function followHistory(place, signal, only) {
  const [incidents, charts] = [h('div', { class: 'incidents' }), h('div', { class: 'charts' })];
  const buttons = RANGES.map(([title]) => h('button', { type: 'button', click: () => { sessionStorage.setItem('range', title); draw(); } }, title));
  const choice = h('div', { class: 'forms', role: 'group', 'aria-label': 'Time range' }, ...buttons);
  show(place, h('div', { class: 'title' }, h('h2', {}, 'History'), choice), incidents, charts);
  const drawIncidents = part(incidents, drawStory);
  const draw = async () => {
    const chosen = range();
    buttons.forEach((button, at) => button.setAttribute('aria-pressed', String(RANGES[at][1] === chosen)));
    try {
      /** @type {[Week, Series | false]} */
      const [week, fine] = await Promise.all([data('incidents', signal), chosen === HALF_HOUR && data('history', signal)]);
      const now = view();
      if (chosen !== range() || !now || 'lost' in now) return;
      const bands = week.story.incidents.filter(({ unix_ms, millis }) => unix_ms + millis >= now.now - chosen);
      const gaps = week.story.gaps.filter(({ unix_ms }) => unix_ms === null || unix_ms >= now.now - chosen);
      const withNames = (/** @type {any} */ one) => ({ ...one, text: named(one.text) });
      drawIncidents({ incidents: bands.map(withNames), gaps: gaps.map(withNames) });

      const { step, members } = fine ? withAbsent(fine, now.now) : coarse({ ...week, members: Object.assign(lastSamples, week.members) }, now.now, chosen);
      const shown = now.members.map((one, at) => ({ ...one, style: `series-${at % STYLES}` })).filter(({ id }) => id === (only ?? id));
      const known = shown.map(({ id }) => members[id]?.db_bytes ?? []).map((values) => [...values].reverse().findLastIndex((value) => value !== null) + 1);
      const length = fine ? Math.max(VALUES_MIN, ...known) : chosen / 1000 / step + 1;
      const lines = (/** @type {string} */ series) => shown.map(({ id, name, style }) => ({ name, style, values: members[id]?.[series]?.slice(-length) ?? Array(length).fill(null) }));
      const period = { end: now.now, step: step * 1000, bands };
      const isEmpty = !fine && known.every((count) => count === 0);
      show(charts, isEmpty && h('p', { class: 'note' }, `Members record a point of this range every ${time(step)}, and have none yet.`), ...CHARTS.map(([title, series, format, least]) => shown.length > 0 && chart(title, period, lines(series), format, least)));
    } catch (error) {
      if (!signal.aborted) show(charts, trouble(error));
    }
  };
  repeat(PERIOD, signal, draw);
  if (view()) await draw();
  else news.addEventListener('view', draw, { signal, once: true });
}

/**
 * Puts the samples of the members on one grid that ends now. Times in which a member did not run stay empty.
 * @param {Week} week
 * @param {number} now
 * @param {number} millis
 * @returns {Series}
 */
export function coarse({ step, names, members }, now, millis) {
  const last = millis / 1000 / step;
  const series = (/** @type {Sample[]} */ samples, /** @type {number} */ at) => {
    const values = Array(last + 1).fill(null);
    for (const [end, sample] of samples) {
      const place = last - Math.floor(Math.max(now - end, 0) / 1000 / step);
      if (place >= 0) values[place] = sample[at];
    }
    return values;
  };
  const ofMember = (/** @type {Sample[]} */ samples) => Object.fromEntries(names.map((name, at) => [name, series(samples, at)]));
  return { step, members: Object.fromEntries(Object.entries(members).map(([id, samples]) => [id, ofMember(samples)])) };
}

/** @param {Story} story */
function drawStory({ incidents, gaps }) {
  const line = (/** @type {Incident} */ { unix_ms, millis, ongoing, text }) => h('li', {}, when(unix_ms),
    h('span', {}, millis > 0 && h('strong', {}, `${time(millis / 1000)}${ongoing ? ' so far' : ''}: `), plain(text)));
  const earlier = incidents.length - INCIDENTS_MAX;
  return [
    incidents.length > 0 && h('ol', { class: 'happenings', 'aria-label': 'Incidents' }, ...incidents.slice(-INCIDENTS_MAX).reverse().map(line)),
    h('p', { class: 'note' }, incidents.length === 0 && 'No incident is recorded. ', earlier > 0 && `The charts mark ${counted(earlier, 'earlier incident')} too. `, 'Times are in UTC.'),
    ...gaps.map(({ unix_ms, text }) => h('p', { class: 'note' }, unix_ms !== null && when(unix_ms), unix_ms !== null && ': ', plain(text))),
  ];
}
