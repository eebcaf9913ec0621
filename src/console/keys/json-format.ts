/** Indents JSON by changing only whitespace. Parsing it would round large numbers and drop repeated names. */
import { findJsonError } from './json-check.ts';

const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g;
/** The output grows with the square of the depth. */
const depthMax = 100;

/** Throws an error that says what is wrong if `text` is not JSON. A byte order mark is kept. */
export function formatJson(text: string): string {
  const mark = text.startsWith('\ufeff') ? '\ufeff' : '';
  const source = text.slice(mark.length);
  const error = findJsonError(text);
  if (error !== undefined) throw new Error(`The value is not valid JSON. ${error.message}`);
  let depth = 0;
  const newLine = (change: number): string => {
    depth += change;
    if (depth > depthMax) throw new Error(`The value is nested more than ${depthMax} levels deep.`);
    return `\n${'  '.repeat(depth)}`;
  };
  const parts = Array.from(source.matchAll(token), ([part]) => {
    if (part === '{' || part === '[') return part + newLine(1);
    if (part === '}' || part === ']') return newLine(-1) + part;
    if (part === ',') return part + newLine(0);
    if (part === ':') return ': ';
    return part.startsWith('"') ? part : part.replace(/\s+/, '');
  });
  return mark + parts.join('') + (source.endsWith('\n') ? '\n' : '');
}
