/** `flotilla backup ARCHIVE --list` and `--verify`. Neither contacts a cluster. */
import { isoTime } from '../../archive/names.ts';
import { listPoints, type ListedRow } from '../../archive/read/list.ts';
import { onlyCluster, ArchiveContents, withArchive } from '../../archive/read/contents.ts';
import { restorableAdvice, verify } from '../../archive/read/verify.ts';
import { notAWildcard, type LiteralFlags } from '../keys/pattern.ts';
import { exitCodes, line, print, printNotice, type ClientFlags } from '../session/session.ts';
import { formatCount, ProgressBar } from '../terminal/progress.ts';
import { countOf, usageExitCode } from '../terminal/report.ts';
import { reportingArchiveErrors } from './archive-input.ts';

export interface InspectFlags extends ClientFlags, LiteralFlags {
  readonly cluster?: string;
  readonly prefix?: string;
  /** In ms since 1970. */
  readonly from?: number;
}

export async function runList(location: string, { cluster, prefix, literal, from, json }: InspectFlags): Promise<void> {
  // Whether a key has the prefix would show only after the whole archive has been read.
  if (prefix?.includes('*') === true && literal !== true) {
    process.exitCode = usageExitCode;
    return printNotice(notAWildcard(prefix));
  }
  return reportingArchiveErrors(() =>
    withArchive(location, cluster, async (archive) => {
      const contents = await ArchiveContents.of(await onlyCluster(archive));
      if (json !== true) await print(columns('POINT', 'KIND', 'PUTS', 'DELETES'));
      const request = { fromMs: from, prefix: prefix === undefined ? undefined : Buffer.from(prefix) };
      for await (const row of listPoints(contents, request)) {
        if (row.type === 'corrupt') fail(row.message);
        if (!(await print(json === true ? line(row) : rowText(row)))) return;
      }
    }),
  );
}

export function runVerifyArchive(location: string, { cluster, json }: InspectFlags): Promise<void> {
  return reportingArchiveErrors(() =>
    withArchive(location, cluster, async ({ chosen }) => {
      for (const folder of chosen) {
        const contents = await ArchiveContents.of(folder);
        const progress = new ProgressBar({ label: 'Verifying', unit: 'files', total: contents.catalog.files.length });
        const { errors, strays, points } = await verify(contents, () => progress.add(1)).finally(() =>
          progress.clear(),
        );
        for (const name of strays) printNotice(`warning: ${folder.describe(name)} is not a file of the archive`);
        for (const { message } of errors) fail(message);
        const isIntact = errors.length === 0 && points.length > 0;
        if (!isIntact) fail(`${folder.describe()}: ${restorableAdvice(points.at(-1))}`);
        if (errors.length > 0 && points.at(-1) !== contents.catalog.files.at(-1)) {
          printNotice('Restart the backup process, which then takes a new base.');
        }
        const [oldest, newest] = [points[0], points.at(-1)].map((point) => point && isoTime(point.timeMs));
        const { clusterId } = folder;
        const summary = { clusterId, points: points.length, oldest, newest, corrupt: errors.map(({ file }) => file) };
        const text = `verified ${countOf(points.length, 'point')} of cluster ${clusterId} from ${oldest} to ${newest}\n`;
        if (json === true || isIntact) await print(json === true ? line(summary) : text);
      }
    }),
  );
}

function rowText(row: ListedRow): string {
  if (row.type === 'corrupt') return '';
  if (row.type === 'gap') return columns(row.time, `gap until ${row.until}`);
  const note = row.restorable ? '' : 'cannot be restored';
  if (row.type === 'current') return columns(row.time, 'current', '-', '-', note);
  return columns(row.time, row.type, formatCount(row.puts), row.type === 'base' ? '-' : formatCount(row.deletes), note);
}

/** The widths are fixed, so that rows appear as they are read. */
function columns(time: string, kind: string, puts = '', deletes = '', note = ''): string {
  return `${[time.padEnd(24), kind.padEnd(9), puts.padStart(11), deletes.padStart(9), note].join('  ').trimEnd()}\n`;
}

function fail(message: string): void {
  printNotice(message);
  process.exitCode = exitCodes.other;
}
