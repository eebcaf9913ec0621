import { useEffect, useState } from 'preact/hooks';
import { isLeased } from '../api/keys.ts';
import { Note } from '../ui/parts.tsx';
import type { Key } from './key.ts';

/** A write without `lease` detaches the key. Only a write can attach it, so each version is looked up once. */
export function LeaseWarning({ name, etag }: { readonly name: Key; readonly etag: string }) {
  const [leased, setLeased] = useState<boolean | undefined>(false);
  useEffect(() => {
    const lookup = new AbortController();
    void isLeased(name, lookup.signal).then((found) => lookup.signal.aborted || setLeased(found));
    return () => lookup.abort();
  }, [etag]);
  if (leased === false) return null;
  return (
    <Note tone="warn">
      {leased ? 'This key is' : 'This key may be'} attached to a lease. Saving detaches it, so it is no longer deleted
      when the lease ends.
    </Note>
  );
}
