// Calls of the member's API, with the permissions of the user who is logged in.

import { fromTyped, toLink } from './bytes.js';

/** The server refuses calls without the first header, which other sites cannot send. With the last, no call waits for a lost quorum. */
const HEADERS = { 'x-mainstay-page': '1', 'content-type': 'application/json', 'grpc-metadata-hasleader': 'recent' };
/** Status codes of gRPC. */
const INVALID = 3;
const DENIED = 7;
const FAILED_PRECONDITION = 9;
const UNAVAILABLE = 14;
const UNAUTHENTICATED = 16;

/** A refusal of the server, or the reason why it was not reached. */
export class ApiError extends Error {
  /**
   * @param {string} message
   * @param {number} code status code of gRPC; 0 without an answer
   */
  constructor(message, code) {
    super(message);
    this.code = code;
  }

  /** Whether the user must log in, for the first time or again. Signed tokens become invalid when users or roles change. */
  get needsLogin() {
    return this.code === UNAUTHENTICATED || (this.code === INVALID && /user name is empty|revision of auth store is old/i.test(this.message));
  }

  /** Whether `mainstay ui` has refused the page itself. */
  get lacksToken() {
    return this.code === FAILED_PRECONDITION;
  }

  get isDenied() {
    return this.code === DENIED;
  }

  /** Whether the member has no leader, or timed out waiting for the other members. */
  get isUnavailable() {
    return this.code === UNAVAILABLE;
  }
}

/** @typedef {{ user: string, token: string }} Session */

const SESSION = 'session';
/** Fires `change` after each login and logout. */
export const accounts = new EventTarget();

const TOKEN = 'token';

/**
 * Moves the token of `mainstay ui` out of the address, into storage that only this port can read. Other tabs need it too.
 * @returns {boolean} whether there was one
 */
