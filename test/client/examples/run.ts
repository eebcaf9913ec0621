/** Runs an example, and compares what it prints with its `// =>` comments. */
import { format } from 'node:util';
import ts from 'typescript';
import { expect } from 'vitest';
import type { Scope } from './scope.ts';

export interface Surroundings {
  readonly scope: Scope;
  /** The example's paths that start with `./` lead here. */
  readonly directory: string;
  /** The real address of each `localhost:PORT` in the example. */
  readonly addresses: Readonly<Record<string, string>>;
}

const AsyncFunction = (async () => undefined).constructor as new (
  ...parametersAndBody: string[]
) => (...values: unknown[]) => Promise<void>;

/** Returns the lines that the example has printed. */
export async function run(code: string, surroundings: Surroundings): Promise<string[]> {
  // Imports become `require`, which a function may contain.
  const compilerOptions = { target: ts.ScriptTarget.ESNext, module: ts.ModuleKind.CommonJS };
  const { outputText } = ts.transpileModule(relocated(code, surroundings), { compilerOptions });
  const modules = new Map<string, unknown>();
  for (const { fileName } of ts.preProcessFile(code).importedFiles) {
    modules.set(fileName, { __esModule: true, ...((await import(fileName)) as object) });
  }
  const printed: string[] = [];
  const names = {
    ...surroundings.scope,
    console: { log: (...values: unknown[]) => printed.push(format(...values)) },
    require: (name: string) => modules.get(name),
    exports: {},
  };
  // The inner function lets an example declare a `store` of its own.
  const body = `'use strict'; await (async () => {\n${outputText}\n})();`;
  await new AsyncFunction(...Object.keys(names), body)(...Object.values(names));
  return printed;
}

/** Each `// =>` comment is one printed line, in which `…` stands for any text. */
export function expectedOutput(code: string): unknown[] {
  return [...code.matchAll(/\/\/ => (.*)/g)].map(([, line = '']): unknown => {
    if (!line.includes('…')) return line;
    const parts = line.split('…').map((part) => part.replaceAll(/\W/g, '\\$&'));
    return expect.stringMatching(new RegExp(`^${parts.join('.*')}$`));
  });
}

function relocated(code: string, { directory, addresses }: Surroundings): string {
  return code
    .replaceAll("'./", () => `${JSON.stringify(directory)} + '/`)
    .replaceAll(/localhost:\d+/g, (address) => {
      const real = addresses[address];
      if (real === undefined) throw new Error(`No node of this test stands for ${address}. Start one in setups.ts.`);
      return real;
    });
}
