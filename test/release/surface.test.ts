/** Everything that a program written against the newest release can use is still there. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { workingTree } from './support/builds.js';
import { recordedFacts, surfaces } from './support/surface.js';
import { typeChanges } from './support/type-changes.ts';

/** Released facts that no longer hold. The changelog has the upgrade step of each. */
const changedOnPurpose = [/^flotilla (sim|mutants|chaos|check)( |$)/];

test.each(Object.entries(surfaces))('nothing released is missing: %s', async (name, describe) => {
  const current = new Set(await describe(workingTree));
  const released = recordedFacts(name);
  expect(released.length).toBeGreaterThan(10);
  expect(released.filter((fact) => !current.has(fact) && !changedOnPurpose.some((it) => it.test(fact)))).toEqual([]);
});

/** `client-package.long.test.ts` compares both packages with the newest release. */
test('the comparison of types reports each kind of break, and no addition', () => {
  const root = mkdtempSync(join(tmpdir(), 'flotilla-types-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const method = (name: string, signature: string) => `export declare class ${name} { #private; call${signature}; }`;
  /** The parameters and the result of a method, before and after. */
  const breaks = {
    NarrowerParameter: ['(key: string | Uint8Array): void', '(key: string): void'],
    RequiredParameter: ['(key?: string): void', '(key: string): void'],
    NewParameter: ['(): void', '(key: string): void'],
    RemovedParameter: ['(key?: string): void', '(): void'],
    RemovedOption: ['(options?: { a?: 1; b?: 1 }): void', '(options?: { a?: 1 }): void'],
    NewRequiredOption: ['(options: { a?: 1 }): void', '(options: { a?: 1; b: 1 }): void'],
    StricterOption: ['(options: { a?: 1 | undefined }): void', '(options: { a?: 1 }): void'],
    StricterArgument: ['(key?: string): void', '(...key: [] | [string]): void'],
    StricterVariant: ["(a: { op: 'x'; b?: 1 } | { op: 'y' }): void", "(a: { op: 'x' } | { op: 'y' }): void"],
    WritableList: ['(keys: readonly string[]): void', '(keys: string[]): void'],
    NarrowerConstraint: ['<K extends string | number>(key: K): void', '<K extends string>(key: K): void'],
    RemovedOverload: ['(a: 1): 1; call(a: string): 2', '(a: 1): 1'],
    WiderCallbackArgument: ['(run: (a: string) => void): void', '(run: (a: string | null) => void): void'],
    ChangedResult: ['(): Promise<{ a: string }>', '(): Promise<{ a: number }>'],
    WiderResult: ['(): Promise<{ a: 1 }>', '(): Promise<{ a: 1 } | undefined>'],
    OptionalField: ['(): AsyncIterable<{ a: 1 }>', '(): AsyncIterable<{ a?: 1 }>'],
    RemovedField: ['(): { a: 1; b: 1 }[]', '(): { a: 1 }[]'],
    ReadonlyResult: ['(): string[]', '(): readonly string[]'],
    RemovedCode: ["(): 'a' | 'b' | 'c'", "(): 'a' | 'b'"],
    ChangedVariant: ["(): { type: 'a'; a: 1 } | { type: 'b' }", "(): { type: 'a' } | { type: 'b' }"],
  };
  const additions = {
    WiderParameter: ['(key: string): void', '(key: string | URL, options?: { a?: 1 }): void'],
    NewOption: ['(options: { a?: 1 }): void', '(options: { a?: 1; b?: 1 }): void'],
    NewField: ['(): Promise<{ a: 1 }>', '(): Promise<{ a: 1; b: 1 }>'],
    NewCode: ["(): 'a' | 'b'", "(): 'a' | 'b' | 'c'"],
    RestParameter: ['(key?: string): void', '(...key: [] | [string | undefined]): void'],
    NewOverload: ['(a: 1): 1', '(a: string): 2; call(a: 1): 1'],
  };
  const others = ['export type Removed = 1; export declare class Value {}', 'export interface Value {}'];
  const [released, current] = others.map((text, version) => {
    const directory = join(root, `version-${version}`);
    const classes = Object.entries({ ...breaks, ...additions }).map(([name, both]) => method(name, both[version]!));
    mkdirSync(directory);
    writeFileSync(join(directory, 'package.json'), JSON.stringify({ exports: { '.': { types: './index.d.ts' } } }));
    writeFileSync(join(directory, 'index.d.ts'), [...classes, text].join('\n'));
    return directory;
  });
  const reported = typeChanges(released!, current!).map((change) => /^\. (\w+)/.exec(change)![1]);
  expect(new Set(reported)).toEqual(new Set([...Object.keys(breaks), 'Removed', 'Value']));
});