export function takeToken() {
  const token = window.location.hash.match(/^#token=([\w-]+)$/)?.[1];
  if (token === undefined) return false;
  localStorage.setItem(TOKEN, token);
  window.history.replaceState(null, '', '#/');
  return true;
}

/** Whether `mainstay ui` serves this page, and not a member. */
export const isLocal = () => localStorage.getItem(TOKEN) !== null;

/** Shows the user of `mainstay ui` as logged in. @param {string} user empty if it is not known */
export function adoptUser(user) {
  if (user !== (session()?.user ?? '')) setSession(user === '' ? null : { user, token: '' });
}

/**
 * The current login. It is stored for this tab only, and there is no cookie that other sites could use.
 * @returns {Session | null}
 */
export function session() {
  const kept = sessionStorage.getItem(SESSION);
  return kept ? JSON.parse(kept) : null;
}

/** @param {Session | null} next */
function setSession(next) {
  if (next) sessionStorage.setItem(SESSION, JSON.stringify(next));
  else sessionStorage.removeItem(SESSION);
  accounts.dispatchEvent(new Event('change'));
}

/**
 * @param {string} user
 * @param {string} password
 */
export async function login(user, password) {
  const reply = await call('auth/authenticate', { name: user, password });
  setSession({ user, token: reply.token });
}

export const logout = () => setSession(null);

/** @param {Session | null} who */
function headersOf(who) {
  const headers = new Headers(HEADERS);
  if (isLocal()) headers.set('x-mainstay-page', localStorage.getItem(TOKEN) ?? '');
  if (who?.token) headers.set('authorization', who.token);
  return headers;
}

/**
 * @param {string} route
 * @param {object} body
 * @param {AbortSignal} [signal]
 */
async function post(route, body, signal) {
  const headers = headersOf(route === 'auth/authenticate' ? null : session());
  let response;
  try {
    response = await fetch(`api/${route}`, {
      method: 'POST', headers, body: JSON.stringify(body), cache: 'no-store', redirect: 'error', signal,
    });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new ApiError(isLocal() ? 'The command that serves this page has stopped.' : 'This member does not answer.', 0);
  }
  if (!response.ok) throw refused(await response.text());
  return response;
}

/** @param {string} text */
function refused(text) {
  let said;
  try {
    said = JSON.parse(text);
  } catch {
    return new ApiError(text.trim() || 'The member refused the request and gave no reason.', 2);
  }
  // Streams nest the error in a field of its own.
  const inner = typeof said.error === 'object' ? said.error : said;
  const message = String(inner.message ?? inner.error ?? text).replace(/^etcdserver: /, '');
  const error = new ApiError(message.charAt(0).toUpperCase() + message.slice(1), Number(inner.code ?? inner.grpc_code ?? 2));
  if (error.code === UNAUTHENTICATED && session()) setSession(null);
  return error;
}

/**
 * One call of the API.
 * @param {string} route the path after `/v3/`
 * @param {object} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function call(route, body = {}, signal) {
  return (await post(route, body, signal)).json();
}

/** Maximum number of concurrent calls. Browsers fail some requests if thousands are pending. */
const AT_ONCE = 20;

/**
 * Calls `ask` for each element, with limited concurrency.
 * @template T, R
 * @param {T[]} all
 * @param {(one: T) => Promise<R>} ask
 * @returns {Promise<R[]>}
 */
export async function forEach(all, ask) {
  /** @type {R[]} */
  const found = [];
  for (let at = 0; at < all.length; at += AT_ONCE) found.push(...await Promise.all(all.slice(at, at + AT_ONCE).map(ask)));
  return found;
}

/**
 * A call that returns a stream of replies.
 * @param {string} route
 * @param {object} body
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<any>}
 */
export async function* stream(route, body, signal) {
  const response = await post(route, body, signal);
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  /** @type {string[]} */
  let pieces = [];
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = value.split('\n');
    const rest = lines.pop() ?? '';
    for (const line of lines) {
      const whole = pieces.join('') + line;
      pieces = [];
      if (whole === '') continue;
      const reply = JSON.parse(whole);
      if (reply.error) throw refused(whole);
      yield reply.result;
    }
    pieces.push(rest);
  }
}

/**
 * Reads figures with the permissions of the user who is logged in.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
async function figures(path, signal) {
  const response = await fetch(path, { headers: headersOf(session()), cache: 'no-store', redirect: 'error', signal });
  if (!response.ok) throw refused(await response.text());
  return response.json();
}

/**
 * Figures that this member records for the page. The backup figures require a login. The commands in them are for this user.
 * @param {string} name
 * @param {AbortSignal} [signal]
 */
export function data(name, signal) {
  const user = isLocal() ? undefined : session()?.user;
  return figures(`data/${name}${user === undefined ? '' : `?user=${toLink(fromTyped(user.replaceAll('\\', '\\\\')))}`}`, signal);
}

/** @typedef {{ per_second: number, writes_per_second: number }} Rate */
/** @typedef {{ key: string, range_end: string, client: string, behind: number }} SlowWatcher */

/**
 * The load of the member. Keys and clients are null for users who may not read every key.
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ prefixes: ({ prefix: string } & Rate)[] | null, clients: ({ client: string } & Rate)[] | null,
 *   watchers: { all: number, slow: number, slowest: SlowWatcher[] | null } }>}
 */
export const busy = (signal) => figures('/mainstay/top', signal);

/** @typedef {{ keys: number, live_bytes: number, history_bytes: number, recent_bytes: number }} Usage */

/**
 * The largest children of a prefix, of the keys that the user may read. Names are in base64.
 * @param {string} prefix in URL-safe base64
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ total: Usage, children: ({ name: string, is_prefix: boolean } & Usage)[], omitted: number,
 *   recent_seconds: number | null, is_partial: boolean }>}
 */
export const usage = (prefix, signal) => figures(`/mainstay/usage?prefix=${prefix}`, signal);
