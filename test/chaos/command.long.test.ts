/** How `npm run chaos` fails. `test/process/failover/chaos.long.test.ts` has the runs with faults. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { runTool } from '../cli/program.ts';

const directory = mkdtempSync(join(tmpdir(), 'flotilla-chaos-command-'));
afterAll(() => rmSync(directory, { recursive: true }));

test('it says why it skips disk faults, and gives an aborted run no passing verdict', async () => {
  const words = ['chaos', '--faults', 'power cut', '--partitions', '1', '--rate', '20'];
  const { code, stdout } = await runTool(words, { environment: { PATH: directory } });
  expect(code).toBe(1);
  expect(stdout).toMatch(/verdict: FAILED\n$/);
  const reason = process.platform === 'linux' ? 'no C compiler (cc) was found' : 'disk faults require Linux';
  expect(stdout).toContain(`skipping power cut: ${reason}`);
});

test.each([
  ['is not JSON', 'text', ''],
  ['is too large to parse', `{"runs":1,"kinds":{}}${' '.repeat(9 * 1024 * 1024)}`, 'does not contain totals'],
])('it rejects a totals file that %s, in one line', async (_, content, problem) => {
  writeFileSync(join(directory, 'totals.json'), content);
  const { code, stderr } = await runTool(['chaos', '--totals', 'totals.json'], { cwd: directory });
  expect(code).toBe(1);
  expect(stderr).toMatch(/^flotilla: cannot read --totals totals\.json: .*\n$/);
  expect(stderr).toContain(problem);
});
