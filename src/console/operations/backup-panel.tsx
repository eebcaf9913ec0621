import { useState } from 'preact/hooks';
import { request } from '../api/http.ts';
import { formatBytes } from '../format.ts';
import { download } from '../ui/download.ts';
import { Button, Check, Panel } from '../ui/parts.tsx';
import { useStartTask, type Progress } from '../ui/task.ts';

export function BackupPanel() {
  const [withCredentials, setWithCredentials] = useState(true);
  const startTask = useStartTask();

  async function run({ signal, report }: Progress): Promise<void> {
    const onProgress = (bytes: number): void => report(`No file has been saved. Received ${formatBytes(bytes)}.`);
    onProgress(0);
    const { name, content } = await fetchBackup(withCredentials, signal, onProgress).finally(() =>
      signal.throwIfAborted(),
    );
    download(content, name);
    report(`Downloaded ${name}, ${formatBytes(content.size)}.`);
  }

  return (
    <Panel title="Backup">
      <div class="padded stack">
        <p class="muted">
          A consistent copy of all keys except leased ones. Writes pause briefly when it starts. Keep this tab open
          until it ends, or use <code>flotilla backup</code> for a large store.
        </p>
        <div class="row">
          <Button onClick={() => startTask({ title: 'Backup', isRead: true, run })}>Download backup</Button>
          <Check checked={withCredentials} onToggle={setWithCredentials}>
            Include roles and token hashes
          </Check>
        </div>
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
    const content = await new Response(response.body?.pipeThrough(counter)).blob();
    // A proxy can end an aborted response as if it were whole. Only a whole file ends with gzip's checksum.
    await content.stream().pipeThrough(new DecompressionStream('gzip')).pipeTo(new WritableStream(), { signal });
    return { name, content };
  } catch (error) {
    throw new Error('The backup was interrupted, so no file was saved. The node’s log may say why.', { cause: error });
  }
}
