import { expect, test } from 'vitest';
import type { InitialMemberState } from '../../../src/cluster/bootstrap/formation-messages.ts';
import { initialLevel } from '../../../src/cluster/bootstrap/formation-rules.ts';

const own = { supported: 2, promised: 2, active: 1 };

function founder(phase: 'prepared' | 'formed', promised: number, active = 1): InitialMemberState {
  return { phase, clusterId: 'c'.repeat(32), founding: '', nonce: '', levels: { supported: 2, promised, active } };
}

test('the coordinator counts promises, since a member may have prepared while it ran an older build', () => {
  expect(initialLevel(own, [founder('prepared', 2), founder('prepared', 2)])).toBe(2);
  expect(initialLevel(own, [founder('prepared', 2), founder('prepared', 1)])).toBe(1);
});

test("another member takes a formed member's level, since it may not have heard from everyone", () => {
  expect(initialLevel(own, [founder('formed', 2, 1)])).toBe(1);
  expect(initialLevel(own, [founder('formed', 2, 2)])).toBe(2);
});
