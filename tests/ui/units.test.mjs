// Tests the functions of the page that need no browser.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';

import { endOf, fromLink, fromTyped, toLink, toText } from '../../crates/server/ui/assets/bytes.js';
import { judge } from '../../crates/server/ui/assets/cluster.js';
import { diff, differences } from '../../crates/server/ui/assets/diff.js';
import { pretty } from '../../crates/server/ui/assets/json.js';
import { common } from '../../crates/server/ui/assets/ranges.js';
import { covers } from '../../crates/server/ui/assets/rights.js';
import { isSecret } from '../../crates/server/ui/assets/value.js';

test('all modules are asked for at once', () => {
  const assets = new URL('../../crates/server/ui/assets/', import.meta.url);
  const page = readFileSync(new URL('index.html', assets), 'utf8');
  for (const name of readdirSync(assets).filter((file) => file.endsWith('.js'))) assert.ok(page.includes(`"${name}"`), name);
});

test('bytes', () => {
  assert.equal(endOf('a/'), 'a0');
  assert.equal(endOf('a\xff'), 'b');
  assert.equal(endOf('\xff\xff'), '\0');
  assert.equal(endOf(''), '\0');
  assert.equal(fromTyped('ü\\xff\\\\x41'), '\xc3\xbc\xff\\x41');
  assert.equal(fromLink(toLink('\xff\xfe/?')), '\xff\xfe/?');
  assert.equal(toText('\xff'), null);
});

test('JSON keeps its digits and its order', () => {
  const text = '{"b":12345678901234567890,"a":[],"c":{"x":"{,}\\"","y":[1,{}]},"b":1.0}';
  assert.equal(pretty(text), `{
  "b": 12345678901234567890,
  "a": [],
  "c": {
    "x": "{,}\\"",
    "y": [
      1,
      {}
    ]
  },
  "b": 1.0
}`);
  assert.equal(pretty('['.repeat(9000) + ']'.repeat(9000)), null, 'too deep');
  for (const other of ['1', '"x"', '{', '', '[1,]', 'text']) assert.equal(pretty(other), null, other);
});

test('differences', () => {
  const signs = (before, after) => diff(before, after).map(({ sign, line }) => sign + line).join('|');
  assert.equal(signs('a\nb\nc', 'a\nx\nc'), ' a|-b|+x| c');
  assert.equal(signs('a', 'a'), ' a');
  assert.equal(signs('a\na', 'a'), ' a|-a');
  const long = Array.from({ length: 40 }, (_, at) => `line ${at}`);
  const kept = differences(diff(long.join('\n'), long.with(20, 'new').join('\n')));
  assert.equal(kept.length, 3 + 2 + 3 + 2);
  assert.equal(kept[0], null);
});

test('permissions cover what they name, alone or together', () => {
  const reads = (from, end) => ({ span: { from, end }, reads: true, writes: false });
  const may = (permissions, from, end = '') => covers(permissions, 'reads', { from, end });
  assert.ok(may([reads('a', '')], 'a'));
  assert.ok(!may([reads('a', '')], 'ab'));
  assert.ok(may([reads('a/', 'a0')], 'a/x') && may([reads('a/', 'a0')], 'a/', 'a0'));
  assert.ok(!may([reads('a/', 'a0')], 'a', 'b'));
  assert.ok(may([reads('c', 'e'), reads('a', 'c')], 'b', 'd'), 'one behind the other');
  assert.ok(!may([reads('a', 'b'), reads('c', 'e')], 'a', 'd'), 'with a gap');
  assert.ok(may([reads('\0', '\0')], '', '\0') && !may([reads('b', '\0')], 'a', '\0'));
  assert.ok(!covers([reads('a', '')], 'writes', { from: 'a', end: '' }));
});

test('what spans have in common', () => {
  const span = (from, end) => ({ from, end });
  assert.deepEqual(common(span('a/', 'a0'), span('a/b', 'a/f')), span('a/b', 'a/f'));
  assert.deepEqual(common(span('a/', 'a0'), span('\0', '\0')), span('a/', 'a0'));
  assert.deepEqual(common(span('\xff', '\0'), span('a', '\0')), span('\xff', '\0'));
});

test('a cluster is not healthy unless its backup is current', () => {
  const members = ['1', '2', '3'].map((id) => ({ id, name: id, learner: false, facts: { leader: '1', alarms: [] }, error: null }));
  const state = (verdict) => judge('1', members, { verdict, headline: 'it is so', details: [], next: '' });
  assert.equal(state('current').word, 'Healthy');
  assert.deepEqual(['damaged', 'drill-failed'].map((verdict) => state(verdict).tone), ['warn', 'warn']);
  for (const verdict of ['late', 'incomplete', 'empty', 'foreign', 'unknown', 'of a later release']) {
    assert.deepEqual([state(verdict).tone, state(verdict).title], ['bad', 'It is so'], verdict);
  }
});

test('the state of a cluster', () => {
  const facts = (leader, alarms = []) => ({ leader, learner: false, alarms });
  const member = (id, more = {}) => ({ id, name: `m${id}`, learner: false, urls: [], facts: facts('1'), error: null, ...more });
  const down = { facts: null, error: 'gone' };
  const word = (...members) => judge('2', members).word;
  assert.equal(word(member('1'), member('2'), member('3')), 'Healthy');
  assert.equal(word(member('1'), member('2'), member('3', down)), 'Degraded');
  assert.equal(word(member('1', down), member('2'), member('3')), 'Leader lost');
  assert.equal(word(member('1', down), member('2', { facts: facts('') }), member('3')), 'No leader');
  assert.equal(word(member('1', down), member('2'), member('3', down)), 'No quorum');
  assert.equal(word(member('1'), member('2', { facts: facts('1', [{ member: '1', kind: 'NOSPACE' }]) }), member('3')), 'Read-only');
  assert.equal(judge('2', [member('1'), member('2'), member('3'), member('4', { ...down, learner: true })]).word, 'Healthy');
});

test('names that speak of secrets', () => {
  for (const key of ['/registry/secrets/shop/db', 'app/db-password', 'API_KEY', 'app/dbPassword', 'tls/private/ca']) assert.ok(isSecret(key), key);
  for (const key of ['/registry/pods/shop/web', 'secretary/ann', 'tokenizer']) assert.ok(!isSecret(key), key);
});
