import { expect, test } from 'vitest';
import { silentLogger } from '../../../../src/base/logger.ts';
import { AuditLog } from '../../../../src/server/service/auth/audit-log.ts';

test('a flood of one kind is counted, hides no other kind, and ends with its second', () => {
  const lines: object[] = [];
  const log = (fields: object | string): void => void lines.push(fields as object);
  const timers: (() => void)[] = [];
  const after = (_: number, callback: () => void) => (timers.push(callback), () => undefined);
  const clock = { monotonicMs: () => 0, wallMs: () => 0, after };
  const audit = new AuditLog({ logger: { ...silentLogger, info: log, warn: log }, clock, linesMax: 1 });
  for (let count = 0; count < 100; count += 1) audit.refusal('unauthenticated', 'read', {});
  audit.refusal('forbidden', 'write', { tokenId: 'a' });
  for (let count = 0; count < 11; count += 1) audit.change({ action: 'role.put', outcome: 'done' });
  for (const timer of timers.splice(0)) timer();
  audit.refusal('unauthenticated', 'read', {});
  expect(lines).toEqual([
    { audit: 'unauthenticated', action: 'read' },
    { audit: 'forbidden', action: 'write', tokenId: 'a' },
    ...Array.from({ length: 10 }, () => ({ audit: 'change', action: 'role.put', outcome: 'done' })),
    { audit: 'unauthenticated', suppressed: 99 },
    { audit: 'change', suppressed: 1 },
    { audit: 'unauthenticated', action: 'read' },
  ]);
  expect(audit.suppressed).toEqual({ change: 1, unauthenticated: 99, forbidden: 0 });
});
