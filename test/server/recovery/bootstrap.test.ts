/** What `flotilla bootstrap` does with each state of a data directory. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { markDuplicate } from '../../../src/storage/directory/duplicate-marker.ts';
import { permitBootstrap } from '../../../src/server/recovery/bootstrap.ts';
import { hasPermit, writePermit } from '../../../src/storage/directory/bootstrap-permit.ts';
import { openIdentity } from '../../../src/storage/directory/identity.ts';
import { noteEmpty } from '../../../src/storage/directory/quarantine-directory.ts';

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-bootstrap-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

const open = (directory: string) => openIdentity({ directory, nodeId: 'n1' as NodeId, clusterName: 'dev' });

/** Each pause of the command counts as ten seconds, and runs `meanwhile`. */
function permit(directory: string, meanwhile: () => void = () => undefined) {
  let nowMs = 0;
  const after = (_delayMs: number, callback: () => void): (() => void) => {
    nowMs += 10_000;
    meanwhile();
    queueMicrotask(callback);
    return () => undefined;
  };
  return permitBootstrap(directory, { monotonicMs: () => nowMs, after });
}

test('it permits the running node, takes the permit back, and changes nothing the second time', async () => {
  const directory = newDirectory();
  const identity = await open(directory);
  const { nonce } = identity.identity();
  const form = (): void => {
    if (hasPermit(directory, nonce)) identity.saveFormation({ phase: 'formed', clusterId: 'c', founding: '' });
  };
  expect(await permit(directory, form)).toMatchObject({ type: 'formed', isNew: true });
  expect(hasPermit(directory, nonce)).toBe(false);
  expect(await permit(directory)).toMatchObject({ type: 'formed', isNew: false });
  await identity.close();
});

test('a permit that was left behind is void at the next start', async () => {
  const directory = newDirectory();
  const first = await open(directory);
  writePermit(directory, first.identity().nonce);
  await first.close();
  const second = await open(directory);
  expect(hasPermit(directory, second.identity().nonce)).toBe(false);
  await second.close();
});

test('it fails without a node, without the other members, and for a node that waits to rejoin', async () => {
  const directory = newDirectory();
  const failure = (pattern: RegExp) => ({ type: 'failed', reason: expect.stringMatching(pattern) as string });
  expect([await permit(directory), readdirSync(directory)]).toEqual([failure(/^no node has started/), []]);
  const identity = await open(directory);
  expect(await permit(directory)).toEqual(failure(/has not formed within/));
  noteEmpty(directory, 0, ['http://n2:1']);
  expect(await permit(directory)).toEqual(failure(/waiting to join an existing cluster/));
  expect(hasPermit(directory, identity.identity().nonce)).toBe(false);
  await identity.close();
});

test('it fails for a node of a duplicate cluster, with the reason of that node', async () => {
  const directory = newDirectory();
  const identity = await open(directory);
  identity.saveFormation({ phase: 'formed', clusterId: 'c', founding: '' });
  markDuplicate(directory, 'c', { nodeId: 'n2', clusterId: 'original' });
  expect(await permit(directory)).toEqual({
    type: 'failed',
    reason: expect.stringMatching(/^n1 is not serving: .*created a second cluster/) as string,
  });
  await identity.close();
});
