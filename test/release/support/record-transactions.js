/** The steps of `record.js` that leave transactions across partitions unfinished, in two and in three commit rounds. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { patchableCopy } from './builds.js';
import { until } from './record-level-2.js';

/**
 * A copy of the build whose nodes never send the transaction steps last given to `stall`, like a coordinator that has
 * crashed. The code that stores data is unchanged.
 */
export function stallableCopy(build, directory) {
  const copy = patchableCopy(build, directory);
  const [stalled, withheld] = ['stalled-steps', 'withheld-steps'].map((name) => join(directory, name));
  for (const file of [stalled, withheld]) writeFileSync(file, '');
  appendFileSync(
    join(copy, 'dist/server/service/transactions/resolver.js'),
    `
    import { appendFileSync, readFileSync } from 'node:fs';
    const { send } = Resolver.prototype;
    Resolver.prototype.send = function (partition, step, ...rest) {
      if (!readFileSync(${JSON.stringify(stalled)}, 'utf8').includes(step.step)) return send.call(this, partition, step, ...rest);
      for (const { serial } of step.ids ?? [step.id]) {
        appendFileSync(${JSON.stringify(withheld)}, step.step + (serial === undefined ? 3 : 2));
      }
      return new Promise(() => {});
    };`,
  );
  return {
    build: copy,
    // Overwritten in place, so that a node never reads an empty list.
    stall: (...steps) => writeFileSync(stalled, steps.join(' ').padEnd(100), { flag: 'r+' }),
    hasWithheld: (step, rounds) => readFileSync(withheld, 'utf8').includes(step + rounds),
  };
}

/**
 * For each state in which a transaction can be left, pairs of keys of different partitions that hold "before". They are
 * written by transactions, which gives their homes a commit horizon.
 */
export async function openAccounts(store) {
  const transactions = { finished: [], decided: [], prepared: [] };
  for (const [state, pairs] of Object.entries({ finished: 2, decided: 2, prepared: 3 })) {
    for (let pair = 0; pair < pairs; pair += 1) {
      const byPartition = new Map();
      for (let index = 0; byPartition.size < 2; index += 1) {
        const key = `account/${state}/${pair}/${index}`;
        byPartition.set((await store.cluster.locate(key)).partition, key);
      }
      transactions[state].push(...byPartition.values());
      await store.txn({ then: [...byPartition.values()].map((key) => ({ op: 'put', key, value: 'before' })) });
    }
  }
  return transactions;
}

/** Starts a transaction that writes "after" to each pair of keys, and stops each before another step. */
export async function stallTransactions(store, { finished, decided, prepared }, { stall, hasWithheld }) {
  // A transaction that compares a range takes three rounds.
  const { marks } = await store.page({ prefix: 'unchanged/', marks: true });
  const stopAt = async (step, rounds, keys) => {
    const then = keys.map((key) => ({ op: 'put', key, value: 'after' }));
    const running = store.txn({ then, ...(rounds === 3 && { ranges: marks }) });
    if (prepared.includes(keys[0])) running.catch(() => undefined);
    else await running;
    await until(() => hasWithheld(step, rounds));
  };
  // The participant fences this one at its home, and then cannot release its intent.
  stall('commit', 'abort');
  await stopAt('abort', 2, prepared.slice(4));

  const steps = ['abort', 'fence'];
  for (const [keys, inTwo, inThree] of [
    [finished, 'forget', 'forget'],
    [decided, 'finish', 'finish'],
    [prepared, 'commit', 'decide'],
  ]) {
    steps.push(inTwo, inThree);
    stall(...steps);
    await stopAt(inTwo, 2, keys.slice(0, 2));
    await stopAt(inThree, 3, keys.slice(2, 4));
  }
}
