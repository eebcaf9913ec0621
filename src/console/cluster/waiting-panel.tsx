/** The drains, repairs and other changes that are getting nowhere, with their causes and remedies. */
import { describeWaiting } from '../../api/texts/waiting-text.ts';
import { Panel, Table } from '../ui/parts.tsx';
import type { Moves } from './moves-panel.tsx';

const rowsMax = 20;

/** Renders nothing unless a change waits. */
export function WaitingPanel({ moves: { data, error } }: { readonly moves: Moves }) {
  const waiting = error === undefined ? (data?.waiting ?? []) : [];
  if (waiting.length === 0) return null;
  return (
    <Panel title="Waiting changes">
      <Table label="Waiting changes" columns={['What waits, and why', 'What to do']}>
        {waiting.slice(0, rowsMax).map((change, at) => (
          <tr key={at}>
            <td>{describeWaiting(change).replace(/^./, (first) => first.toUpperCase())}.</td>
            <td>{withWholeCommands(change.remedy)}</td>
          </tr>
        ))}
      </Table>
      {waiting.length > rowsMax && (
        <p class="panel-foot muted">“flotilla ops” lists {waiting.length - rowsMax} more.</p>
      )}
    </Panel>
  );
}

/** A line must not break inside a quoted command. */
function withWholeCommands(remedy: string) {
  return remedy.split(/("[^"]*")/).map((part, at) => (
    <span key={at} class={part.startsWith('"') ? 'nowrap' : undefined}>
      {part}
    </span>
  ));
}
