/** Ends open streams whose caller has lost access: by revocation, expiry, a narrower role or a stale policy. */
import type { KeyAccess } from '../access.ts';
import type { KvBackend } from '../backend.ts';
import type { Refusal } from '../refusal.ts';
import type { ScanEvent } from '../scan/delivery.ts';
import type { WatchCall, WatchOutcome } from '../watch/hub.ts';
import type { WatchSink } from '../watch/watcher.ts';

/** Repeats the authorization with which the stream began. */
export type Recheck = () => Refusal | undefined;

/** Checks between reading a chunk and delivering it. */
export async function* guardScan(events: AsyncIterable<ScanEvent>, recheck: Recheck): AsyncGenerator<ScanEvent> {
  for await (const event of events) {
    const refused = event.type === 'items' ? recheck() : undefined;
    yield refused === undefined ? event : { type: 'failed', outcome: refused };
    if (refused !== undefined) return;
  }
}

export async function guardWatch(
  backend: Pick<KvBackend, 'watch'>,
  call: WatchCall,
  { access, recheck }: { readonly access: KeyAccess; readonly recheck: Recheck },
): Promise<WatchOutcome> {
  if (call.cursorOnly === true) return backend.watch(call);
  let sink: WatchSink | undefined;
  const outcome = await backend.watch({ ...call, begin: () => (sink = call.begin()) });
  if (outcome.type !== 'watching') return outcome;
  const close = (): void => {
    forget();
    outcome.close();
  };
  const check = (): void => {
    const refused = recheck();
    if (refused === undefined) return;
    close();
    sink?.end(refused);
  };
  const forget = access.onChange(check);
  // Access may have been lost while the watch was starting.
  check();
  return { type: 'watching', close };
}
