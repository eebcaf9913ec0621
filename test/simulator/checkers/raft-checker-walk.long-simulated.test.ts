/** Three real replicas, driven at random, pass the checker unless their disks misbehave. */
import { describe, expect, it } from 'vitest';
import { partition } from './raft-script.ts';
import { type DiskFault, CheckedReplicas } from './checked-replicas.ts';
import { Violation } from '../../tools/simulator/violation.ts';

const seeds = Array.from({ length: 12 }, (_, i) => i + 1);

describe('real replicas', () => {
  it('break no rule', async () => {
    let [elections, committed, crashes] = [0, 0, 0];
    for (const seed of seeds) {
      const replicas = await CheckedReplicas.walk({ seed, steps: 4000 });
      elections += replicas.checker.counts.elections;
      committed += replicas.checker.committed(partition);
      crashes += replicas.crashes;
    }
    expect(elections).toBeGreaterThan(2 * seeds.length);
    expect(committed).toBeGreaterThan(20 * seeds.length);
    expect(crashes).toBeGreaterThan(5 * seeds.length);
  });

  it('are caught when their disk reports writes as durable too early', async () => {
    expect(await someSeedBreaks('spoke too early', 'announces_early')).toBe(true);
  });

  it('are caught when their disk rolls back', async () => {
    expect(await someSeedBreaks('durable log', 'forgets')).toBe(true);
  });
});

async function someSeedBreaks(rule: string, fault: DiskFault): Promise<boolean> {
  for (const seed of seeds) {
    try {
      await CheckedReplicas.walk({ seed, steps: 4000, fault });
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      if (error.rule === rule) return true;
    }
  }
  return false;
}
