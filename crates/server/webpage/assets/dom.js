// Creates elements. Text only ever becomes text nodes, so keys and values cannot inject markup.

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Attributes */

const SVG = 'http://www.w3.org/2000/svg';

/**
 * @param {Element} element
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name, value);
    else if (value === true) element.setAttribute(name, '');
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, String(value));
  }
  put(element, ...children);
}

/**
 * Makes an element. Attributes whose value is a function listen to the event of that name.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Attributes} [attributes]
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  fill(element, attributes, children);
  return element;
}

/**
 * Like `h`, for SVG.
 * @param {string} tag
 * @param {Attributes} [attributes]
 * @param {...Child} children
 * @returns {SVGElement}
 */
export function svg(tag, attributes = {}, ...children) {
  const element = /** @type {SVGElement} */ (document.createElementNS(SVG, tag));
  fill(element, attributes, children);
  return element;
}

/**
 * Appends the children that are not empty.
 * @param {Element} parent
 * @param {...Child} children
 */
export function put(parent, ...children) {
  for (const child of children) {
    if (child !== null && child !== undefined && child !== false) {
      parent.append(typeof child === 'number' ? String(child) : child);
    }
  }
}

/**
 * Replaces the children of an element.
 * @param {Element} parent
 * @param {...Child} children
 */
export function show(parent, ...children) {
  parent.replaceChildren();
  put(parent, ...children);
}

/**
 * A part of a page that is redrawn only when its model has changed, so that selections and screen readers are not disturbed.
 * @template T
 * @param {Element} parent
 * @param {(model: T) => Child[]} draw
 * @returns {(model: T) => void}
 */
export function part(parent, draw) {
  let before = '';
  return (model) => {
    const now = JSON.stringify(model);
    if (now === before) return;
    before = now;
    show(parent, ...draw(model));
  };
}

/**
 * A message that is shown where there is no content.
 * @param {string} title
 * @param {...Child} more
 */
export function empty(title, ...more) {
  return h('div', { class: 'empty' }, h('p', { class: 'empty-title' }, title), more.length > 0 && h('p', {}, ...more));
}

/**
 * An error message, with a button to try again.
 * @param {unknown} error
 * @param {() => void} [again]
 */
export function trouble(error, again) {
  const message = error instanceof Error ? error.message : String(error);
  return h('div', { class: 'trouble', role: 'alert' },
    h('p', {}, message),
    again && h('button', { type: 'button', click: again }, 'Try again'));
}

/**
 * A heading with an introduction below it.
 * @param {string} title
 * @param {...Child} lead
 */
export function heading(title, ...lead) {
  return h('div', { class: 'heading' }, h('h1', {}, title), lead.length > 0 && h('p', { class: 'lead' }, ...lead));
}

/**
 * A table whose rows become cards in a narrow window, where each cell shows its `data-head`.
 * @param {string} caption for screen readers
 * @param {string[]} head
 * @param {HTMLElement} rows
 */
export const cards = (caption, head, rows) => h('table', { class: 'cards' }, h('caption', { class: 'sr' }, caption),
  h('thead', {}, h('tr', {}, ...head.map((title) => h('th', { scope: 'col' }, title)))), rows);

/**
 * An entry of a list of facts.
 * @param {string} name
 * @param {Child} value
 */
export const fact = (name, value) => h('div', {}, h('dt', {}, name), h('dd', {}, value));

/**
 * Runs `work` periodically while the page is visible, until another page is opened.
 * @param {number} period in milliseconds
 * @param {AbortSignal} signal
 * @param {() => unknown} work
 */
export function repeat(period, signal, work) {
  const timer = window.setInterval(() => { if (!document.hidden) work(); }, period);
  signal.addEventListener('abort', () => window.clearInterval(timer));
}
