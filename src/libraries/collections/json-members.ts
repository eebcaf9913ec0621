/** Splits JSON text without parsing its values, so that long numbers keep their digits. */

/** The texts of an object's fields by name, or of an array's elements by position. */
export type Members = Map<string, string>;

const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]/g;

/** `text` must be valid JSON. A value that is neither an object nor an array has no members. */
export function membersOf(text: string): Members {
  const members: Members = new Map();
  let depth = 0;
  let start = 0;
  let name: string | undefined;
  for (const { 0: mark, index } of text.matchAll(token)) {
    if (depth === 1 && (mark === ',' || mark === ':' || mark === '}' || mark === ']')) {
      const part = text.slice(start, index).trim();
      start = index + 1;
      if (mark === ':') name = JSON.parse(part) as string;
      else if (part !== '') members.set(name ?? String(members.size), part);
    }
    if (mark === '}' || mark === ']') depth -= 1;
    if (mark !== '{' && mark !== '[') continue;
    if (depth === 0) start = index + 1;
    depth += 1;
  }
  return members;
}

export function objectText(members: Members): string {
  return `{${[...members].map(([name, text]) => `${JSON.stringify(name)}:${text}`).join(',')}}`;
}
