import { useEffect, useRef, useState } from 'preact/hooks';
import { request } from '../api/http.ts';
import { formatBytes } from '../format.ts';
import { download } from '../ui/download.ts';
import { Button, Check, ErrorNote, Panel } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';

export function BackupPanel() {
  const [withCredentials, setWithCredentials] = useState(true);
  const [progress, setProgress] = useState('');
  const running = useRef<AbortController | undefined>(undefined);
  const action = useAction();
  const cancel = (): void => running.current?.abort();
  useEffect(() => cancel, []);

  async function start(): Promise<void> {
    const { signal } = (running.current = new AbortController());
    setProgress('Starting…');
    try {
      const { name, content } = await fetchBackup(withCredentials, signal, (bytes) =>
        setProgress(`${formatBytes(bytes)} received`),
      );
      download(content, name);
      setProgress(`Downloaded ${name}, ${formatBytes(content.size)}`);
    } catch (error) {
      setProgress(signal.aborted ? 'Cancelled' : '');
      if (!signal.aborted) throw error;
    }
  }

  return (
    <Panel title="Backup">
      <div class="padded stack">
        <p class="muted">
          A consistent copy of all keys except leased ones. Writes pause briefly when it starts. Stay on this page until
          it ends, or use <code>flotilla backup</code> for a large store.
        </p>
        <div class="row">
          <Button busy={action.busy} onClick={() => action.run(start)}>
            Download backup
          </Button>
          <Check checked={withCredentials} onToggle={setWithCredentials}>
            Include roles and token hashes
          </Check>
          <span class="muted grow end" role="status" aria-busy={action.busy}>
            {progress}
          </span>
          {action.busy && <Button onClick={cancel}>Cancel</Button>}
        </div>
        <ErrorNote error={action.error} />
      </div>
    </Panel>
  );
}

/** A link cannot send the token, so the file is fetched first. The node aborts a failed backup, which then rejects. */
async function fetchBackup(withCredentials: boolean, signal: AbortSignal, onProgress: (bytes: number) => void) {
  const response = await request(`/v1/backup?credentials=${String(withCredentials)}`, { signal, timeoutMs: null });
  const name = /filename="(.+)"/.exec(response.headers.get('Content-Disposition') ?? '')?.[1] ?? 'flotilla.ndjson.gz';
  let bytes = 0;
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, next) {
      onProgress((bytes += chunk.length));
      next.enqueue(chunk);
    },
  });
  try {
    return { name, content: await new Response(response.body?.pipeThrough(counter)).blob() };
  } catch (error) {
    throw new Error('The backup was interrupted, so no file was saved. The node’s log may say why.', { cause: error });
  }
}
