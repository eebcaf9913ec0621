/** Situations in which a watch of whole transactions must wait. Each returns what its reader was told. */
import { Logs } from './logs.ts';

/** Prepares `id` in partitions 1 and 2, and commits it at 1. */
export function commit(logs: Logs, id: string, atHome: string, atParticipant: string): void {
  logs.of(1).prepare(id, atHome);
  logs.of(2).prepare(id, atParticipant);
  logs.of(1).decide(id);
}

/** The third share is not watched, so only a round can show that the transaction is complete. */
export async function shareFinishedDuringRound(): Promise<string[]> {
  const logs = new Logs(3);
  const { told } = await logs.watch();
  for (const [at, key] of ['a', 'b', '_c'].entries()) logs.of(at + 1).prepare('T', key);
  logs.of(1).decide('T', 2);
  await logs.run();
  logs.of(2).finish('T');
  await logs.run();
  return told;
}

/** The round of T has asked partition 2 before U is prepared there. U's first share arrives while it waits for 3. */
export async function shareArrivedDuringRound(): Promise<string[]> {
  const logs = new Logs(3);
  const { told } = await logs.watch();
  logs.of(3).isLeaderSlow = true;
  commit(logs, 'T', 'a', '_b');
  await logs.run();
  commit(logs, 'U', 'c', 'd');
  await logs.run();
  logs.of(3).isLeaderSlow = false;
  await logs.run();
  logs.of(2).finish('U');
  await logs.run();
  return told;
}

/** T is acknowledged at its decision. The client then writes `ready`, which reaches partition 2 before T's finish. */
export async function writeBeforeFinish(): Promise<string[]> {
  const logs = new Logs();
  const { told } = await logs.watch();
  commit(logs, 'T', 'a', 'b');
  logs.of(2).put('ready');
  await logs.run();
  logs.of(2).finish('T');
  await logs.run();
  return told;
}

/** As above, but the watch reads it later, one entry at a time, while the leaders do not respond. */
export async function writeBeforeFinishInBacklog(): Promise<string[]> {
  const logs = new Logs();
  const { told } = await logs.watch();
  logs.pageEntriesMax = 1;
  logs.of(1).isLeaderSlow = true;
  commit(logs, 'T', 'a', 'b');
  logs.of(2).put('ready');
  logs.of(2).finish('T');
  await logs.run();
  return told;
}

/** T commits in two rounds. A write of its key reaches its home in between, and has to wait for U. */
export async function keyWrittenDuringTwoRounds(): Promise<string[]> {
  const logs = new Logs(3);
  const { told } = await logs.watch();
  const commitT = logs.of(2).issue('T', ['k']);
  logs.of(2).put('_other');
  commit(logs, 'U', 'a', 'b');
  logs.of(2).put('k');
  logs.of(3).prepare('T', 'c');
  commitT();
  logs.of(3).finish('T');
  logs.of(2).finish('U');
  logs.of(1).isDelayed = true;
  await logs.run();
  logs.of(1).isDelayed = false;
  await logs.run();
  return told;
}

/** T is acknowledged before U begins. Both are prepared in partition 3 before either is finished there. */
export async function transactionBeforeFinish(): Promise<string[]> {
  const logs = new Logs(3);
  const { told } = await logs.watch();
  for (const [id, home, key] of [
    ['T', 2, 'a'],
    ['U', 1, 'b'],
  ] as const) {
    logs.of(home).prepare(id, key);
    logs.of(3).prepare(id, key.toUpperCase());
    logs.of(home).decide(id);
  }
  for (const id of ['U', 'T']) logs.of(3).finish(id);
  for (const partition of [1, 2]) logs.of(partition).isDelayed = true;
  await logs.run();
  logs.of(1).isDelayed = false;
  await logs.run();
  logs.of(2).isDelayed = false;
  await logs.run();
  return told;
}

/** A key is written by T, then moves to a child, and is written again there while T still waits. */
export async function writeInChild(): Promise<string[]> {
  const logs = new Logs();
  const { told } = await logs.watch();
  commit(logs, 'T', 'a', 'b');
  logs.split(1).put('a');
  await logs.run();
  logs.of(2).finish('T');
  await logs.run();
  return told;
}

/** The listing reads partition 2 before T is prepared there, and partition 1 after T's decision. */
export async function listingWithinTransaction(): Promise<string[]> {
  const logs = new Logs();
  const { told } = await logs.list(() => commit(logs, 'T', 'a', 'b'));
  logs.of(2).finish('T');
  await logs.run();
  return told;
}

/** Partition 2 reports its position before T is prepared there, and partition 1 after T's decision. */
export async function startWithinTransaction(): Promise<string[]> {
  const logs = new Logs();
  logs.of(1).isLeaderSlow = true;
  const { told } = await logs.watch();
  commit(logs, 'T', 'a', 'b');
  logs.of(1).isLeaderSlow = false;
  await logs.run();
  logs.of(2).finish('T');
  await logs.run();
  logs.of(1).put('later');
  await logs.run();
  return told;
}

/** The watch is resumed after T, which is sent before the `ready` that precedes it in the log. */
export async function resumeAfterOvertaking(): Promise<string[]> {
  const logs = new Logs();
  const first = await logs.watch();
  commit(logs, 'T', 'a', 'b');
  logs.of(2).put('ready');
  logs.of(2).finish('T');
  await logs.run();
  first.close();
  return (await logs.watch({ from: first.cursors[0] })).told;
}

/** Partition 1 reports its position, and is then written before partition 2, which reports later. */
export async function writesBetweenPositions(logs: Logs): Promise<void> {
  logs.of(1).arePollsDelayed = true;
  logs.of(1).put('first');
  logs.of(2).put('second');
  logs.of(2).isLeaderSlow = false;
  await logs.run();
  logs.of(1).arePollsDelayed = false;
  await logs.run();
}

/** A watch resumes among two writes. Returns the events before the bookmark that ends its backlog. */
export async function resumeBetweenWrites(): Promise<string[]> {
  const logs = new Logs();
  const { cursor } = await logs.watch();
  logs.of(2).isLeaderSlow = true;
  const { told, bookmarks } = await logs.watch({ from: cursor });
  await writesBetweenPositions(logs);
  return told.slice(0, bookmarks[1] ?? 0);
}
