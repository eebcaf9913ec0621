/**
 * Puts a quarantined directory back into service, for when too few healthy nodes are left to rebuild it.
 *
 * Safety: an intact quarantined directory is the final state of its replicas. The node has not voted or acknowledged
 * anything under their ids since, because it rejoins only with new ones. To Raft, the restored node was merely down.
 * That holds once: after the restored node has run, the source is stale, so it is marked and never restored again.
 *
 * The source is kept. While files are being installed, a journal keeps the node from starting, and running the command
 * again repeats the whole restore.
 */
import fs from 'node:fs';
import path from 'node:path';
import { readChecked, writeChecked } from '../../storage/directory/checked-file.ts';
import { StorageCorruption } from '../../storage/corruption.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { exists, prepareDirectory } from '../../storage/directory/data-directory.ts';
import { lockDirectory } from '../../storage/directory/directory-lock.ts';
import { isLiveCopy, openIdentity, ownerOf, type Owner } from '../../storage/directory/identity.ts';
import { databaseFiles, dataEntries, isDatabase, journalName, supersededName } from '../../storage/directory/layout.ts';
import {
  readQuarantineMarker,
  quarantinedDirectories,
  quarantineWithin,
} from '../../storage/directory/quarantine-directory.ts';
import { copyDurably, makeVerifiedCopy, type Repair } from './verified-copy.ts';

export interface UnquarantineOptions {
  readonly data: string;
  /** Default: the directory that was quarantined last. */
  readonly from?: string;
  readonly dryRun?: boolean;
  /** Allows moving another cluster's data out of the way. */
  readonly replace?: boolean;
  /** Accepts a risk that the offline checks cannot rule out. */
  readonly unsafe?: boolean;
}

export type Unquarantined =
  | {
      readonly type: 'verified' | 'restored';
      readonly source: string;
      readonly repair: Repair;
      readonly replacedTo?: string | undefined;
    }
  /** The data directory itself was a copy of a running node, and may now be used. */
  | { readonly type: 'copy_accepted' }
  | { readonly type: 'refused'; readonly problem: string };

const stagingName = 'unquarantine.tmp';
const restoredName = 'restored.json';

/** Rejects on errors of the environment, such as a running node or a full disk. It can then be run again. */
export async function unquarantine(options: UnquarantineOptions): Promise<Unquarantined> {
  const data = path.resolve(options.data);
  if (process.getuid?.() === 0 && exists(path.join(data, 'lock')) && fs.statSync(path.join(data, 'lock')).uid !== 0) {
    return refused('run this command as the user that runs the node, which could not use files restored by root');
  }
  const interrupted = interruptedSource(data);
  const current = readableOwner(data);
  if (interrupted === undefined && options.from === undefined && current !== undefined && isLiveCopy(data)) {
    return acceptCopy({ ...options, data }, current);
  }
  const source = options.from === undefined ? (interrupted ?? newestSource(data)) : path.resolve(options.from);
  if (source === undefined) return refused(`found no quarantined directory for ${data}; name one with --from`);
  const owner = readableOwner(source);
  if (owner?.formation.phase !== 'formed') return refused(`${source} has no intact identity.json of a cluster member`);
  prepareDirectory(data);
  if (fs.realpathSync(source) === fs.realpathSync(data)) return refused('--from and --data must differ');
  const unlock = await lockDirectory(data);
  try {
    return await restore({ ...options, data }, source, owner);
  } finally {
    await fs.promises.rm(path.join(data, stagingName), { recursive: true, force: true }).finally(unlock);
  }
}

async function restore(options: UnquarantineOptions, source: string, owner: Owner): Promise<Unquarantined> {
  const { data } = options;
  const journal = path.join(data, journalName);
  // With a journal, the data directory holds nothing but a partial copy.
  const isResumed = exists(journal);
  const problem =
    (isResumed ? undefined : targetProblem(options, owner)) ??
    (interruptedSource(data) === source ? undefined : sourceProblem(options, source));
  if (problem !== undefined) return refused(problem);
  const staging = path.join(data, stagingName);
  let repair: Repair;
  try {
    repair = await makeVerifiedCopy({ from: source, to: staging, owner });
  } catch (error) {
    if (!(error instanceof StorageCorruption)) throw error;
    return refused(
      `${source} is corrupt: ${error.message.replaceAll(staging, source)}. Unquarantine the other nodes: a majority ` +
        'rebuilds this one. If only a minority is intact, run "flotilla recover" there',
    );
  }
  if (options.dryRun === true) return { type: 'verified', source, repair };
  const marker = { kind: 'replaced', reason: `replaced by ${source}`, atStartup: true } as const;
  const holdsData = !isResumed && ownerOf(data)?.formation.phase === 'formed';
  const replacedTo = holdsData ? quarantineWithin(data, { marker, wallMs: Date.now() }) : undefined;
  writeChecked(journal, { source });
  install({ staging, data });
  writeChecked(path.join(source, restoredName), { at: new Date().toISOString() });
  fs.rmSync(journal);
  syncDirectory(data);
  return { type: 'restored', source, repair, replacedTo };
}

