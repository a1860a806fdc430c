// The permissions of users, which come from their roles.

import { call } from './api.js';
import { fromBase64 } from './bytes.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {import('./ranges.js').Span} Span */
/** @typedef {{ span: Span, reads: boolean, writes: boolean }} Permission */

/** The role with all permissions. */
export const ROOT = 'root';

/**
 * @param {string} role
 * @param {AbortSignal} [signal]
 * @returns {Promise<Permission[]>}
 */
export async function permissionsOf(role, signal) {
  const reply = await call('auth/role/get', { role }, signal);
  return (reply.perm ?? []).map((/** @type {any} */ perm) => ({
    span: { from: fromBase64(perm.key), end: fromBase64(perm.range_end) },
    reads: perm.permType !== 'WRITE',
    writes: perm.permType === 'WRITE' || perm.permType === 'READWRITE',
  }));
}

/**
 * @param {string} user
 * @param {AbortSignal} [signal]
 * @returns {Promise<string[]>}
 */
export async function rolesOf(user, signal) {
  return (await call('auth/user/get', { name: user }, signal)).roles ?? [];
}

/**
 * The ranges that a user may read through any role.
 * @param {string} user
 * @param {AbortSignal} [signal]
 * @returns {Promise<Span[]>}
 */
export async function readable(user, signal) {
  const roles = await rolesOf(user, signal);
  const permissions = await Promise.all(roles.map((role) => permissionsOf(role, signal)));
  return permissions.flat().filter(({ reads }) => reads).map(({ span }) => span);
}

/** Whether a span has no end. */
const isEndless = (/** @type {Span} */ span) => span.end === '\0';
/** The exclusive end of a span, even if the span is a single key. */
const endOfSpan = (/** @type {Span} */ span) => (span.end === '' ? `${span.from}\0` : span.end);

/**
 * Whether permissions together cover all keys of a span.
 * @param {Permission[]} permissions
 * @param {'reads' | 'writes'} what
 * @param {Span} wanted
 */
export function covers(permissions, what, wanted) {
  // A range from a single zero byte without an end means all keys.
  const start = (/** @type {Span} */ span) => (isEndless(span) && span.from === '\0' ? '' : span.from);
  const spans = permissions.filter((permission) => permission[what]).map(({ span }) => span);
  spans.sort((a, b) => (start(a) < start(b) ? -1 : 1));
  let covered = start(wanted);
  for (const span of spans) {
    if (start(span) > covered) break;
    if (isEndless(span)) return true;
    if (endOfSpan(span) > covered) covered = endOfSpan(span);
  }
  return !isEndless(wanted) && covered >= endOfSpan(wanted);
}
