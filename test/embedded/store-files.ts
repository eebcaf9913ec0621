/** The files by which a store is recognized, without a node. */
import fs from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { HostSocket } from '../../src/embedded/host-socket.ts';
import { PinnedStore, type StoreStamp } from '../../src/embedded/pinned-store.ts';
import { hostName, readHost, replaceFile, runPath } from '../../src/embedded/rendezvous.ts';
import { writeChecked } from '../../src/storage/directory/checked-file.ts';
import { scratchDirectory } from './application.ts';

export function pinnedDirectory(): { readonly directory: string; readonly stamp: StoreStamp } {
  const directory = join(scratchDirectory(), 'data');
  for (const name of ['log', 'state']) fs.mkdirSync(join(directory, name), { recursive: true });
  writeChecked(join(directory, 'identity.json'), { incarnation: 1, nonce: 'first' });
  const pinned = new PinnedStore(directory);
  onTestFinished(() => pinned.close());
  return { directory, stamp: pinned.check() };
}

/** Makes the directory that of another store. */
export function replaceLog(directory: string): void {
  fs.renameSync(join(directory, 'log'), `${directory}.log`);
  fs.mkdirSync(join(directory, 'log'));
}

/** A host that is ready, and closes each connection. */
export function announceHost(directory: string): void {
  const host = new HostSocket(directory, { directory, role: 'shared', isTakeover: false });
  onTestFinished(() => host.close());
  host.serve((socket) => socket.destroy());
}

/** A host with the record of a version before 0.9. `received` resolves with the bytes of its next connection. */
export function announceOldHost(directory: string): { close: () => void; received: () => Promise<string> } {
  const host = new HostSocket(directory, { directory, role: 'shared', isTakeover: false });
  onTestFinished(() => host.close());
  let onConnection = (socket: Socket): void => void socket.destroy();
  host.serve((socket) => onConnection(socket));
  replaceFile(runPath(directory, hostName), JSON.stringify({ ...readHost(directory), isSupported: undefined }));
  return {
    close: () => host.close(),
    received: () => new Promise((resolve) => (onConnection = (socket) => resolve(text(socket)))),
  };
}
