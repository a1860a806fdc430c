// Encodes Kubernetes objects as an API server stores them. The types come from the page's own tables.

import { readFileSync } from 'node:fs';

const tables = new URL('../../crates/server/webpage/assets/kubernetes/', import.meta.url);
const rows = (name) => readFileSync(new URL(`${name}.tsv`, tables), 'utf8').trimEnd().split('\n').map((line) => line.split('\t'));

const types = new Map();
for (const [first, number, name, kind] of rows('fields')) {
  if (first !== '') types.set(first, new Map());
  else [...types.values()].at(-1).set(name, { number: Number(number), kind });
}
const kinds = new Map(rows('kinds').map(([version, kind, type]) => [`${version} ${kind}`, type]));

function varint(value) {
  const bytes = [];
  let rest = BigInt.asUintN(64, BigInt(value));
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Buffer.from([...bytes, Number(rest)]);
}
const block = (number, bytes) => Buffer.concat([varint((number << 3) | 2), varint(bytes.length), bytes]);

function field(number, kind, value) {
  if (kind.startsWith('[]')) return Buffer.concat(value.map((one) => field(number, kind.slice(2), one)));
  if (kind.startsWith('map[string]')) {
    return Buffer.concat(Object.entries(value).map(([key, one]) =>
      block(number, Buffer.concat([block(1, Buffer.from(key)), field(2, kind.slice(11), one)]))));
  }
  if (typeof value === 'number' || typeof value === 'boolean') return Buffer.concat([varint(number << 3), varint(Number(value))]);
  switch (kind) {
    case 'string': return block(number, Buffer.from(value));
    case 'bytes': return block(number, Buffer.from(value, 'base64'));
    case 'api.resource.Quantity': return block(number, block(1, Buffer.from(value)));
    case 'meta.v1.MicroTime':
    case 'meta.v1.Time': return block(number, Buffer.concat([varint(1 << 3), varint(Math.floor(Date.parse(value) / 1000))]));
    default: return block(number, message(kind, value));
  }
}

function message(type, object) {
  const known = types.get(type);
  return Buffer.concat(Object.entries(object).map(([name, value]) => field(known.get(name).number, known.get(name).kind, value)));
}

/** The value of a key below `/registry`. */
export function stored({ apiVersion, kind, ...object }) {
  const meta = Buffer.concat([block(1, Buffer.from(apiVersion)), block(2, Buffer.from(kind))]);
  const raw = message(kinds.get(`${apiVersion} ${kind}`), object);
  return Buffer.concat([Buffer.from('k8s\0'), block(1, meta), block(2, raw), block(3, Buffer.alloc(0)), block(4, Buffer.alloc(0))]);
}

/** A pod with an image. */
export const pod = (name, image, node) => ({
  apiVersion: 'v1', kind: 'Pod',
  metadata: { name, namespace: 'shop', uid: '7b1f3c1e-6d0a-4c55-9a0e-000000000001', creationTimestamp: '2026-03-01T09:30:00Z', labels: { app: name.split('-')[0] } },
  spec: {
    containers: [{ name: 'main', image, resources: { requests: { cpu: '250m', memory: '64Mi' } }, ports: [{ name: 'http', containerPort: 8080, protocol: 'TCP' }] }],
    nodeName: node, restartPolicy: 'Always',
  },
  status: { phase: 'Running', podIP: '10.1.0.7' },
});
