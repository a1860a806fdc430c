// A small chart with a line for each member, and a band for each incident.

import { h, show, svg } from './dom.js';
import { plain } from './text.js';

const WIDTH = 300;
const HEIGHT = 64;
/** An incident of a second must be visible in a chart of a week. */
const BAND_MIN = 2;
const DAY = 86400000;

/** @typedef {{ name: string, style: string, values: (number | null)[] }} Line the last value is current; null if it is not known */
/** @typedef {{ unix_ms: number, millis: number }} Band */
/** @typedef {{ end: number, step: number, bands: Band[] }} Period the time of the last value, and the time between two, in milliseconds */

const TIME = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', timeZone: 'UTC' });
const SECOND = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit', timeZone: 'UTC' });
const DATE = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit', timeZone: 'UTC' });
const DAY_ONLY = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });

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
    line += `${pen}${(place * across).toFixed(1)} ${(HEIGHT - (value / top) * HEIGHT).toFixed(1)}`;
    // A value between two gaps is a dot.
    if (pen === 'M') line += 'h0.5';
    pen = 'L';
  });
  return line;
}

/**
 * @param {string} title
 * @param {Period} period
 * @param {Line[]} lines of equal length
 * @param {(value: number) => string} format
 * @param {number} least minimum for the top of the axis
 */
export function chart(title, { end, step, bands }, lines, format, least) {
  const there = lines.flatMap(({ values }) => values).filter((value) => value !== null);
  const highest = Math.max(...there, 0);
  const top = Math.max(roundUp(highest || least), least);
  const last = lines[0].values.length - 1;
  const span = last * step;
  const x = (/** @type {number} */ unixMs) => Math.min(Math.max(1 - (end - unixMs) / span, 0), 1) * WIDTH;
  const ticks = span > 3 * DAY ? DAY_ONLY : span > DAY ? DATE : span > 300000 ? TIME : SECOND;
  const moment = h('span', { class: 'muted' });
  const legend = h('ul', { class: 'legend' });
  const cursor = svg('line', { class: 'cursor', y1: 0, y2: HEIGHT });
  const point = (/** @type {number} */ place) => {
    for (const name of ['x1', 'x2']) cursor.setAttribute(name, String((place * WIDTH) / last));
    cursor.setAttribute('visibility', place === last ? 'hidden' : 'visible');
    const peak = there.length > 0 ? `peak ${format(highest)}` : '';
    moment.textContent = place === last ? peak : (span > DAY / 2 ? DATE : SECOND).format(end - (last - place) * step);
    show(legend, ...lines.map(({ name, style, values: { [place]: value } }) => h('li', {},
      svg('svg', { viewBox: '0 0 20 4', 'aria-hidden': 'true' }, svg('path', { class: `line ${style}`, d: 'M0 2H20' })),
      h('span', {}, plain(name)), h('span', { class: 'chart-now' }, value === null ? 'none' : format(value)))));
  };
  point(last);
  const band = (/** @type {Band} */ { unix_ms, millis }) => {
    const width = Math.max(x(unix_ms + millis) - x(unix_ms), BAND_MIN);
    return svg('rect', { class: 'band', x: Math.min(x(unix_ms), WIDTH - width), width, y: 0, height: HEIGHT });
  };
  const drawing = svg('svg', {
    viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img',
    'aria-label': `${title} since ${DATE.format(end - span)} UTC: peak ${format(highest)}`,
    pointermove: (/** @type {PointerEvent} */ event) => {
      const box = drawing.getBoundingClientRect();
      point(Math.min(Math.max(Math.round(((event.clientX - box.left) / box.width) * last), 0), last));
    },
    pointerleave: () => point(last),
  },
  ...bands.filter(({ unix_ms, millis }) => unix_ms + millis >= end - span).map(band),
  svg('path', { class: 'grid', d: `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}M0 ${HEIGHT}H${WIDTH}` }),
  ...lines.map(({ style, values }) => svg('path', { class: `line ${style}`, d: path(values, top) })), cursor);
  const axis = (/** @type {string} */ name, /** @type {string[]} */ labels) => h('div', { class: name, 'aria-hidden': 'true' }, ...labels.map((label) => h('span', {}, label)));
  return h('figure', { class: 'chart' },
    h('figcaption', {}, h('span', {}, title), moment),
    axis('scale', [format(top), format(top / 2), '0']),
    drawing,
    axis('axis', [span, span / 2, 0].map((ago) => ticks.format(end - ago))),
    legend);
}
