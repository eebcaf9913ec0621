/**
 * `flotilla import` has two kinds of input. A dump has whole keys, and is streamed in many writes. A tree has names,
 * and is deployed under a prefix in one transaction. This file tells them apart.
 */
import { isAddress } from '../../archive/stores/open-store.ts';
import type { Store } from '../../client/connect.ts';
import { ClusterCheck } from '../../libraries/import-export/cluster-check.ts';
import { InputError } from '../../libraries/import-export/input-error.ts';
import { InputFile } from '../../libraries/import-export/input-file.ts';
import type { RecordFormat } from '../../libraries/import-export/records.ts';
import { isArchive, withPoint } from '../backup/archive-input.ts';
import type { PointFlags } from '../backup/archive-options.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { definedOnly } from '../keys/run.ts';
import { withStore } from '../session/session.ts';
import { deploy } from './deploy/deploy-run.ts';
import { importDump, type DumpFlags } from './dump-run.ts';
import { refuseForeignFlags } from './foreign-flags.ts';
import { printProblem } from './print-problem.ts';
import { readDirectory, type DirectoryOptions } from './tree/directory.ts';
import { detect, holdsArchive } from './tree/read-tree.ts';
import type { Tree, TreeFormat } from './tree/tree.ts';

export interface ImportFlags extends Omit<DumpFlags, 'format'>, DirectoryOptions, LiteralFlags, PointFlags {
  readonly format?: RecordFormat | TreeFormat | undefined;
  readonly values?: boolean;
  /** False with `--no-atomic`, which is how a dump is always imported. */
  readonly atomic?: boolean;
}

export async function runImport(path: string, flags: ImportFlags): Promise<void> {
  await withStore(flags, async (store) => {
    // First, so that a wrong address or token shows before a long pipe is read.
    const cluster = await ClusterCheck.create(store, [flags.ifAbsent, flags.dryRun, flags.prune].includes(true));
    await refusePattern(store, flags.into, flags);
    try {
      await importPath({ store, cluster, path }, flags);
    } catch (error) {
      if (!(error instanceof InputError)) throw error;
      printProblem(path, error);
    }
  });
}

interface ImportRun {
  readonly store: Store;
  readonly cluster: ClusterCheck;
  readonly path: string;
}

async function importPath(run: ImportRun, flags: ImportFlags): Promise<void> {
  const { store, path } = run;
  const { at, cluster, prefixes, pauseTtls, format } = flags;
  if (await isTreeDirectory(path, flags)) {
    // Before any file is read, because a directory without a target is more likely a wrong path to an archive.
    if (flags.into === undefined) {
      throw new InputError(
        "There is no archive in it: it has no folder that is named by a cluster's id. To deploy its files, pass --into PREFIX.",
      );
    }
    return deployTree(run, readDirectory(path, flags), flags);
  }
  if (format === 'directory') throw new InputError('It is not a directory. Correct the path, or omit --format.');
  const isDocument = format === 'json' || format === 'yaml' || format === 'env';
  if (isDocument && (await isArchive(path))) throw new InputError(`--format ${format} needs a file. Omit it.`);
  const wanted = definedOnly({
    at,
    cluster,
    prefixes: prefixes.length === 0 ? undefined : prefixes.map((prefix) => Buffer.from(prefix)),
  });
  await withPoint(path, { ...wanted, isForRestore: false, pauseTtls }, async (point) => {
    const file = await InputFile.open(point?.path ?? path);
    const asDump = (advice?: string): Promise<void> => {
      const input = { path, file, advice, pointMs: point?.timeMs };
      return importDump(store, run.cluster, input, { ...flags, format: isDocument ? undefined : format });
    };
    try {
      if (!isDocument && (point !== undefined || format !== undefined)) return await asDump();
      const mayDeploy = flags.into !== undefined && prefixes.length === 0;
      const detected = await detect(file, path, { given: isDocument ? format : undefined, mayDeploy });
      await (detected.type === 'tree' ? deployTree(run, detected.tree, flags) : asDump(detected.advice));
    } finally {
      await file.close();
    }
  });
}

async function isTreeDirectory(path: string, { format, at, cluster }: ImportFlags): Promise<boolean> {
  if (isAddress(path) || !(await isArchive(path))) return false;
  if (format !== undefined) return format === 'directory';
  return at === undefined && cluster === undefined && !(await holdsArchive(path));
}

function deployTree({ store, cluster }: ImportRun, tree: Tree, flags: ImportFlags): Promise<void> {
  const { into, prefixes } = flags;
  if (prefixes.length > 0) {
    throw new InputError('--prefix selects keys of an export, and this is none. Name the target with --into alone.');
  }
  if (into === undefined) throw new InputError('It is no export, so its keys need a prefix. Pass --into PREFIX.');
  refuseForeignFlags(flags, tree.format === 'directory' ? 'directory' : 'document');
  return deploy(store, cluster, tree, { ...flags, into });
}
