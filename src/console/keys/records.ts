/** Turns the JSON objects of a folder into the columns and cells of a table. */
import { parseTree, type Node } from 'jsonc-parser';

export interface Cell {
  readonly text: string;
  readonly type: Node['type'];
}

const charactersMax = 200;
export const columnsMax = 30;

/** Undefined unless the text is a JSON object. A number keeps its digits, which parsing could round. */
export function cellsOf(json: string): ReadonlyMap<string, Cell> | undefined {
  const root = maybeTreeOf(json);
  if (root?.type !== 'object') return undefined;
  const cells = new Map<string, Cell>();
  for (const { children: [name, value] = [] } of root.children ?? []) {
    if (name === undefined || value === undefined) continue;
    const source = json.slice(value.offset, value.offset + value.length);
    const text = value.type === 'string' ? String(value.value) : source;
    const shown = text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text;
    cells.set(String(name.value), { text: shown, type: value.type });
  }
  return cells;
}

/** The fields in the order in which the records first have them. */
export function fieldsOf(records: readonly (ReadonlyMap<string, Cell> | undefined)[]): string[] {
  return [...new Set(records.flatMap((cells) => [...(cells?.keys() ?? [])]))];
}

/** The tree's parser accepts more than JSON, and overflows the stack on deep nesting. */
function maybeTreeOf(json: string): Node | undefined {
  try {
    JSON.parse(json);
    return parseTree(json);
  } catch {
    return undefined;
  }
}
