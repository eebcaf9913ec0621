/** `flotilla config --describe` documents every setting, including those that the manual omits. */
import { expect, it } from 'vitest';
import { configKeys } from '../../src/config/schema.ts';
import { runInProcess } from './in-process.ts';

const namesIn = (stdout: string): string[] => stdout.split('\n').filter((line) => /^\S/.test(line));

it('describes one setting with its value and source', async () => {
  const environment = { FLOTILLA_SCRUB_PIECE_BYTES: '1048576' };
  const lines = [
    'scrub.pieceBytes',
    '  Data hashed in one blocking step.',
    '  Default: 64KiB',
    '  Range:   1 KiB to 16 MiB',
    '  Value:   1MiB (FLOTILLA_SCRUB_PIECE_BYTES)',
  ];
  const result = await runInProcess(['config', '--describe', 'scrub.pieceBytes'], { environment });
  expect(result).toEqual({ code: 0, stdout: `${lines.join('\n')}\n`, stderr: '' });
});

it('describes a section and its settings, also those without a value', async () => {
  const { stdout } = await runInProcess(['config', '--describe', 'tls']);
  expect(namesIn(stdout)).toEqual(['tls', ...[...configKeys.keys()].filter((path) => path.startsWith('tls.'))]);
  expect(stdout).toContain('Value:   not set');
});

it('describes the labels for the name of one', async () => {
  expect(namesIn((await runInProcess(['config', '--describe', 'labels.zone'])).stdout)).toEqual(['labels']);
});

it('describes every setting in plain text if it gets no name', async () => {
  const { stdout } = await runInProcess(['config', '--describe']);
  expect(namesIn(stdout).filter((name) => configKeys.has(name))).toEqual([...configKeys.keys()]);
  expect(stdout).not.toMatch(/`|\]\(|undefined/);
});

it('suggests the nearest name for an unknown one', async () => {
  expect(await runInProcess(['config', '--describe', 'raft.tick'])).toEqual({
    code: 2,
    stdout: '',
    stderr: 'flotilla: unknown setting "raft.tick", did you mean raft.tickMs?\n',
  });
});
