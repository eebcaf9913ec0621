/** Explains a lookup that finds nothing because its bound has another type than the indexed values. */
import type { CallOptions } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { isoDate } from '../library/parse.ts';
import type { Definition } from './definition.ts';
import { terminator, typeOfPart } from './key-parts.ts';
import type { IndexKeys, IndexSelection } from './layout.ts';
import { collect } from './scope.ts';
import { warnOnce } from './warnings.ts';

type BoundCheck = (selection: IndexSelection, call: CallOptions) => Promise<void>;

/** A schema does not tell its types, so the check looks at the entries until it has seen the bound's type there. */
export function boundCheck(definition: Definition, index: IndexKeys): BoundCheck {
  const checked = new Set<string>();
  return async ({ head, nextField = '', bound }, call) => {
    if (bound === undefined) return;
    const type = typeOfPart(bound);
    if (checked.has(type + nextField)) return;

    async function firstPart(start: string): Promise<string | undefined> {
      const range = { ...call, prefix: head + start, limit: 1, keysOnly: true } as const;
      const [first] = await definition.store.outsideTransaction(() => collect(definition.store.scan(range)));
      return first?.keyText.slice(head.length).split(terminator)[0];
    }

    const held = await firstPart('');
    if (held === undefined) return;
    const hasType = typeOfPart(held) === type || (await firstPart(type)) !== undefined;
    if (!hasType) {
      const kinds = [kindOf(held), kindOf(bound)];
      const message = `The index "${index.name}" holds ${kinds[0]} in ${nextField}, so bounds that are ${kinds[1]} match nothing.`;
      // A field may allow several types. Dates and numbers together are always a timestamp in the wrong form.
      if (kinds.includes('dates') && kinds.includes('numbers')) throw invalidArgument(message);
      warnOnce(definition, 'FLOTILLA_BOUND_TYPE', message);
    }
    checked.add(type + nextField);
  };
}

function kindOf(part: string): 'numbers' | 'booleans' | 'dates' | 'strings' {
  const type = typeOfPart(part);
  if (type === 'n:') return 'numbers';
  if (type === 'b:') return 'booleans';
  return isoDate.test(part.slice(type.length)) ? 'dates' : 'strings';
}
