/** The `@example` of every public method compiles against the published types, and runs on a new store of its own. */
import ts from 'typescript';
import { describe, expect, it } from 'vitest';
import { compile, examplesOf } from './examples.ts';
import { publicMethods } from './public-methods.ts';
import { expectedOutput, run } from './run.ts';
import { setups, surroundingsFor } from './setups.ts';

const methods = publicMethods();
const examples = methods.flatMap(examplesOf);

it('compiles every example in strict mode', () => {
  const diagnostics = ts.getPreEmitDiagnostics(compile(examples));
  expect(diagnostics.map((one) => ts.formatDiagnostic(one, ts.createCompilerHost({})))).toEqual([]);
});

it('has setups only for methods that exist', () => {
  const names = new Set(methods.flatMap(({ name }) => [name, name.split('.')[0]]));
  expect(Object.keys(setups).filter((name) => !names.has(name))).toEqual([]);
});

describe('runs, and prints what its comments say', () => {
  for (const { method, code } of examples) {
    it(method.name, async () => {
      const printed = await run(code, await surroundingsFor(method.name));
      expect(printed, code).toEqual(expectedOutput(code));
    });
  }
});
