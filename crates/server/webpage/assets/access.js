// Users, roles and their permissions.

import { call, forEach, session } from './api.js';
import { endOf, fromTyped } from './bytes.js';
import { empty, h, heading, show } from './dom.js';
import { below } from './ranges.js';
import { covers, permissionsOf, ROOT, rolesOf } from './rights.js';
import { mainstay, plain, prose, spanText, ticked } from './text.js';

/** @typedef {import('./rights.js').Permission} Permission */

/**
 * @param {HTMLElement} main
 * @param {string[]} _path
 * @param {AbortSignal} signal
 */
export async function access(main, _path, signal) {
  const status = await call('auth/status', {}, signal).catch((error) => {
    if (error.needsLogin) throw error;
    return { enabled: true };
  });
  const title = (/** @type {string} */ lead) => heading('Access', lead);
  if (!status.enabled) {
    show(main, title('Authentication is disabled: every client that can connect may read and write all keys.'),
      empty('To restrict access', prose('Require client certificates with `--certs-dir` or `--client-cert-auth`. To limit what each client may do, '
        + `add users and roles, and run ${ticked(mainstay('etcdctl auth enable'))}.`)));
    return;
  }
  const me = session()?.user;
  /** @type {string[]} */
  let users;
  try {
    users = (await call('auth/user/list', {}, signal)).users ?? [];
  } catch (error) {
    // Users who may not list all users see only themselves.
    if (!(/** @type {any} */ (error).isDenied) || !me) throw error;
    users = [me];
  }
  const userRoles = new Map(await forEach(users, async (user) => /** @type {[string, string[]]} */ ([user, await rolesOf(user, signal)])));
  const roles = [...new Set([...userRoles.values()].flat())].sort();
  const rights = new Map(await forEach(roles, async (role) => /** @type {[string, Permission[]]} */ ([role, role === ROOT ? [] : await permissionsOf(role, signal)])));
  show(main, title('Users have roles, and roles have permissions.'), question(userRoles, rights),
    h('h2', {}, 'Users'), h('ul', { class: 'pairs' }, ...[...userRoles].map(([user, its]) =>
      h('li', {}, h('strong', {}, plain(user)), h('span', {}, its.length === 0 ? 'no roles' : plain(its.join(', ')))))),
    h('h2', {}, 'Roles'), h('ul', { class: 'pairs' }, ...[...rights].map(([role, its]) =>
      h('li', {}, h('strong', {}, plain(role)), role === ROOT ? h('span', {}, 'everything') : permissions(its)))));
}

/** @param {Permission[]} all */
function permissions(all) {
  if (all.length === 0) return h('span', {}, 'nothing');
  return h('ul', { class: 'plain' }, ...all.map(({ span, reads, writes }) => {
    const verbs = reads && writes ? 'read and write ' : reads ? 'read ' : 'write ';
    const { from, end } = span;
    if (end === '\0' && (from === '\0' || from === '')) return h('li', {}, verbs, 'all keys');
    return h('li', {}, verbs, end === endOf(from) && 'all below ', spanText(span));
  }));
}

/**
 * The form that answers whether a user may read or write a key.
 * @param {Map<string, string[]>} userRoles
 * @param {Map<string, Permission[]>} rights
 */
function question(userRoles, rights) {
  const user = h('select', { id: 'may-user' }, ...[...userRoles.keys()].map((name) => h('option', {}, plain(name))));
  const verb = h('select', { id: 'may-verb', 'aria-label': 'What' }, h('option', { value: 'reads' }, 'read'), h('option', { value: 'writes' }, 'write'));
  const typed = h('input', { id: 'may-key', 'aria-label': 'Key, or prefix followed by a star', placeholder: '/registry/pods/*', required: true, autocapitalize: 'none', spellcheck: 'false', autocomplete: 'off' });
  const answer = h('p', { class: 'answer', role: 'status' });
  return h('form', {
    class: 'question',
    submit: (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      const roles = userRoles.get([...userRoles.keys()][user.selectedIndex]) ?? [];
      const isPrefix = typed.value.endsWith('*');
      const key = fromTyped(isPrefix ? typed.value.slice(0, -1) : typed.value);
      const span = isPrefix ? below(key) : { from: key, end: '' };
      const what = /** @type {'reads' | 'writes'} */ (verb.value);
      const by = roles.find((role) => role === ROOT || covers(rights.get(role) ?? [], what, span));
      const may = by !== undefined || covers(roles.flatMap((role) => rights.get(role) ?? []), what, span);
      show(answer, h('strong', { class: may ? 'good' : 'bad' }, may ? 'Yes' : 'No'), may
        ? h('span', {}, by === undefined ? ', by several roles together.' : ', by the role ', by !== undefined && plain(by))
        : ', no role allows it.');
    },
  }, h('h2', {}, 'Test a permission'), h('div', { class: 'row' }, h('label', { for: 'may-user' }, 'May'), user, verb, typed, h('button', { class: 'main' }, 'Ask')), answer);
}
