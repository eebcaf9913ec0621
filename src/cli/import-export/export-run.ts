/** `flotilla export`. After a failure the last line is missing, which lets import detect it. */
import type { Store } from '../../client/connect.ts';
import { ExportWriter } from '../../client/import-export/export-format.ts';
import { exportRecords } from '../../client/import-export/exporter.ts';
import { print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { isStream, writeAtomically, writeStream, type Write } from '../terminal/output-file.ts';
import { ProgressBar } from '../terminal/progress.ts';
import { countOf } from '../terminal/report.ts';
import { WriteFailure } from '../terminal/write-failure.ts';

export interface ExportFlags extends ClientFlags {
  readonly output?: string;
}

interface Counts {
  readonly keys: number;
  readonly leasedKeys: number;
}

/** Lines are collected up to this length before they are written. */
const writeCharacters = 64 * 1024;

export async function runExport(prefixes: readonly string[], flags: ExportFlags): Promise<void> {
  const { output = '-' } = flags;
  await withStore(flags, async (store) => {
    if (output === '-' || output === '/dev/stdout') return exportTo(print, store, prefixes);
    const fill = (write: Write): Promise<Counts> =>
      exportTo((text) => write(Buffer.from(text)).then(() => true), store, prefixes);
    try {
      const counts = await ((await isStream(output)) ? writeStream : writeAtomically)(output, fill);
      return await printLines(flags, counts, [`exported ${countOf(counts.keys, 'key')}`]);
    } catch (error) {
      throw (error as NodeJS.ErrnoException).errno === undefined ? error : new WriteFailure(output, error);
    }
  });
}

/** `write` resolves to false once the reader has gone. */
async function exportTo(
  write: (text: string) => Promise<boolean>,
  store: Store,
  prefixes: readonly string[],
): Promise<Counts> {
  const writer = new ExportWriter();
  // On a terminal, the bar would mix with the export. At a pipe, it could mix with the next command's output.
  const progress = write === print ? undefined : new ProgressBar({ label: 'Exporting', unit: 'keys' });
  let text = writer.header();
  let leasedKeys = 0;
  try {
    for await (const record of exportRecords(store, prefixes, () => (leasedKeys += 1))) {
      text += writer.record(record);
      progress?.add(1);
      if (text.length < writeCharacters) continue;
      if (!(await write(text))) return { keys: writer.keys, leasedKeys };
      text = '';
    }
    await write(text + writer.trailer());
  } finally {
    progress?.clear();
  }
  if (leasedKeys > 0) printNotice(`Leases are not carried over: omitted ${countOf(leasedKeys, 'leased key')}.`);
  return { keys: writer.keys, leasedKeys };
}
