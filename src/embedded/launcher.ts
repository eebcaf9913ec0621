/**
 * The entry of the node's thread. It runs `worker.ts`, which the build has bundled into one script, with V8's code cache
 * of an earlier run. Compiling would otherwise take much of the time of an `open`. Because the script is read at once,
 * an install that replaces the package cannot break a running node. A module in the script runs only when it is
 * imported, and Express only at the first request outside the fast path, such as for a watch.
 *
 * Safety: the cache is code, so it is kept beside the script, where only those who could change the script can write.
 * V8 checks neither the source nor the cache's bytes, and crashes on the cache of another build of the same V8 version.
 * So the file starts with a checksum of all three. A cache that is missing, stale or cannot be written only costs time.
 */
import { hash } from 'node:crypto';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cachedDataVersionTag } from 'node:v8';
import { Script } from 'node:vm';
import { threadId } from 'node:worker_threads';
import { crc32 } from 'node:zlib';
import type * as worker from './worker.ts';

/**
 * Never called. The script requires these packages, but a tool that copies an application's files, as Next.js does,
 * sees only imports. Importing them at the start would load Node's CommonJS lexer, a tenth of the CPU time of an `open`.
 */
export const requiredPackages = (): unknown[] => [import('@node-rs/crc32'), import('classic-level'), import('pino')];

/** By then the first calls have run, so their functions are in the cache too. */
const saveAfterMs = 2000;
const checksumBytes = 4;

const scriptFile = fileURLToPath(new URL('./embedded-node.js', import.meta.url));
const source = fs.readFileSync(scriptFile);
const runtimeId = identifyRuntime();
/** Processes on different binaries do not replace each other's cache. */
const cacheFile = runtimeId === undefined ? undefined : join(dirname(scriptFile), `embedded-node.${runtimeId}.cache`);
const cachedData = readCache();
// The script is ASCII. The build wraps it in a function with the parameters of a CommonJS module.
const script = new Script(source.toString('latin1'), { filename: scriptFile, ...(cachedData && { cachedData }) });
let needsSaving = cachedData === undefined || script.cachedDataRejected === true;

const exported = {} as typeof worker;
const load = script.runInThisContext() as (exports: object, require: NodeJS.Require, filename: string) => void;
load(exported, createRequire(import.meta.url), scriptFile);
await exported.runThread({ onReady: saveCacheLater });

/**
 * Identifies the Node.js binary and V8's flags, or returns undefined if no cache may be used. V8's tag is not enough:
 * two releases of Node.js can have the same one. Hashing the binary would take longer than compiling, so its path, size
 * and time tell two builds of one version apart.
 */
function identifyRuntime(): string | undefined {
  // On these runtimes, saving a cache takes long or is not supported.
  if ('bun' in process.versions || 'deno' in process.versions) return undefined;
  try {
    const { versions, platform, arch, config, execPath } = process;
    // This link leads to the running binary even after an update has replaced the file.
    const { size, mtimeMs } = fs.statSync(platform === 'linux' ? '/proc/self/exe' : execPath);
    // The layers of a container image keep only whole seconds.
    const binary = [execPath, size, Math.floor(mtimeMs / 1000)];
    const identity = JSON.stringify([versions, platform, arch, config, binary, cachedDataVersionTag()]);
    return hash('sha256', identity).slice(0, 16);
  } catch {
    return undefined;
  }
}

function readCache(): Buffer | undefined {
  if (cacheFile === undefined) return undefined;
  try {
    const stored = fs.readFileSync(cacheFile);
    const data = stored.subarray(checksumBytes);
    return stored.readUInt32LE() === checksumOf(data) ? data : undefined;
  } catch {
    return undefined;
  }
}

function saveCacheLater(): void {
  setTimeout(saveCache, saveAfterMs).unref();
  process.prependOnceListener('exit', saveCache);
}

function saveCache(): void {
  if (!needsSaving || cacheFile === undefined) return;
  needsSaving = false;
  try {
    fs.accessSync(dirname(cacheFile), fs.constants.W_OK);
    const data = script.createCachedData();
    const checksum = Buffer.alloc(checksumBytes);
    checksum.writeUInt32LE(checksumOf(data));
    replaceCache(cacheFile, Buffer.concat([checksum, data]));
  } catch {
    // The next start compiles the script again.
  }
}

function replaceCache(file: string, bytes: Buffer): void {
  const temporary = `${file}.${process.pid}-${threadId}`;
  try {
    fs.writeFileSync(temporary, bytes, { mode: 0o644 });
    fs.renameSync(temporary, file);
  } finally {
    fs.rmSync(temporary, { force: true });
  }
}

function checksumOf(data: Buffer): number {
  return crc32(data, crc32(source, crc32(runtimeId ?? '')));
}
