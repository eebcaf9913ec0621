/** Pages of a prefix delete that wait on their way to the log, on whole nodes in virtual time. */
import { vi } from 'vitest';
import { WriteWindow } from '../../../src/cluster/scheduler/write-window.ts';
import { put } from '../../core/kv/partition.ts';
import { started, write } from './backup-world.ts';
import { backendOf, deletePrefix, serviceWith } from './deposed-world.ts';
import { list } from './read-world.ts';
import { Nodes } from './world.ts';

/** Makes the next write wait on n1, until the returned function is called. */
export type Hold = (nodes: Nodes) => () => void;

export const holds = {
  'the write queue': () => {
    const full: WriteWindow[] = [];
    const hasRoom = vi.spyOn(WriteWindow.prototype, 'hasRoom').mockImplementation(function (this: WriteWindow) {
      if (full.length === 0) full.push(this);
      return !full.includes(this);
    });
    return () => hasRoom.mockRestore();
  },
  'the hold of a split': (nodes) => {
    const held: (() => void)[] = [];
    const stopObserving = nodes.replica('n1').split.observe({
      applied: () => undefined,
      charge: () => undefined,
      holds: ({ proceed }) => held.push(proceed) > 0,
    });
    return () => {
      stopObserving();
      for (const proceed of held) proceed();
    };
  },
  'the catch-up meter': (nodes) => {
    const { catchUp } = nodes.replica('n1');
    const held: (() => void)[] = [];
    const spies = [
      vi.spyOn(catchUp, 'isMetering', 'get').mockReturnValue(true),
      vi.spyOn(catchUp, 'holds').mockImplementation(({ proceed }) => held.push(proceed) > 0),
    ];
    return () => {
      for (const spy of spies) spy.mockRestore();
      for (const proceed of held) proceed();
    };
  },
  'the queued proposals': (nodes) => nodes.replica('n1').writeHold.begin(() => undefined)!,
} satisfies Record<string, Hold>;

/** A smaller page would pass the write queue as a light write. */
export const pageKeys = Array.from({ length: 20 }, (_, index) => `p/${index}`);

export async function startWithKeys(): Promise<Nodes> {
  const nodes = await Nodes.start();
  await nodes.lead('n1');
  await writeKeys(nodes, 'n1', 'old');
  await nodes.run(50);
  return nodes;
}

async function writeKeys(nodes: Nodes, at: string, value: string): Promise<void> {
  for (const key of pageKeys) await write(nodes, at, put(key, value));
}

async function countKeys(nodes: Nodes): Promise<number> {
  return (await list(nodes, 'n3', 'p/')).split(' ').filter((value) => value === 'new').length;
}

/**
 * n2 delegates a page to n1, where it waits. n1 freezes, the delete succeeds under a new leader, and the keys are written
 * again. Then n1 thaws and leads again, and the page goes on.
 */
export async function deleteWithHeldPage(hold: Hold): Promise<{ outcome: unknown; appended: number; keys: number }> {
  const nodes = await startWithKeys();
  const release = hold(nodes);
  await nodes.run(1);
  const deleting = deletePrefix(nodes, 'n2');
  await nodes.run(100);
  nodes.node('n1').pause();
  const { outcome } = await nodes.done(deleting);
  await writeKeys(nodes, 'n2', 'new');
  nodes.node('n1').resume();
  await nodes.until(() => !nodes.replica('n1').leads);
  const leader = await nodes.lead('n1');
  const { lastIndex } = leader.status();
  release();
  await nodes.run(200);
  return { outcome, appended: leader.status().lastIndex - lastIndex, keys: await countKeys(nodes) };
}

/** n2 lists a page itself, and its delete is delayed until a retry has succeeded and the keys are written again. */
export async function deleteWithDelayedPage(): Promise<{ outcomes: string[]; keys: number }> {
  const nodes = await startWithKeys();
  let deliver!: () => Promise<unknown>;
  const delayed = serviceWith(nodes, 'n2', {
    delegate: () => Promise.resolve('declined'),
    execute(request, options) {
      if (request.type !== 'write') return backendOf(nodes, 'n2').execute(request, options);
      deliver = () => backendOf(nodes, 'n2').execute(request, options);
      return Promise.resolve({ type: 'unknown', partition: options.partition!, detail: 'the connection was lost' });
    },
  });
  const first = await nodes.done(deletePrefix(nodes, 'n2', delayed));
  const retry = await nodes.done(deletePrefix(nodes, 'n3'));
  await writeKeys(nodes, 'n1', 'new');
  await nodes.done(started(nodes, 'n2', deliver()));
  return { outcomes: [first.outcome.type, retry.outcome.type], keys: await countKeys(nodes) };
}