function targetProblem({ data, replace }: UnquarantineOptions, source: Owner): string | undefined {
  const current = readableOwner(data);
  const holdsFiles = dataEntries(data).some(
    (name) => isDatabase(name) && databaseFiles(path.join(data, name)).length > 0,
  );
  if (readQuarantineMarker(data) !== undefined || (current === undefined && holdsFiles)) {
    return `${data} is not fully quarantined yet: start the node once, stop it, and run this command again`;
  }
  if (current === undefined) return undefined;
  if (current.nodeId !== source.nodeId) return `${data} belongs to node ${current.nodeId}, not to ${source.nodeId}`;
  if (current.formation.phase !== 'formed') return undefined;
  if (source.formation.phase === 'formed' && source.formation.clusterId === current.formation.clusterId) {
    return `${current.nodeId} is already a member of its cluster again, so the quarantined data is out of date`;
  }
  if (replace === true) return undefined;
  return `${data} now belongs to another cluster. Stop all nodes and add --replace to move its data to a subdirectory`;
}

/** Start-up findings in markers that were written before `atStartup` existed. */
const startupReasons = /^LevelDB can't open |held a database and holds none now$/;

function sourceProblem({ unsafe }: UnquarantineOptions, source: string): string | undefined {
  if (exists(path.join(source, restoredName))) return `${source} was restored before, so it is out of date`;
  try {
    fs.accessSync(source, fs.constants.W_OK);
  } catch {
    return `${source} is not writable, so it cannot be marked as restored. Fix its permissions or mount it read-write`;
  }
  if (unsafe === true) return undefined;
  const marker = readQuarantineMarker(source);
  const isSuperseded = exists(path.join(source, supersededName));
  if (isSuperseded || marker?.kind === 'old copy' || /\.old-\d/.test(path.basename(source)) || isLiveCopy(source)) {
    return `${source} may be a stale copy that lacks acknowledged writes. If no newer data is left, add --unsafe`;
  }
  if (marker === undefined || marker.atStartup === true || startupReasons.test(marker.reason)) return undefined;
  return (
    `${source} was quarantined for a reason that offline checks cannot rule out (${marker.reason}), so it may hold ` +
    'wrong values. If the other nodes cannot form a majority without it, add --unsafe'
  );
}

async function acceptCopy({ data, unsafe, dryRun }: UnquarantineOptions, owner: Owner): Promise<Unquarantined> {
  if (unsafe !== true || dryRun === true) {
    return refused(
      `${data} is a copy of a node that had not stopped cleanly. If that node never ran after the copy was taken, ` +
        'accept the copy with --unsafe, without --dry-run',
    );
  }
  const identity = await openIdentity({ directory: data, nodeId: owner.nodeId, clusterName: owner.clusterName });
  try {
    identity.markStopped();
  } finally {
    await identity.close();
  }
  return { type: 'copy_accepted' };
}

/** Databases are installed file by file, because `log/` and `state/` may be volumes of their own. */
function install({ staging, data }: { readonly staging: string; readonly data: string }): void {
  const filesIn = (directory: string): readonly string[] =>
    dataEntries(directory).flatMap((name) =>
      isDatabase(name) ? databaseFiles(path.join(directory, name)).map((file) => path.join(name, file)) : name,
    );
  for (const name of filesIn(data)) fs.rmSync(path.join(data, name), { recursive: true });
  const databases = dataEntries(staging)
    .filter(isDatabase)
    .map((name) => path.join(data, name));
  for (const database of databases) prepareDirectory(database);
  for (const name of filesIn(staging)) {
    const [from, to] = [path.join(staging, name), path.join(data, name)];
    try {
      fs.renameSync(from, to);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error;
      copyDurably(from, to);
    }
  }
  for (const directory of [...databases, data]) syncDirectory(directory);
}

function interruptedSource(data: string): string | undefined {
  const journal = path.join(data, journalName);
  return exists(journal) ? (readChecked(journal) as { readonly source: string } | undefined)?.source : undefined;
}

/** Skips directories that were quarantined while the node waited to rejoin: they hold no data. */
function newestSource(data: string): string | undefined {
  const timeOf = (directory: string): string => directory.replace(/^.*\.[a-z]+-/, '');
  return quarantinedDirectories(data)
    .filter((directory) => !path.basename(directory).includes('.replaced-'))
    .toSorted((a, b) => timeOf(a).localeCompare(timeOf(b)))
    .findLast(
      (directory) => dataEntries(directory).length > 0 && readableOwner(directory)?.formation.phase !== 'unformed',
    );
}

function readableOwner(directory: string): Owner | undefined {
  try {
    return ownerOf(directory);
  } catch (error) {
    if (error instanceof StorageCorruption) return undefined;
    throw error;
  }
}

function refused(problem: string): Unquarantined {
  return { type: 'refused', problem };
}
