import type { ComponentChildren } from 'preact';
import { Note } from '../ui/parts.tsx';

interface TokenLacksProps {
  /** Completes "Your token may not …", such as "change this key". */
  readonly action: string;
  /** Completes "It lacks …", such as "a write grant for it" or "the admin role". */
  readonly lacks: string;
  /** Further sentences, such as what the token may do instead. */
  readonly children?: ComponentChildren;
}

/** Stands where a view omits data or controls, so that the page looks neither empty nor broken. */
export function TokenLacks({ action, lacks, children }: TokenLacksProps) {
  return (
    <Note tone="warn">
      Your token may not {action}: it lacks {lacks}. {children}
    </Note>
  );
}
