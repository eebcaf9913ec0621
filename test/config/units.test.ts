/** Sizes and durations take units wherever a setting is given, and every value that Flotilla prints can be typed. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { loadConfiguration, type ConfigurationResult } from '../../src/config/configuration.ts';
import { parseDuration, parseSize } from '../../src/config/quantities.ts';
import { formatDefault, formatRange } from '../../src/config/reference-text.ts';
import { configKeys, environmentName } from '../../src/config/schema.ts';
import { withUnit } from '../../src/config/units.ts';
import { readValue } from '../../src/config/values.ts';
import { runInProcess } from '../cli/in-process.ts';

const directory = mkdtempSync(join(tmpdir(), 'flotilla-config-units-'));
const file = join(directory, 'node.json');
afterAll(() => rmSync(directory, { recursive: true }));

const sample = JSON.parse(readFileSync(new URL('../../config/node-1.json', import.meta.url), 'utf8')) as object;

type Entries = readonly (readonly [path: string, value: unknown])[];

function loadText(content: string): ConfigurationResult {
  writeFileSync(file, content);
  return loadConfiguration({ file, flags: [], environment: {} });
}

function inFile(entries: Entries): ConfigurationResult {
  const content = structuredClone(sample) as Record<string, unknown>;
  for (const [path, value] of entries) {
    const [first = '', second] = path.split('.');
    content[first] = second === undefined ? value : { ...(content[first] as object), [second]: value };
  }
  return loadText(JSON.stringify(content));
}

function inFlags(entries: Entries): ConfigurationResult {
  const flags = entries.map(([path, value]) => ({ name: '--set', path, text: String(value) }));
  return loadConfiguration({ file: undefined, flags, environment: {} });
}

function inVariables(entries: Entries): ConfigurationResult {
  const environment = Object.fromEntries(entries.map(([path, value]) => [environmentName(path), String(value)]));
  return loadConfiguration({ file: undefined, flags: [], environment });
}

function valuesOf(result: ConfigurationResult): Record<string, unknown> {
  if (result.type === 'bad') throw new Error(result.problems.join('\n'));
  return Object.fromEntries(result.settings.map(({ path, value }) => [path, value]));
}

const problemsOf = (result: ConfigurationResult) => (result.type === 'bad' ? result.problems.join('\n') : 'accepted');

const size = 'storage.blockCacheBytes';
const rate = 'backup.bytesPerSecondMax';
const duration = 'scrub.everyMs';

describe.each([
  ['a file', inFile],
  ['a flag', inFlags],
  ['a variable', inVariables],
])('in %s', (_, load) => {
  it.each([
    [size, '64MiB', 64 * 2 ** 20],
    [size, ' 64 mib\r', 64 * 2 ** 20],
    [size, '64\u00a0MiB', 64 * 2 ** 20],
    [size, '64Mi', 64 * 2 ** 20],
    [size, '1.5GiB', 1536 * 2 ** 20],
    [size, '.5Gi', 512 * 2 ** 20],
    [size, '67108864 bytes', 64 * 2 ** 20],
    [size, '6.7108864e+07', 64 * 2 ** 20],
    [rate, '8MiB/s', 8 * 2 ** 20],
    [duration, '10s', 10_000],
    [duration, '10m', 600_000],
    [duration, '1.1s', 1100],
    [duration, '1h30m', 5_400_000],
    [duration, '2\u00a0min', 120_000],
    [duration, '0s', 0],
    [duration, '1500', 1500],
    [duration, 1500, 1500],
  ])('%s takes %j', (path, given, value) => {
    expect(valuesOf(load([[path, given]]))[path]).toBe(value);
  });

  it.each([
    [size, '10s', ': that is a duration'],
    [size, '10m', ': "m" is ambiguous, it could mean 1,000,000 or 1,048,576 bytes. Write 10MiB, or a number of bytes'],
    [size, '64 kB', ': "kB" is ambiguous, it could mean 1,000 or 1,024 bytes. Write 64KiB, or a number of bytes'],
    [size, '0.1GiB', ': that leaves a fraction of a byte. Use a whole number of a smaller unit'],
    [size, '1.00000000000000000001GiB', ': that leaves a fraction of a byte. Use a whole number of a smaller unit'],
    [size, '1,5GiB', ''],
    [size, '-1GiB', ''],
    [size, 'GiB', ''],
    [size, '8MiB/s', ''],
    [size, '9999TiB', ''],
    [duration, '64MiB', ': that is a size'],
    [duration, '5M', ': "M" is ambiguous, it could mean minutes or months'],
    [duration, '1 month', ': months and years vary in length, so write days (30d)'],
    [duration, '1500us', ': that leaves a fraction of a millisecond'],
    // A TTL would take this for seconds.
    [duration, '.5', ''],
    [duration, '31d', ''],
    ['raft.electionTicksMin', '10s', ''],
  ])('%s refuses %j', (path, given, cause) => {
    const problem = problemsOf(load([[path, given]])).replace(/ \(.*?\)/, '');
    expect(problem).toBe(`${path}: expected ${configKeys.get(path)!.expected}, found "${given}"${cause}`);
  });

  it('every default in the reference means that default', () => {
    const printed = referenceRows().filter(({ declaration }) => declaration.defaultText === undefined);
    const values = valuesOf(load(printed.map(({ path, defaultText }) => [path, defaultText])));
    for (const { path, declaration } of printed) expect(values[path], path).toEqual(declaration.default);
  });
});

/** What configuration.md and `flotilla config --describe` show. */
function referenceRows() {
  return [...configKeys].map(([path, declaration]) => {
    const defaultText = formatDefault(declaration).replaceAll('`', '');
    return { path, declaration, defaultText, rangeText: formatRange(declaration) };
  });
}

