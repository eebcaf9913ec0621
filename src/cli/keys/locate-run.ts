import { line, print, withStore, type ClientFlags } from '../session/session.ts';
import { table } from '../terminal/table.ts';

export async function runLocate(keys: readonly string[], flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const located = await Promise.all(keys.map(async (key) => ({ key, ...(await store.cluster.locate(key)) })));
    if (flags.json === true) return print(located.map(line).join(''));
    const rows = located.map(({ key, partition, leader, replicas }) => [
      key,
      String(partition),
      leader ?? 'none',
      replicas.join(','),
    ]);
    return print(`${table([['key', 'partition', 'leader', 'replicas'], ...rows]).join('\n')}\n`);
  });
}
