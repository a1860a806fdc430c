// Small charts of the last half hour, with a line for each member.

import { data } from './api.js';
import { news, view } from './cluster.js';
import { h, repeat, show, svg, trouble } from './dom.js';
import { number, plain, size, time } from './text.js';

const WIDTH = 300;
const HEIGHT = 64;
const PERIOD = 5000;
/** Minimum number of values in a chart, even if the members have just started. */
const VALUES_MIN = 12;
/** Number of line styles in `style.css`. */
const STYLES = 7;

/** @typedef {{ name: string, style: string, values: (number | null)[] }} Line the last value is current; null if it is not known */

/** @param {number} value */
const rate = (value) => `${value > 0 && value < 10 ? value.toFixed(1) : number(Math.round(value))}/s`;

/** @type {[title: string, series: string, format: (value: number) => string, least: number][]} */
const CHARTS = [
  ['Writes', 'writes', rate, 1],
  ['Reads', 'reads', rate, 1],
  ['Mean latency', 'request_seconds', time, 0.001],
  ['Disk sync, p99', 'sync_seconds', time, 0.001],
  ['Database', 'db_bytes', size, 1 << 20],
];

/**
 * Draws the charts, and keeps them current.
 * @param {HTMLElement} place
 * @param {AbortSignal} signal
 * @param {string} [only] the id of a member; all by default
 */
export async function followCharts(place, signal, only) {
  const draw = async () => {
    try {
      /** @type {{ step: number, members: Record<string, Record<string, (number | null)[]>> }} */
      const { step, members } = await data('history', signal);
      const now = view();
      const shown = (now && 'members' in now ? now.members : []).map((one, at) => ({ ...one, style: `series-${at % STYLES}` })).filter(({ id }) => id === (only ?? id));
      const known = shown.map(({ id }) => members[id]?.db_bytes ?? []).map((values) => [...values].reverse().findLastIndex((value) => value !== null) + 1);
      const length = Math.max(VALUES_MIN, ...known);
      const lines = (/** @type {string} */ series) => shown.map(({ id, name, style }) => ({ name, style, values: members[id]?.[series]?.slice(-length) ?? Array(length).fill(null) }));
      show(place, ...CHARTS.map(([title, series, format, least]) => shown.length > 0 && chart(title, step, lines(series), format, least)));
    } catch (error) {
      if (!signal.aborted) show(place, trouble(error));
    }
  };
  repeat(PERIOD, signal, draw);
  if (view()) await draw();
  else news.addEventListener('view', draw, { signal, once: true });
}

/**
 * Rounds up to 1, 2 or 5 times a power of ten.
 * @param {number} value
 */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].map((step) => step * power).find((step) => step >= value) ?? value;
}

/**
 * @param {(number | null)[]} values
 * @param {number} top
 */
function path(values, top) {
  const across = WIDTH / Math.max(values.length - 1, 1);
  let line = '';
  let pen = 'M';
  values.forEach((value, place) => {
    if (value === null) {
      pen = 'M';
      return;
    }
    line += `${pen}${(place * across).toFixed(1)} ${(HEIGHT - 2 - (value / top) * (HEIGHT - 6)).toFixed(1)}`;
    // A value between two gaps is a dot.
    if (pen === 'M') line += 'h0.5';
    pen = 'L';
  });
  return line;
}

/**
 * @param {string} title
 * @param {number} step seconds between two values
 * @param {Line[]} lines of equal length
 * @param {(value: number) => string} format
 * @param {number} least minimum for the top of the axis
 */
function chart(title, step, lines, format, least) {
  const there = lines.flatMap(({ values }) => values).filter((value) => value !== null);
  const highest = Math.max(...there, 0);
  const top = Math.max(roundUp(highest || least), least);
  const last = lines[0].values.length - 1;
  const span = time(last * step);
  const moment = h('span', { class: 'muted' });
  const legend = h('ul', { class: 'legend' });
  const cursor = svg('line', { class: 'cursor', y1: 0, y2: HEIGHT });
  const point = (/** @type {number} */ place) => {
    for (const name of ['x1', 'x2']) cursor.setAttribute(name, String(place === last ? -9 : (place * WIDTH) / last));
    moment.textContent = place === last ? '' : `${time((last - place) * step)} ago`;
    show(legend, ...lines.map(({ name, style, values: { [place]: value } }) => h('li', {},
      svg('svg', { viewBox: '0 0 20 4', 'aria-hidden': 'true' }, svg('path', { class: `line ${style}`, d: 'M0 2H20' })),
      h('span', {}, plain(name)), h('span', { class: 'chart-now' }, value === null ? 'none' : format(value)))));
  };
  point(last);
  const drawing = svg('svg', {
    viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img',
    'aria-label': `${title} over the last ${span}: peak ${format(highest)}`,
    pointermove: (/** @type {PointerEvent} */ event) => {
      const box = drawing.getBoundingClientRect();
      point(Math.min(Math.max(Math.round(((event.clientX - box.left) / box.width) * last), 0), last));
    },
    pointerleave: () => point(last),
  },
  ...lines.map(({ style, values }) => svg('path', { class: `line ${style}`, d: path(values, top) })), cursor);
  return h('figure', { class: 'chart' },
    h('figcaption', {}, h('span', {}, title), moment),
    drawing,
    h('div', { class: 'axis', 'aria-hidden': 'true' }, h('span', {}, `${span} ago`), h('span', {}, there.length > 0 && `peak ${format(highest)}`)),
    legend);
}
