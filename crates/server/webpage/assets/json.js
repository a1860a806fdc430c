// Formats JSON with one line per field or element. It works on the text instead of parsed values, so that numbers keep
// all digits and fields keep their order.

const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
const STEP = '  ';
/** Maximum number of characters of indentation in a text. Deeply nested lists would need gigabytes. */
const INDENT_MAX = 20_000_000;

/**
 * @param {string} text
 * @returns {string | null} null if it is neither an object nor a list, or nested too deeply
 */
export function pretty(text) {
  if (!/^\s*[{[]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  let before = '';
  const pieces = [];
  let indent = 0;
  const line = () => {
    indent += STEP.length * depth;
    return `\n${STEP.repeat(depth)}`;
  };
  for (const [token] of text.matchAll(TOKEN)) {
    if (indent > INDENT_MAX) return null;
    if (token === '}' || token === ']') {
      depth -= 1;
      pieces.push(before === '{' || before === '[' ? '' : line(), token);
    } else {
      if (before === '{' || before === '[' || before === ',') pieces.push(line());
      pieces.push(token === ':' ? ': ' : token);
      if (token === '{' || token === '[') depth += 1;
    }
    before = token;
  }
  return pieces.join('');
}
