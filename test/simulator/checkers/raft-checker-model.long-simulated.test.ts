/** The checker accepts long valid histories that use every feature. */
import { expect, it } from 'vitest';
import { RaftModel } from './raft-model.ts';
import { partition } from './raft-script.ts';

it('valid histories break no rule', () => {
  const sum: Record<string, number> = { committed: 0 };
  for (let seed = 1; seed <= 12; seed += 1) {
    const model = new RaftModel(seed);
    try {
      for (let step = 0; step < 3000; step += 1) model.step();
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    }
    sum['committed'] = (sum['committed'] ?? 0) + model.history.checker.committed(partition);
    for (const [name, count] of Object.entries(model.done)) sum[name] = (sum[name] ?? 0) + count;
  }
  for (const [name, count] of Object.entries(sum)) expect({ name, often: count > 20 }).toEqual({ name, often: true });
});
