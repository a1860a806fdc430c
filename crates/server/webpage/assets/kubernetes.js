// Decodes Kubernetes objects as they are stored: protobuf after a prefix of four bytes. The types come from tables.

import { toArray, toText } from './bytes.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {{ name: string, kind: string }} Field */
/** @typedef {{ kinds: Map<string, string>, types: Map<string, Map<number, Field>> }} Tables */

const MAGIC = 'k8s\0';
/** Maximum nesting depth. Real objects are shallower. */
const DEPTH_MAX = 60;

/** @type {Promise<Tables> | null} */
let loading = null;

/** @param {Bytes} value */
export const isKubernetes = (value) => value.startsWith(MAGIC);

/** @param {string} name */
async function table(name) {
  const response = await fetch(`kubernetes/${name}.tsv`);
  if (!response.ok) throw new Error('The tables of Kubernetes\' types cannot be loaded.');
  return (await response.text()).trimEnd().split('\n').map((line) => line.split('\t'));
}

/** @returns {Promise<Tables>} */
async function load() {
  const [kinds, fields] = await Promise.all([table('kinds'), table('fields')]);
  /** @type {Tables['types']} */
  const types = new Map();
  /** @type {Map<number, Field>} */
  let type = new Map();
  for (const [first, number, name, kind] of fields) {
    if (first !== '') types.set(first, (type = new Map()));
    else type.set(Number(number), { name, kind });
  }
  return { types, kinds: new Map(kinds.map(([version, kind, name]) => [`${version} ${kind}`, name])) };
}

/** Reads the protobuf wire format. */
class Reader {
  /** @param {Uint8Array} bytes */
  constructor(bytes) {
    this.bytes = bytes;
    this.at = 0;
  }

  get done() {
    return this.at >= this.bytes.length;
  }

  /** @returns {bigint} */
  varint() {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      if (this.done) break;
      const byte = this.bytes[this.at];
      this.at += 1;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asIntN(64, value);
    }
    throw new Error('an unterminated number');
  }

  /** @param {number} length */
  take(length) {
    if (length < 0 || this.at + length > this.bytes.length) throw new Error('it ends too early');
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }

  /** @returns {{ number: number, value: bigint | Uint8Array }} */
  field() {
    const key = Number(this.varint());
    const number = key >>> 3;
    switch (key & 7) {
      case 0: return { number, value: this.varint() };
      case 1: return { number, value: this.take(8) };
      case 2: return { number, value: this.take(Number(this.varint())) };
      case 5: return { number, value: this.take(4) };
      default: throw new Error('it is not protobuf');
    }
  }

  /** All fields by number. */
  fields() {
    /** @type {Map<number, (bigint | Uint8Array)[]>} */
    const all = new Map();
    while (!this.done) {
      const { number, value } = this.field();
      const before = all.get(number);
      if (before) before.push(value);
      else all.set(number, [value]);
    }
    return all;
  }
}

/** @param {bigint | Uint8Array | undefined} value */
const text = (value) => (value instanceof Uint8Array ? new TextDecoder().decode(value) : '');
/** @param {bigint | Uint8Array | undefined} value */
const whole = (value) => (typeof value === 'bigint' ? value : 0n);
/** @param {bigint} value */
const json = (value) => (Number.isSafeInteger(Number(value)) ? Number(value) : String(value));
/** @param {Uint8Array} bytes */
const base64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));

/** @param {Map<number, (bigint | Uint8Array)[]>} parts */
function moment(parts) {
  const seconds = Number(whole(parts.get(1)?.[0]));
  const date = new Date(seconds * 1000);
  return parts.size === 0 || Number.isNaN(date.getTime()) ? null : date.toISOString().replace('.000', '');
}

/** @param {string} raw */
function parsed(raw) {
  try {
    return JSON.parse(raw);
  } catch {
    return raw;
  }
}

/** Types with their own JSON representation. @type {Record<string, (parts: Map<number, (bigint | Uint8Array)[]>) => unknown>} */
const SPECIAL = {
  'meta.v1.Time': moment,
  'meta.v1.MicroTime': moment,
  'api.resource.Quantity': (parts) => text(parts.get(1)?.[0]),
  'util.intstr.IntOrString': (parts) => (whole(parts.get(1)?.[0]) === 1n ? text(parts.get(3)?.[0]) : json(whole(parts.get(2)?.[0]))),
  'runtime.RawExtension': (parts) => parsed(text(parts.get(1)?.[0])),
  'apiextensions.v1.JSON': (parts) => parsed(text(parts.get(1)?.[0])),
  'meta.v1.FieldsV1': (parts) => parsed(text(parts.get(1)?.[0])),
};

