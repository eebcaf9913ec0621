import { useEffect, useState } from 'preact/hooks';
import { nodeNow } from '../api/http.ts';
import { formatDuration } from '../format.ts';

/** A time such as "in 5 min" or "3 s ago" that keeps counting. Its tooltip has the date. */
export function RelativeTime({ at }: { readonly at: string }) {
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || setTick((tick) => tick + 1), 1000);
    return () => clearInterval(timer);
  }, []);
  const aheadMs = Date.parse(at) - nodeNow();
  const distance = formatDuration(Math.abs(aheadMs));
  return (
    <time dateTime={at} title={new Date(at).toLocaleString()}>
      {Math.abs(aheadMs) < 1000 ? 'now' : aheadMs > 0 ? `in ${distance}` : `${distance} ago`}
    </time>
  );
}
