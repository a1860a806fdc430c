// Small charts of one series over the last half hour.

import { h, svg } from './dom.js';
import { time } from './text.js';

const WIDTH = 300;
const HEIGHT = 64;

/** @typedef {{ step: number, values: (number | null)[] }} Series values are `step` seconds apart, and the last one is current; null before the member started */

/** Minimum number of values in a chart, even if the member has just started. */
const VALUES_MIN = 12;

/**
 * The values since the member started.
 * @param {(number | null)[]} values
 */
function begun(values) {
  const first = values.findIndex((value) => value !== null);
  return first < 0 ? values.slice(-VALUES_MIN) : values.slice(Math.min(first, Math.max(values.length - VALUES_MIN, 0)));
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
    pen = 'L';
  });
  return line;
}

/**
 * @param {string} title
 * @param {Series} series
 * @param {(value: number) => string} format
 * @param {number} [least] minimum for the top of the axis
 */
export function chart(title, series, format, least = 1) {
  const { step } = series;
  const values = begun(series.values);
  const there = values.filter((value) => value !== null);
  const highest = Math.max(...there, 0);
  const top = Math.max(roundUp(highest || least), least);
  const now = values.at(-1) ?? null;
  const span = time(Math.max(values.length - 1, 0) * step);
  const shown = h('output', { class: 'chart-now' }, now === null ? 'none yet' : format(now));
  const cursor = svg('line', { class: 'cursor', y1: 0, y2: HEIGHT, x1: -9, x2: -9 });
  const line = path(values, top);
  const area = there.length === values.length && values.length > 1 ? `${line}L${WIDTH} ${HEIGHT}L0 ${HEIGHT}Z` : '';
  const drawing = svg('svg', {
    viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img',
    'aria-label': `${title} over the last ${span}: peak ${format(highest)}`,
    pointermove: (/** @type {PointerEvent} */ event) => {
      const box = drawing.getBoundingClientRect();
      const place = Math.round(((event.clientX - box.left) / box.width) * (values.length - 1));
      const value = values[Math.min(Math.max(place, 0), values.length - 1)];
      const x = (place * WIDTH) / Math.max(values.length - 1, 1);
      cursor.setAttribute('x1', String(x));
      cursor.setAttribute('x2', String(x));
      const ago = (values.length - 1 - place) * step;
      shown.textContent = `${value === null ? 'none' : format(value)}${ago > 0 ? `, ${time(ago)} ago` : ''}`;
    },
    pointerleave: () => {
      cursor.setAttribute('x1', '-9');
      cursor.setAttribute('x2', '-9');
      shown.textContent = now === null ? 'none yet' : format(now);
    },
  },
  svg('path', { class: 'area', d: area }), svg('path', { class: 'line', d: line }), cursor);
  return h('figure', { class: 'chart' },
    h('figcaption', {}, h('span', {}, title), shown),
    drawing,
    h('div', { class: 'axis', 'aria-hidden': 'true' }, h('span', {}, `${span} ago`), h('span', {}, there.length > 0 && `peak ${format(highest)}`)));
}
