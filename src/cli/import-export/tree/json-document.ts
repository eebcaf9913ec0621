/** Parses JSON, also with comments and trailing commas. `JSON.parse` would round numbers and drop repeated names. */
import { printParseErrorCode, visit } from 'jsonc-parser';
import { InputError } from '../../../libraries/import-export/input-error.ts';
import { addMember, nestedTooDeeply, type DocumentList, type DocumentMap, type DocumentValue } from './document.ts';
import { tooLarge, treeLimits } from './tree.ts';

/** Each takes a few hundred bytes, even if it is written as `{}`. */
const valuesMax = 1_000_000;

/** Throws an `InputError`, which quotes no value. */
export function parseJsonDocument(text: string): DocumentValue {
  const top: DocumentList = { type: 'list', items: [] };
  const open: (DocumentList | DocumentMap)[] = [top];
  let name = '';
  let line = 1;
  let values = 0;
  const add = (value: DocumentValue): void => {
    values += 1;
    if (values > valuesMax) throw tooLarge('a million values');
    const parent = open.at(-1) ?? top;
    if (parent.type === 'list') parent.items.push(value);
    else addMember(parent, name, { value, place: { line } });
  };
  const begin = (value: DocumentList | DocumentMap): void => {
    if (open.length > treeLimits.depthMax) throw nestedTooDeeply({ line });
    add(value);
    open.push(value);
  };
  visit(
    text,
    {
      onObjectBegin: () => begin({ type: 'map', members: new Map() }),
      onArrayBegin: () => begin({ type: 'list', items: [] }),
      onObjectEnd: () => void open.pop(),
      onArrayEnd: () => void open.pop(),
      onObjectProperty: (property, _offset, _length, startLine) => {
        name = property;
        line = startLine + 1;
      },
      onLiteralValue: (value: unknown, offset, length) => {
        if (typeof value === 'string') return add({ type: 'scalar', text: value });
        const literal = text.slice(offset, offset + length);
        add({ type: 'scalar', text: literal, literal });
      },
      onError: (code, _offset, _length, startLine, startCharacter) => {
        const words = printParseErrorCode(code).replaceAll(/(?<=.)(?=[A-Z])/g, ' ');
        const advice = words === 'Invalid Symbol' ? ' Check that text is in double quotes.' : '';
        throw new InputError(`Invalid JSON: ${words.toLowerCase()}.${advice}`, {
          line: startLine + 1,
          column: startCharacter + 1,
        });
      },
    },
    { allowTrailingComma: true },
  );
  return top.items[0] as DocumentValue;
}
