import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Button } from './parts.tsx';
import { usePoll, type Polled } from './use-poll.ts';

const pageRows = 50;
/** A listing reads from every partition. */
const intervalMs = 4000;

/** Polls one page of a listing that takes `limit` and `cursor`. `pager` has the buttons that lead to the others. */
export function usePages<T extends { readonly cursor?: string }>(
  path: string,
  query: Record<string, string> = {},
): Polled<T> & { readonly pager: ComponentChildren } {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const cursor = cursors.at(-1);
  const parameters = new URLSearchParams({
    ...query,
    limit: String(pageRows),
    ...(cursor !== undefined && { cursor }),
  });
  const page = usePoll<T>(`${path}?${parameters.toString()}`, { intervalMs });
  const next = page.data?.cursor;
  const pager = (cursor ?? next) !== undefined && (
    <div class="panel-foot row end">
      <span class="muted">Page {cursors.length + 1}</span>
      <Button kind="small" busy={cursor === undefined} onClick={() => setCursors(cursors.slice(0, -1))}>
        Previous page
      </Button>
      <Button kind="small" busy={next === undefined} onClick={() => setCursors([...cursors, next ?? ''])}>
        Next page
      </Button>
    </div>
  );
  return { ...page, pager };
}
