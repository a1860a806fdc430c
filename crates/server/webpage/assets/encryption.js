// The keys with which the members encrypt their files.

import { cards, h } from './dom.js';
import { plain, when } from './text.js';

/** @typedef {{ key_id: string, source: string, data_key: number, since: number, rotation_percent: number | null, problem: string | null }} Key */
/** @typedef {{ name: string, known: boolean, key: Key | null }} Row `known` is false for a member that is down */

const HEAD = ['Member', 'State', 'Key', 'Data key', 'Since'];
/** @type {Record<string, string>} */
const PROBLEMS = { unavailable: 'Key source unavailable', wrong_key: 'Key missing from its source', rotation_failed: 'Rotation failed' };

/**
 * @param {import('./cluster.js').Member[]} members
 * @returns {Row[]}
 */
export const keysOf = (members) => members.map(({ id, name, error, facts }) => ({ name: name || id, known: error === null, key: facts?.encryption?.key ?? null }));

/**
 * Draws nothing unless a member uses encryption.
 * @param {Row[]} rows
 */
export function drawKeys(rows) {
  if (!rows.some((row) => row.key)) return [];
  return [h('h2', {}, 'Encryption at rest'), cards('Encryption at rest', HEAD, h('tbody', {}, ...rows.map(drawRow)))];
}

/** @param {Row} row */
function drawRow(row) {
  const { name, key } = row;
  const [tone, word] = stateOf(row);
  const facts = key ? [plain(key.key_id), String(key.data_key), when(key.since * 1000)] : ['', '', ''];
  const cells = [h('span', { class: tone }, word), ...facts].map((cell, at) => h('td', { 'data-head': HEAD[at + 1], class: cell === '' ? 'none' : null }, cell));
  return h('tr', {}, h('th', { scope: 'row' }, plain(name)), ...cells);
}

/** @param {Row} row */
function stateOf({ known, key }) {
  if (!known) return ['warn', 'Unknown'];
  if (!key) return ['warn', 'Not encrypted'];
  if (key.problem) return [key.problem === 'wrong_key' ? 'bad' : 'warn', PROBLEMS[key.problem] ?? 'Failing'];
  return ['good', key.rotation_percent === null ? 'Encrypted' : `Rotating, ${key.rotation_percent} %`];
}
