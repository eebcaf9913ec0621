/** Runs small modules under V8's counters, and checks which lines of their sources are reported. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { coverageText } from '../../tools/simulator/coverage/coverage-text.ts';
import { addSample } from '../../tools/simulator/coverage/coverage.ts';
import { ModuleCoverage } from '../../tools/simulator/coverage/module-coverage.ts';
import { outlineOf } from '../../tools/simulator/coverage/outline.ts';
import { startRecorder, type Recorder } from '../../tools/simulator/coverage/recorder.ts';
import { readMeasuredModules } from '../../tools/simulator/coverage/sources.ts';

describe('the report', () => {
  let recorder: Recorder;
  let scripts = 0;
  beforeAll(async () => void (recorder = await startRecorder()));
  afterAll(() => recorder.stop());

  /** Loads the lines, and takes a sample after that and after each call. Returns the file's part of the report. */
  async function gapsAfter(lines: readonly string[], ...calls: readonly string[]): Promise<string[]> {
    const text = lines.join('\n');
    const compiled = stripTypeScriptTypes(text);
    const module = new ModuleCoverage('core/a', outlineOf('a.ts', text));
    const filename = `measured-${(scripts += 1)}`;
    const context = {};
    for (const [index, code] of [compiled, ...calls].entries()) {
      await runInNewContext(code, context, index === 0 ? { filename } : {});
      module.add((await recorder.take((url) => url === filename)).get(filename) ?? []);
    }
    const report = coverageText([module]);
    return report.slice(1, report.indexOf(''));
  }

  const sign = [
    'interface Erased {',
    '  readonly text: "🚢";',
    '}',
    'declare const absent: Erased;',
    '/** Each of these takes two code units: 🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢🚢. */',
    'function sign(value: number): number {',
    '  if (value < 0) return -1;',
    '  if (value === 0) {',
    '    value += 1;',
    '    return 0;',
    '  }',
    '  return 1;',
    '}',
  ];

  test('names a function that was never called, at the lines of its source', async () => {
    expect(await gapsAfter(sign)).toEqual(['src/core/a.ts: 6 of 6 statements', '  functions: sign 6-13']);
  });

  test('joins consecutive statements, and finds one that shares its line with an executed one', async () => {
    expect(await gapsAfter(sign, 'sign(1)')).toEqual(['src/core/a.ts: 3 of 6 statements', '  lines: 7, 9-10']);
  });

  test('adds up the samples, although V8 resets its counts at each', async () => {
    expect(await gapsAfter(sign, 'sign(1)', 'sign(0)', '')).toEqual(['src/core/a.ts: 1 of 6 statements', '  lines: 7']);
    expect(await gapsAfter(sign, 'sign(1)', 'sign(0)', 'sign(-1)')).toEqual([]);
  });

  test('finds a rare branch of a function that has been optimized', async () => {
    const calls = ['for (let i = 1; i < 1e5; i += 1) sign(i)', 'sign(0)'];
    expect(await gapsAfter(sign, ...calls)).toEqual(['src/core/a.ts: 1 of 6 statements', '  lines: 7']);
  });

  test('finds the statements after an early return, also beyond an optional call', async () => {
    const lines = [
      'function early(value: number, notify?: () => void): number {',
      '  if (value === 1) return hoisted();',
      '  notify?.();',
      '  value += 1;',
      '  return value;',
      '  function hoisted(): number {',
      '    return 1;',
      '  }',
      '}',
    ];
    expect(await gapsAfter(lines, 'early(1)')).toEqual(['src/core/a.ts: 3 of 6 statements', '  lines: 3-5']);
  });

  test('covers methods, callbacks, and the code after an await that never ends', async () => {
    const lines = [
      'class Box {',
      '  #items: number[] = [];',
      '  async used(): Promise<void> {',
      '    this.#items.map((item) => item + 1);',
      '    await new Promise(() => undefined);',
      '    this.#items.pop();',
      '  }',
      '  unused(): void {',
      '    const inner = (): number => 1;',
      '    inner();',
      '  }',
      '  readonly curried = () => () => 1;',
      '}',
    ];
    expect(await gapsAfter(lines, 'void new Box().used()', 'new Box().curried()')).toEqual([
      'src/core/a.ts: 6 of 10 statements',
      '  functions: unused 8-11',
      '  lines: 4, 6, 12',
    ]);
  });

  test('marks the gaps that a safety comment governs', async () => {
    const lines = [
      '/** Safety: the whole function. */',
      'function guard(value: number): void {',
      '  if (value === 1) return;',
      '}',
      'function other(value: number): void {',
      '  if (value === 1) return;',
      '  if (value >= 0) {',
      '    // Safety: the rest of the block.',
      '    value += 10;',
      '    if (value === 2) return;',
      '  }',
      '  if (value === 3) return;',
      '}',
    ];
    expect(await gapsAfter(lines, 'guard(0), other(0)')).toContain('  lines: 3 [Safety], 6, 10 [Safety], 12');
  });
});

describe('the modules of a checkout', () => {
  function directoryWith(files: Readonly<Record<string, string>>): string {
    const root = mkdtempSync(join(tmpdir(), 'flotilla-coverage-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return root;
  }

  const checkout = {
    'src/core/kv/a.ts': 'export const a: number = 1;',
    'src/cluster/b.ts': 'export const b = 1;\nexport const c = 2;',
    'src/server/service/types.ts': 'export type T = 1;',
  };

  test('count as unexecuted if they were never loaded', () => {
    const modules = readMeasuredModules(directoryWith(checkout));
    addSample(modules, new Map([['core/kv/a', [{ start: 0, end: 19, executed: true }]]]));
    expect(coverageText(modules).slice(0, 9)).toEqual([
      'never executed:',
      'src/cluster/b.ts: 2 of 2 statements, never loaded',
      '  lines: 1-2',
      '',
      'statements executed:',
      'core/                    100.0%  1 of 1',
      '  kv/                    100.0%  1 of 1',
      'cluster/                   0.0%  0 of 2',
      'total                     33.3%  1 of 3',
    ]);
  });
});