/**
 * @param {Tables} tables
 * @param {string} kind
 * @param {bigint | Uint8Array} value
 * @param {number} depth
 * @returns {unknown}
 */
function valueOf(tables, kind, value, depth) {
  if (depth > DEPTH_MAX) throw new Error('it is nested too deeply');
  if (typeof value === 'bigint') return kind === 'bool' ? value !== 0n : json(value);
  switch (kind) {
    case 'string': return text(value);
    case 'bytes': return base64(value);
    case 'float64': return value.length === 8 ? new DataView(value.buffer, value.byteOffset, 8).getFloat64(0, true) : null;
    default: return messageOf(tables, kind, value, depth + 1);
  }
}

/**
 * @param {Tables} tables
 * @param {string} name
 * @param {Uint8Array} bytes
 * @param {number} depth
 * @returns {unknown}
 */
function messageOf(tables, name, bytes, depth) {
  const parts = new Reader(bytes).fields();
  if (Object.hasOwn(SPECIAL, name)) return SPECIAL[name](parts);
  const type = tables.types.get(name);
  /** @type {Record<string, unknown>} */
  const object = Object.create(null);
  for (const [number, values] of parts) {
    const field = type?.get(number);
    // The field or the type is newer than the tables.
    if (!field) object[`field ${number}`] = values.map((value) => (value instanceof Uint8Array ? base64(value) : json(value)));
    else if (field.name === '<inline>') Object.assign(object, valueOf(tables, field.kind, values[0], depth));
    else if (field.kind.startsWith('map[string]')) object[field.name] = mapOf(tables, field.kind.slice(11), values, depth);
    else if (field.kind.startsWith('[]')) object[field.name] = values.map((value) => valueOf(tables, field.kind.slice(2), value, depth));
    else object[field.name] = valueOf(tables, field.kind, values[values.length - 1], depth);
  }
  return object;
}

/**
 * @param {Tables} tables
 * @param {string} kind
 * @param {(bigint | Uint8Array)[]} entries
 * @param {number} depth
 */
function mapOf(tables, kind, entries, depth) {
  /** @type {Record<string, unknown>} */
  const object = Object.create(null);
  for (const entry of entries) {
    if (!(entry instanceof Uint8Array)) continue;
    const parts = new Reader(entry).fields();
    const value = parts.get(2)?.[0] ?? new Uint8Array();
    // Lists in maps are messages whose first field is the list.
    const list = kind.startsWith('[]') && value instanceof Uint8Array;
    object[text(parts.get(1)?.[0])] = list
      ? (new Reader(value).fields().get(1) ?? []).map((one) => valueOf(tables, kind.slice(2), one, depth))
      : valueOf(tables, kind, value, depth);
  }
  return object;
}

/**
 * The object in a value, in the form of `kubectl get -o json`.
 * @param {Bytes} value
 * @returns {Promise<Record<string, any> | null>} null if its kind is unknown
 */
export async function decode(value) {
  loading ??= load();
  const tables = await loading.catch((error) => {
    loading = null;
    throw error;
  });
  const outer = new Reader(toArray(value.slice(MAGIC.length))).fields();
  const meta = outer.get(1)?.[0];
  const raw = outer.get(2)?.[0];
  if (!(meta instanceof Uint8Array) || !(raw instanceof Uint8Array)) return null;
  const type = new Reader(meta).fields();
  const [apiVersion, kind] = [text(type.get(1)?.[0]), text(type.get(2)?.[0])];
  const name = tables.kinds.get(`${apiVersion} ${kind}`);
  if (!name) return null;
  return { apiVersion, kind, .../** @type {object} */ (messageOf(tables, name, raw, 0)) };
}

/**
 * The kind and name of a resource in JSON, the format of custom resources.
 * @param {Bytes} value
 * @returns {{ kind: string, name: string } | null}
 */
export function customResource(value) {
  const object = parsed(toText(value) ?? '');
  const { kind, apiVersion, metadata } = Object(object);
  return typeof kind === 'string' && typeof apiVersion === 'string' ? { kind, name: String(metadata?.name ?? '') } : null;
}
