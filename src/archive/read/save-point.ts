/** Turns one point of an archive into an ordinary backup file. Every file is verified before anything is restored. */
import { mkdtemp, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { BackupCredentials, BackupHeader } from '../../api/backup/format.ts';
import { errorMessage } from '../../base/errors.ts';
import { ArchiveError, ifArchiveError, ifUnreadable, isUnreadable } from '../archive-error.ts';
import type { ArchiveFolder } from '../archive-folder.ts';
import { isoTime, type ArchiveFile } from '../names.ts';
import { systemPorts, type ArchivePorts } from '../ports.ts';
import { candidatesFor, choosePoint, type Choice } from './choose.ts';
import { fold, type FoldedFile } from './fold.ts';
import { onlyCluster, ArchiveContents, withArchive, type OpenArchive } from './contents.ts';
import { newestIntact, restorableAdvice } from './verify.ts';

export interface PointRequest {
  readonly atMs: number | undefined;
  readonly clusterId: string | undefined;
  /** Omits all other keys. */
  readonly prefixes?: readonly Uint8Array[] | undefined;
  /** The header gets the archive's highest generation. */
  readonly isForRestore: boolean;
  /**
   * It gets the roles and tokens of the marker. With true, the other files are searched if the marker has none. That is
   * also done for a restore that has not chosen, if the marker is lost, so that the node can ask for the choice.
   */
  readonly credentials?: boolean | undefined;
  /** The TTLs are those at `atMs`. Otherwise they are those at the point, from which the reader counts the time. */
  readonly pauseTtls?: boolean | undefined;
  /** For temporary files, including the result. The caller deletes it. */
  readonly directory: string;
  readonly onFile?: (read: number, total: number) => void;
}

export interface SavedPoint {
  readonly path: string;
  readonly clusterId: string;
  readonly timeMs: number;
  readonly warnings: readonly string[];
}

export function savePoint(
  location: string,
  request: PointRequest,
  ports: ArchivePorts = systemPorts,
): Promise<SavedPoint> {
  return withArchive(location, request.clusterId, (archive) => saveChosen(archive, request, ports), ports);
}

async function saveChosen(archive: OpenArchive, request: PointRequest, { clock }: ArchivePorts): Promise<SavedPoint> {
  const contents = await ArchiveContents.of(await onlyCluster(archive));
  const earlier = await candidatesFor(contents, request.atMs, clock);
  const errors: ArchiveError[] = [];
  try {
    const { warnings: ofChoice, ...choice } = await choosePoint(contents, request.atMs, earlier);
    const warnings = [...ofChoice];
    const searches = request.credentials ?? (request.isForRestore && contents.marker === undefined);
    const credentials =
      contents.marker?.header.credentials ?? (searches ? await newestCredentials(contents, warnings) : undefined);
    const generation = request.isForRestore ? await highestGeneration(contents, archive.all, warnings) : undefined;
    const header = { ...(credentials && { credentials }), ...(generation !== undefined && { generation }) };
    const path = await saveFromAnyBase(contents, { ...request, ...choice, header }, errors);
    warnings.push(...errors.map(({ message }) => `${message} The same point was restored from an older base.`));
    return { path, clusterId: contents.folder.clusterId, timeMs: choice.point.timeMs, warnings };
  } catch (error) {
    if (!isUnreadable(error) || error.code === 'refused') throw error;
    if (!errors.includes(error)) errors.push(error);
    const newest = await newestIntact(contents, earlier.points, namesOf(errors));
    const message = [
      ...errors.map((one) => one.message),
      restorableAdvice(newest, request.atMs),
      ...(newest ? ['Pass that time with --at.'] : []),
    ].join(' ');
    throw new ArchiveError('corrupt', message, { file: error.file });
  }
}

type FoldRequest = PointRequest & Omit<Choice, 'warnings'> & { readonly header: Partial<BackupHeader> };

/** Adds the unreadable files to `errors`, and throws the last one if the point has no route without them. */
async function saveFromAnyBase(
  contents: ArchiveContents,
  request: FoldRequest,
  errors: ArchiveError[],
): Promise<string> {
  for (let route = contents.catalog.routeTo(request.point); ;) {
    try {
      return await save(contents, route, request);
    } catch (error) {
      errors.push(ifUnreadable(error));
      route = contents.catalog.without(namesOf(errors)).routeTo(request.point);
      if (route.length === 0) throw error;
    }
  }
}

async function save(contents: ArchiveContents, route: readonly ArchiveFile[], request: FoldRequest): Promise<string> {
  const { folder } = contents;
  const [root, ...rest] = route as [ArchiveFile, ...ArchiveFile[]];
  const misfitOf = (name: string) => (): Error => folder.corrupt(name, 'does not continue the file before it');
  async function* increments(): AsyncGenerator<FoldedFile> {
    let read = 0;
    for await (const [{ name }, openFile] of contents.read(rest)) {
      request.onFile?.(read++, route.length);
      yield { ...(await openFile()), misfit: misfitOf(name) };
    }
  }
  const base = async (): Promise<FoldedFile> => ({ ...(await folder.open(root.name)), misfit: misfitOf(root.name) });
  const path = join(request.directory, 'point.ndjson.gz');
  try {
    const directory = await mkdtemp(join(request.directory, 'newest-'));
    const output = await open(path, 'w', 0o600);
    try {
      const { prefixes, header } = request;
      // Otherwise the reader counts the time since the point, which includes the idle time.
      const idle = request.pauseTtls === true ? request.idle : undefined;
      for await (const chunk of fold({ base, increments: increments(), directory, prefixes, header, idle })) {
        await output.writeFile(chunk);
      }
    } finally {
      await output.close();
      await rm(directory, { recursive: true, force: true });
    }
    return path;
  } catch (cause) {
    const { errno, code } = cause as NodeJS.ErrnoException;
    if (errno === undefined && !String(code).startsWith('LEVEL_')) throw cause;
    const advice = 'Set TMPDIR to a directory with space for the restored data.';
    throw new ArchiveError(
      'unavailable',
      `Cannot write to ${request.directory}: ${errorMessage((cause as Error).cause ?? cause)}. ${advice}`,
      {
        cause,
      },
    );
  }
}

/** Safety: fencing tokens must rise above all that were issued since the point. */
async function highestGeneration(
  contents: ArchiveContents,
  all: readonly ArchiveFolder[],
  warnings: string[],
): Promise<number> {
  let generation = 1;
  const errors: ArchiveError[] = [];
  const skip = (error: unknown): undefined => void errors.push(ifArchiveError(error));
  // A cluster that was restored from this archive may have been backed up into it in turn.
  for (const folder of all) {
    const other = folder === contents.folder ? contents : await ArchiveContents.of(folder).catch(skip);
    if (other === undefined) continue;
    const { files } = other.catalog;
    for (const file of files.filter((one) => one.kind === 'base' || one === files.at(-1))) {
      const head = await other.headOf(file).catch(skip);
      generation = Math.max(generation, head?.header.generation ?? 0);
    }
  }
  const unread = errors.find(({ code }) => code !== 'corrupt');
  if (unread !== undefined) {
    warnings.push(
      `${unread.message} The point does not need it. Revisions continue above generation ${generation}, the highest in the other files.`,
    );
  }
  return generation;
}

/** Safety: a token that was revoked since the point must stay so. Bases have them, and increments in which they changed. */
async function newestCredentials(
  contents: ArchiveContents,
  warnings: string[],
): Promise<BackupCredentials | undefined> {
  for await (const [file, openFile] of contents.read(contents.catalog.files.toReversed())) {
    try {
      const opened = await openFile();
      const { credentials } = opened.header;
      if (credentials === undefined) {
        await opened.close();
        continue;
      }
      for await (const _ of opened.batches);
      warnings.push(`The newest roles and tokens in the archive are those of ${isoTime(file.timeMs)}.`);
      return credentials;
    } catch (error) {
      warnings.push(`${ifUnreadable(error).message} It may have revoked tokens.`);
    }
  }
  return undefined;
}

function namesOf(errors: readonly ArchiveError[]): ReadonlySet<string> {
  return new Set(errors.map(({ file = '' }) => file));
}
