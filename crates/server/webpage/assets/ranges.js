// Reads keys, a limited number at a time.

import { call } from './api.js';
import { endOf, fromBase64, toBase64 } from './bytes.js';
import { whileQuorum } from './cluster.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {{ key: Bytes, value: Bytes, created: number, modified: number, version: number, lease: bigint }} Pair */
/** @typedef {{ from: Bytes, end: Bytes }} Span the keys from `from` to `end`, exclusive; only `from` if `end` is empty; all keys from `from` on if `end` is a zero byte */
/** @typedef {{ bytes: Bytes, folder: boolean }} Entry */

/** Number of entries of a level that are read at once. */
const LEVEL_MAX = 100;
const SLASH = '/';

/** @param {any} kv @returns {Pair} */
export const pairOf = (kv) => ({
  key: fromBase64(kv.key),
  value: fromBase64(kv.value),
  created: Number(kv.create_revision ?? 0),
  modified: Number(kv.mod_revision ?? 0),
  version: Number(kv.version ?? 0),
  lease: BigInt(kv.lease ?? 0),
});

/** @param {Bytes} prefix @returns {Span} */
export const below = (prefix) => ({ from: prefix, end: endOf(prefix) });

/**
 * The intersection of two spans, neither of which is a single key.
 * @param {Span} a
 * @param {Span} b
 * @returns {Span}
 */
export function common(a, b) {
  const ends = [a.end, b.end].filter((end) => end !== '\0').sort();
  return { from: a.from > b.from ? a.from : b.from, end: ends[0] ?? '\0' };
}

/** @param {Span} span */
export const asked = ({ from, end }) => ({ key: toBase64(from === '' ? '\0' : from), range_end: toBase64(end) });

/** Fires `stale` after each read that no quorum has confirmed. */
export const reads = new EventTarget();

/**
 * A linearizable read. Without a quorum it falls back to a serializable read, which the member answers from its own
 * copy.
 * @param {object} request
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
async function range(request, signal) {
  const quorum = whileQuorum();
  try {
    return await call('kv/range', request, signal ? AbortSignal.any([signal, quorum]) : quorum);
  } catch (error) {
    if (signal?.aborted || !(quorum.aborted || /** @type {any} */ (error).isUnavailable)) throw error;
  }
  const reply = await call('kv/range', { ...request, serializable: true }, signal);
  reads.dispatchEvent(new Event('stale'));
  return reply;
}

/**
 * The first keys of a span, without their values.
 * @param {Span} span
 * @param {number} limit
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ keys: Bytes[], more: boolean }>}
 */
export async function names(span, limit, signal) {
  const reply = await range({ ...asked(span), limit, keys_only: true }, signal);
  return { keys: (reply.kvs ?? []).map((/** @type {any} */ kv) => fromBase64(kv.key)), more: reply.more ?? false };
}

/**
 * Reads a key, at a revision or the newest one.
 * @param {Bytes} key
 * @param {{ revision?: number, keysOnly?: boolean }} [how]
 * @param {AbortSignal} [signal]
 * @returns {Promise<Pair | null>}
 */
export async function get(key, { revision = 0, keysOnly = false } = {}, signal) {
  const reply = await range({ key: toBase64(key), revision, keys_only: keysOnly }, signal);
  return reply.kvs ? pairOf(reply.kvs[0]) : null;
}

/**
 * The number of keys in a span.
 * @param {Span} span
 * @param {AbortSignal} [signal]
 */
export async function count(span, signal) {
  const reply = await range({ ...asked(span), count_only: true }, signal);
  return Number(reply.count ?? 0);
}

/**
 * One level of the tree: keys, and folders for keys with a further slash. The scan skips the rest of a folder after
 * its first keys, so the size of a folder does not matter.
 * @param {Bytes} prefix the common prefix of all keys in the span
 * @param {Span} span
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ entries: Entry[], next: Bytes | null }>} `next` is the start of the next page
 */
export async function level(prefix, { from, end }, signal) {
  /** @type {Entry[]} */
  const entries = [];
  /** @type {Bytes | null} */
  let next = from;
  while (next !== null && entries.length < LEVEL_MAX) {
    const { keys, more } = await names({ from: next, end }, LEVEL_MAX, signal);
    for (const key of keys) {
      const cut = key.indexOf(SLASH, prefix.length + 1);
      const entry = cut < 0 ? { bytes: key, folder: false } : { bytes: key.slice(0, cut + 1), folder: true };
      const last = entries[entries.length - 1];
      if (!(entry.folder && last?.folder && last.bytes === entry.bytes)) entries.push(entry);
    }
    const last = entries[entries.length - 1];
    if (!more || !last) next = null;
    else next = last.folder ? endOf(last.bytes) : `${last.bytes}\0`;
    // The last folder may extend beyond the span.
    if (next !== null && (next === '\0' || (end !== '\0' && next >= end))) next = null;
  }
  return { entries, next };
}