it('every bound in the reference means that bound', () => {
  for (const { path, declaration, rangeText } of referenceRows()) {
    const { type, minimum, maximum } = declaration.check;
    if (type !== 'integer') continue;
    const bounds = rangeText.split(' to ').map((text) => readValue(declaration, text));
    expect(bounds, path).toEqual([minimum, maximum]);
  }
});

it('every value that "flotilla config" prints means the same in a file, a flag and a variable', async () => {
  const { stdout } = await runInProcess(['config', '--set', `${size}=1.5GiB`, '--set', `${duration}=1h`]);
  const rows = stdout.trimEnd().split('\n');
  const printed = rows.map((row) => row.split(/ +/) as [string, string]);
  const entries = printed.map(([path, json]) => [path, JSON.parse(json) as unknown] as const);
  expect(Object.fromEntries(entries)).toMatchObject({ [size]: 1536 * 2 ** 20, [duration]: 3_600_000 });
  // A shell removes the quotes of a string.
  const words = printed.map(([path, json]) => [path, json.replace(/^"(.*)"$/, '$1')] as const);
  for (const result of [inFile(entries), inFlags(words), inVariables(words)]) {
    expect(valuesOf(result)).toEqual(Object.fromEntries(entries));
  }
});

it('a setting takes units exactly if its name has one', () => {
  for (const [path, { unit, reads }] of configKeys) {
    const named = /bytes/i.test(path) ? 'bytes' : path.includes('Ms') ? 'milliseconds' : undefined;
    expect(unit, path).toBe(named);
    expect(reads === 'rate', path).toBe(/bytesPerSecond/i.test(path));
  }
});

it('an error quotes the value that has won, not an earlier one with a unit', () => {
  const result = inFlags([
    [duration, '10s'],
    [duration, '-1'],
  ]);
  expect(problemsOf(result)).toMatch(/expected a duration from 0 to 30 d \(.* milliseconds\), found -1$/);
});

it.each(['64MiB', '10 s'])('a file with %s outside quotes is told to add them', (text) => {
  expect(problemsOf(loadText(`{ "raft": { "tickMs": ${text} } }`))).toContain(
    'double quotes around a value with a unit',
  );
});

describe('for any input', () => {
  const options = { seed: 1, numRuns: 500 };

  it('a value is read back as it was printed, and never as the other kind', async () => {
    const factor = fc.constantFrom(1, 1000, 1024, 60_000, 2 ** 20, 3_600_000, 86_400_000, 2 ** 30);
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 900 }), factor, (count, multiple) => {
        const value = count * multiple;
        expect(parseSize(withUnit(value, 'bytes'))).toEqual({ type: 'ok', value });
        expect(parseDuration(withUnit(value, 'milliseconds'))).toEqual({ type: 'ok', value });
        expect(parseSize(withUnit(value, 'milliseconds'))).toEqual({ type: 'bad', cause: 'that is a duration' });
        expect(parseDuration(withUnit(value, 'bytes'))).toEqual({ type: 'bad', cause: 'that is a size' });
      }),
      options,
    );
  });

  it('text is at most one of a size and a duration, and then a whole number', async () => {
    const parts = fc.constantFrom(
      '0',
      '1',
      '25',
      '.',
      '.5',
      ' ',
      '-',
      'e',
      'm',
      'M',
      'i',
      'B',
      'Ki',
      's',
      'h',
      'P',
      'T',
    );
    await fc.assert(
      fc.property(fc.string({ unit: parts, maxLength: 4 }), (text) => {
        const values = [parseSize(text), parseDuration(text)].flatMap((one) => (one.type === 'ok' ? one.value : []));
        expect(values.length).toBeLessThan(2);
        expect(values.every((value) => Number.isInteger(value) && value >= 0)).toBe(true);
      }),
      { ...options, numRuns: 5000 },
    );
  });
});
