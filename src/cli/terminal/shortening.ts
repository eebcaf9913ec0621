/** Shortens text to a number of terminal columns. */
import { eastAsianWidth } from 'get-east-asian-width';

/** A narrower text has no space for a second ellipsis. */
const twoCutsWidthMin = 12;

/** East Asian scripts and emoji take two. `string-width` also joins graphemes, but adds 45 ms of CPU time to a command. */
export function columnsOf(text: string): number {
  let columns = 0;
  for (const character of text) columns += eastAsianWidth(character.codePointAt(0) as number);
  return columns;
}

/** Replaces the end of a text that is too wide with an ellipsis. */
export function clipped(text: string, width: number): string {
  return columnsOf(text) <= width ? text : `${leading(Array.from(text), width - 1).join('')}…`;
}

/**
 * Replaces the middle of each name that is too wide with an ellipsis. The start of a name gets `startShare` of the
 * width. Names that would then look the same also show where they first differ, as in `shop/…r-1/…/total`.
 */
export function shortened(names: readonly string[], width: number, startShare = 1 / 3): string[] {
  const startWidth = Math.floor(startShare * width);
  const cut = names.map((name) => {
    if (columnsOf(name) <= width) return name;
    const characters = Array.from(name);
    const end = leading(characters.toReversed(), width - startWidth - 1).toReversed();
    return [...leading(characters, startWidth), '…', ...end].join('');
  });
  if (width < twoCutsWidthMin) return cut;
  const lookalikes = new Map(cut.map((text) => [text, new Set<string>()]));
  for (const [at, name] of names.entries()) lookalikes.get(cut[at] as string)?.add(name);
  const groups = [...lookalikes.values()].filter(({ size }) => size > 1);
  const distinct = new Map(groups.flatMap((group) => cutAtDifference([...group], width)));
  return names.map((name, at) => distinct.get(name) ?? (cut[at] as string));
}

/** Pairs each name with a short form that omits most of the start that all of them share. */
function cutAtDifference(names: readonly string[], width: number): [string, string][] {
  const spelled = names.map((name) => Array.from(name));
  const [first = []] = spelled;
  let shared = 0;
  while (shared < first.length && spelled.every((other) => other[shared] === first[shared])) shared += 1;
  const start = leading(first.slice(0, shared), width / 4).join('');
  const context = leading(first.slice(0, shared).toReversed(), width / 8).length;
  const rests = spelled.map((characters) => characters.slice(shared - context).join(''));
  const ends = shortened(rests, width - columnsOf(start) - 1, 1 / 2);
  return names.map((name, at) => [name, `${start}…${ends[at]}`]);
}

function leading(characters: readonly string[], width: number): string[] {
  let columns = 0;
  const end = characters.findIndex((character) => (columns += columnsOf(character)) > width);
  return characters.slice(0, end === -1 ? undefined : end);
}
