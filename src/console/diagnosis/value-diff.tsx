/** Shows how two values differ, line by line. */
import { diffArrays } from 'diff';
import { plural } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { formatJson } from '../keys/json-format.ts';
import { keyFromText } from '../keys/key.ts';
import { hexDump, valueText, type Bytes } from '../keys/value.ts';
import { Scroll } from '../ui/parts.tsx';

interface DiffRun {
  readonly type: 'same' | 'removed' | 'added';
  readonly lines: string[];
}

const comparedBytesMax = 1024 * 1024;
/** Bounds the time of a comparison. Values that differ more are shown as replaced. */
const editsMax = 1000;
/** The lines that are shown at each end of a long run. */
const edgeLines = { same: 3, removed: 40, added: 40 };
/** A longer line is compared in parts, so that it cannot fill the page. */
const linePart = /.{1,500}/gsu;
const invisible = /((?:(?!\t)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])+)/u;

/** An absent value counts as an empty one. */
export function ValueDiff({ before, after }: { readonly before: Bytes; readonly after: Bytes }) {
  if (Math.max(before.length, after.length) > comparedBytesMax) {
    return <p class="muted">The values are too large to compare here. Download them instead.</p>;
  }
  if (before.length + after.length === 0) return <p class="muted">The value is empty.</p>;
  if (before.length === after.length && before.every((byte, index) => byte === after[index])) {
    return <p class="muted">The value is unchanged.</p>;
  }
  const removed: DiffRun = { type: 'removed', lines: linesOf(before) };
  const added: DiffRun = { type: 'added', lines: linesOf(after) };
  const runs = diffLines(removed.lines, added.lines) ?? [removed, added];
  if (runs.every(({ type }) => type === 'same')) return <p class="muted">Only the formatting differs.</p>;
  return (
    <Scroll label="Difference" class="code diff">
      <pre>
        {runs.map((run, index) => (
          <Run key={index} {...run} />
        ))}
      </pre>
    </Scroll>
  );
}

function diffLines(before: string[], after: string[]): DiffRun[] | undefined {
  return diffArrays(before, after, { maxEditLength: editsMax })?.map(({ added, removed, value }) => ({
    type: added ? 'added' : removed ? 'removed' : 'same',
    lines: value,
  }));
}

function linesOf(bytes: Bytes): string[] {
  if (bytes.length === 0) return [];
  const text = valueText(bytes);
  const shown = text === undefined ? hexDump(bytes, Infinity) : formatIfJson(text);
  return shown.split('\n').flatMap((line) => line.match(linePart) ?? '');
}

function formatIfJson(text: string): string {
  try {
    return formatJson(text);
  } catch {
    return text;
  }
}

function Run({ type, lines }: DiffRun) {
  const Line = ({ same: 'div', removed: 'del', added: 'ins' } as const)[type];
  const show = (line: string) => (
    <Line>
      {line.split(invisible).map((part, index) => (index % 2 === 0 ? part : <KeyName name={keyFromText(part)} />))}
    </Line>
  );
  const edge = edgeLines[type];
  const hidden = lines.length - 2 * edge;
  if (hidden <= 1) return <>{lines.map(show)}</>;
  return (
    <>
      {lines.slice(0, edge).map(show)}
      <em>⋯ {plural(hidden, `${type === 'same' ? 'unchanged' : type} line`)}</em>
      {lines.slice(-edge).map(show)}
    </>
  );
}
