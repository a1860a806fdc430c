// Keys and values are arbitrary bytes. They are kept in strings with one byte per character, which can be compared, sliced and used
// as map keys. Such strings must be converted before they are shown.

/** @typedef {string} Bytes */

/**
 * @param {Bytes} bytes
 * @returns {string} base64
 */
export const toBase64 = (bytes) => btoa(bytes);

/**
 * @param {string | undefined} text base64; undefined if there are no bytes
 * @returns {Bytes}
 */
export const fromBase64 = (text) => (text ? atob(text) : '');

/**
 * @param {Bytes} bytes
 * @returns {Uint8Array}
 */
export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at += 1) array[at] = bytes.charCodeAt(at);
  return array;
}

/**
 * @param {Uint8Array} array
 * @returns {Bytes}
 */
export function fromArray(array) {
  const PIECE = 8192;
  let bytes = '';
  for (let at = 0; at < array.length; at += PIECE) bytes += String.fromCharCode(...array.subarray(at, at + PIECE));
  return bytes;
}

/**
 * Converts user input to UTF-8. `\xNN` stands for a byte, `\\` for a backslash.
 * @param {string} typed
 * @returns {Bytes}
 */
export function fromTyped(typed) {
  const pieces = typed.split(/(\\x[0-9a-fA-F]{2}|\\\\)/);
  const encoder = new TextEncoder();
  return pieces.map((piece, place) => {
    if (place % 2 === 0) return fromArray(encoder.encode(piece));
    return piece === '\\\\' ? '\\' : String.fromCharCode(parseInt(piece.slice(2), 16));
  }).join('');
}

/**
 * Decodes UTF-8.
 * @param {Bytes} bytes
 * @returns {string | null} null if the bytes are not valid UTF-8
 */
export function toText(bytes) {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(toArray(bytes));
  } catch {
    return null;
  }
}

/**
 * The exclusive end of the range of all keys with a prefix.
 * @param {Bytes} prefix
 * @returns {Bytes} a zero byte if there is no end
 */
export function endOf(prefix) {
  for (let at = prefix.length - 1; at >= 0; at -= 1) {
    const byte = prefix.charCodeAt(at);
    if (byte < 0xff) return prefix.slice(0, at) + String.fromCharCode(byte + 1);
  }
  return '\0';
}

/**
 * Encodes bytes for a URL.
 * @param {Bytes} bytes
 */
export const toLink = (bytes) => btoa(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');

/**
 * @param {string} link
 * @returns {Bytes}
 */
export function fromLink(link) {
  try {
    return atob(link.replaceAll('-', '+').replaceAll('_', '/'));
  } catch {
    return '';
  }
}
