/** Converts the text of a flag, a variable or a quoted value in the file to the type of its setting. */
import type { Format } from './declaration.ts';
import { parseDuration, parseSize, type Quantity } from './quantities.ts';

/** Returns undefined if the text is not of that type. Ranges are checked later. */
export function readValue({ reads }: Format, given: string): unknown {
  // Environment files with CRLF and mounted secrets leave line endings on their values.
  const text = given.trim();
  switch (reads) {
    case 'path':
      return given; // Whitespace is legal in a path: trimming it could point a node away from its data.
    case 'file':
    case 'text':
      return text;
    case 'choice':
      return text.toLowerCase();
    case 'number':
      return parseNumber(text);
    case 'number or word':
      return parseNumber(text) ?? text.toLowerCase();
    case 'size':
    case 'rate':
    case 'duration': {
      const quantity = parseQuantity(reads, text);
      return quantity.type === 'ok' ? quantity.value : undefined;
    }
    case 'boolean':
      if (/^(true|yes|on|1)$/i.test(text)) return true;
      return /^(false|no|off|0)$/i.test(text) ? false : undefined;
    case 'list':
      return text.startsWith('[') ? parseJson(text) : parseItems(text);
    case 'json':
      return parseJson(text);
  }
}

/** Says what is wrong with the unit of a text that `readValue` has refused, if that is known. */
export function unitMistakeIn({ reads, unit }: Format, given: string): string | undefined {
  const quantity = unit === undefined ? undefined : parseQuantity(reads, given.trim());
  return quantity?.type === 'bad' ? quantity.cause : undefined;
}

function parseQuantity(reads: Format['reads'], text: string): Quantity {
  const value = parseNumber(text);
  if (value !== undefined) return { type: 'ok', value };
  if (reads === 'duration') return parseDuration(text);
  return parseSize(reads === 'rate' ? text.replace(/\/s$/i, '') : text);
}

/** Empty text is an empty list, and a trailing comma adds nothing. */
function parseItems(text: string): string[] {
  const items = text.split(',').map((item) => item.trim());
  return items.filter((item) => item !== '');
}

/** Templates may render a large integer with an exponent. */
function parseNumber(text: string): number | undefined {
  return /^-?\d+(\.\d+)?(e[+-]?\d{1,2})?$/i.test(text) ? Number(text) : undefined;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
