/** The rules that the compiler doesn't know: shows that each of them refuses what it is there for, and lets the rest pass. */
import { fileURLToPath } from 'node:url';
import { ESLint, type Linter } from 'eslint';
import tseslint from 'typescript-eslint';
import { describe, expect, it } from 'vitest';

const root = fileURLToPath(new URL('..', import.meta.url));
const overrideConfigFile = `${root}config/eslint.config.js`;
const untyped = new ESLint({
  cwd: root,
  overrideConfigFile,
  overrideConfig: {
    ...tseslint.configs.disableTypeChecked,
    languageOptions: { parserOptions: { project: null } },
  } as Linter.Config,
});

/** The rules that a file with this content at this place would break. */
async function broken(eslint: ESLint, path: string, code: string): Promise<string[]> {
  const [result] = await eslint.lintText(code, { filePath: `${root}${path}` });
  const rules = (result?.messages ?? []).map((message) => message.ruleId ?? message.message);
  // A forbidden import of a higher layer often closes a cycle as well.
  return rules.includes('rooms/imports') ? rules.filter((rule) => rule !== 'rooms/cycles') : rules;
}

const uses = (source: string): string => `import { thing } from '${source}';\nthing();\n`;
const usesType = (source: string): string => `import type { Thing } from '${source}';\nexport type Same = Thing;\n`;

describe('the rooms', () => {
  it.each([
    ['core/raft/quorum.ts', 'node:fs'],
    ['core/raft/quorum.ts', '../kv/machine.ts'],
    ['core/raft/quorum.ts', '../config/config.ts'],
    ['core/raft/quorum.ts', '../base/logger.ts'],
    ['core/kv/machine.ts', '../raft/types.ts'],
    ['core/kv/machine.ts', 'classic-level'],
    // Applying a command must not depend on the feature level, which replicas learn at different times.
    ['core/kv/machine.ts', '../base/feature-levels.ts'],
    ['cluster/replica/replica.ts', '../storage/database.ts'],
    ['cluster/replica/replica.ts', '../node/node.ts'],
    ['storage/database.ts', '../raft/log.ts'],
    ['storage/database.ts', 'express'],
    ['storage/database.ts', '../replica/replica.ts'],
    ['cluster/replica/replica.ts', '../snapshot/snapshot-messages.ts'],
    ['network/transport/wire.ts', '../storage/keys.ts'],
    ['cluster/placement/ring.ts', '../../http/server.ts'],
    ['server/node/node.ts', '../http/server.ts'],
    ['server/http/server/server.ts', '../../node/node.ts'],
    ['server/http/server/server.ts', '../../raft/log.ts'],
    ['server/http/routes/keys.ts', '../../storage/keys.ts'],
    ['api/errors.ts', '../http/server.ts'],
    ['console/shell.tsx', '../service/kv-service.ts'],
    ['console/api/http.ts', 'node:http'],
    ['server/http/routes/page.ts', '../../console/route.ts'],
    ['client/client.ts', '../http/server.ts'],
    ['client/client.ts', '../cluster/router.ts'],
    ['testing/cluster.ts', '../node/node.ts'],
    ['cli/program.ts', '../node/node.ts'],
    ['main.ts', './storage/database.ts'],
    ['attic/old.ts', '../base/assert.ts'],
    ['core/raft/quorum.ts', '../../test/raft/cluster.ts'],
    ['core/raft/leader.ts', '../sim/mutants/load.ts'],
    ['storage/commit-queue.ts', '../sim/mutants/load.ts'],
    ['server/node/node.ts', '../sim/mutants/load.ts'],
    ['core/raft/quorum.ts', 'prom-client'],
    ['storage/commit-queue.ts', 'prom-client'],
    ['server/http/server/server.ts', 'prom-client'],
    ['server/http/routes/batch.ts', '../../kv/command.ts'],
    ['server/http/routes/batch.ts', '../../cluster/map/hash.ts'],
    ['server/http/routes/batch.ts', '../../cluster/routing/router.ts'],
    ['server/service/kv-service.ts', '../http/failure.ts'],
    ['cluster/routing/router.ts', '../../service/watch/hub.ts'],
    ['server/http/server/server.ts', '../../metrics/metrics.ts'],
    ['storage/group-commit.ts', '../metrics/ports.ts'],
    ['server/metrics/metrics.ts', '../http/server.ts'],
  ])('refuse src/%s the import of %s', async (path, source) => {
    expect(await broken(untyped, `src/${path}`, uses(source))).toEqual(['rooms/imports']);
  });

  it.each([
    ['a re-export', "export { thing } from '../storage/keys.ts';\n"],
    ['a re-export of everything', "export * from '../storage/keys.ts';\n"],
    ['a lazy import', "export const lazy = () => import('../storage/keys.ts');\n"],
    ['a type', usesType('../storage/keys.ts')],
    ['a type in place', "export type Key = import('../storage/keys.ts').Key;\n"],
  ])('see through %s', async (_, code) => {
    expect(await broken(untyped, 'src/cluster/replica/replica.ts', code)).toEqual(['rooms/imports']);
  });

  it.each([
    ['core/raft/quorum.ts', './types.ts'],
    ['core/raft/quorum.ts', '../base/assert.ts'],
    ['core/kv/machine.ts', '../base/bytes.ts'],
    ['cluster/replica/replica.ts', '../kv/machine.ts'],
    ['cluster/replica/replica.ts', 'node:perf_hooks'],
    ['storage/database.ts', '../raft/types.ts'],
    ['storage/database.ts', 'classic-level'],
    ['network/transport/wire.ts', '../config/config.ts'],
    ['cluster/placement/ring.ts', '../../replica/replica.ts'],
    ['server/node/node.ts', '../transport/wire.ts'],
    ['server/http/routes/keys.ts', '../../api/errors.ts'],
    ['server/http/application.ts', 'express'],
    ['cli/program.ts', '../testing/cluster.ts'],
    ['client/routing/leaders.ts', '../cluster/map/hash.ts'],
    ['main.ts', './node/node.ts'],
    ['cli/testing/sim.ts', '../sim/mutants/load.ts'],
    ['server/metrics/metrics.ts', 'prom-client'],
    ['main.ts', './metrics/metrics.ts'],
  ])('let src/%s import %s', async (path, source) => {
    expect(await broken(untyped, `src/${path}`, uses(source))).toEqual([]);
  });

  it('let storage, node and http have the types of what is counted', async () => {
    for (const path of ['src/storage/group-commit.ts', 'src/server/node/node.ts', 'src/server/http/application.ts']) {
      expect(await broken(untyped, path, usesType('../metrics/ports.ts'))).toEqual([]);
    }
  });
});

describe('import cycles', () => {
  // machine.ts imports command.ts, which imports byte-reader.ts.
  it.each([
    uses('./machine.ts'),
    "import './machine.ts';\n",
    "export { thing } from './machine.ts';\n",
    "import { type Thing } from './machine.ts';\nexport type Same = Thing;\n",
  ])('are refused: %s', async (code) => {
    expect(await broken(untyped, 'src/core/kv/byte-reader.ts', code)).toEqual(['rooms/cycles']);
  });

  it('are allowed for types, which are erased', async () => {
    expect(await broken(untyped, 'src/core/kv/byte-reader.ts', usesType('./machine.ts'))).toEqual([]);
  });
});

describe('sockets', () => {
  it.each([
    ['network/transport/listener.ts', uses('node:net'), 'no-restricted-imports'],
    ['network/transport/outbound.ts', uses('node:tls'), 'no-restricted-imports'],
    ['server/http/server/server.ts', uses('node:http'), 'no-restricted-imports'],
    ['server/http/server/server.ts', "import http from 'node:http';\nhttp.createServer();\n", 'no-restricted-imports'],
    ['cli/cluster/join.ts', uses('node:https'), 'no-restricted-imports'],
    ['cli/cluster/join.ts', uses('../client/connect.ts'), 'no-restricted-imports'],
    ['server/node/node.ts', "await fetch('/');\n", 'no-restricted-globals'],
    ['main.ts', "await import('node:net');\n", 'no-restricted-syntax'],
  ])('may not be opened in src/%s by %j', async (path, code, rule) => {
    expect(await broken(untyped, `src/${path}`, code)).toEqual([rule]);
  });

  it.each([
    ['network/sockets/listen.ts', uses('node:net')],
    ['client/http/http-exchange.ts', uses('node:http')],
    ['cli/session/default-server.ts', uses('node:net')],
    ['cli/cluster/join.ts', uses('../net/dial.ts')],
    ['network/transport/connection.ts', usesType('node:net')],
    [
      'server/http/server/server.ts',
      "import { STATUS_CODES } from 'node:http';\nexport const ok = STATUS_CODES[200];\n",
    ],
  ])('src/%s may contain %j', async (path, code) => {
    expect(await broken(untyped, `src/${path}`, code)).toEqual([]);
  });
});

describe('the pure rooms', () => {
  const impure: readonly (readonly [string, string])[] = [
    ['the wall clock', 'export const now = Date.now();\n'],
    ['a monotonic clock', 'export const now = performance.now();\n'],
    ['chance', 'export const chance = Math.random();\n'],
    ['a timer', 'setTimeout(() => {}, 1);\n'],
    ['a microtask', 'queueMicrotask(() => {});\n'],
    ['an async function', 'export async function wait() {}\n'],
    ['an async arrow', 'export const wait = async () => {};\n'],
    ['await', 'await thing;\n'],
    ['a promise', 'export const later = Promise.resolve();\n'],
    ['the process', 'export const user = process.env;\n'],
    ['an order that differs between machines', "export const order = 'a'.localeCompare('b');\n"],
  ];
  for (const room of ['raft', 'kv']) {
    it.each(impure)(`${room} refuses %s`, async (_, code) => {
      const rules = await broken(untyped, `src/${room}/types.ts`, code);
      expect(rules).toHaveLength(1);
      expect(rules[0]).toMatch(/^no-restricted-(globals|properties|syntax)$/);
    });
  }

  it('leave clocks and promises to the others', async () => {
    const code = impure.map(([, line]) => line).join('');
    expect(await broken(untyped, 'src/server/node/clock.ts', code)).toEqual([]);
  });
});

describe('the code', () => {
  it.each(['it.only', 'describe.skip', 'test.todo', 'it.only.each'])('refuses a %s left in a test', async (call) => {
    expect(await broken(untyped, 'test/rooms.test.ts', `${call}('a', () => {});\n`)).toEqual(['no-restricted-syntax']);
  });

  it('prints only in the command line', async () => {
    expect(await broken(untyped, 'src/server/node/node.ts', "console.log('x');\n")).toEqual(['no-console']);
    expect(await broken(untyped, 'src/cli/program.ts', "console.log('x');\n")).toEqual([]);
  });

  it('is checked with its types', async () => {
    // With CI=true the parser takes the run for a single one over unchanging files and reads the code from the disk.
    const fromText: Linter.Config = {
      languageOptions: { parserOptions: { disallowAutomaticSingleRunInference: true } },
    };
    const typed = new ESLint({ cwd: root, overrideConfigFile, overrideConfig: fromText });
    const code = `
      import { EventEmitter } from 'node:events';
      export function careless(emitter: EventEmitter, value: 'a' | 'b', whatever: any): number {
        work();
        setTimeout(async () => work(), 1);
        switch (value) { case 'a': return 1; }
        return 2;
      }
      async function work(): Promise<void> { await Promise.resolve(); }
    `;
    expect((await broken(typed, 'src/server/node/clock.ts', code)).toSorted()).toEqual([
      '@typescript-eslint/consistent-type-imports',
      '@typescript-eslint/no-explicit-any',
      '@typescript-eslint/no-floating-promises',
      '@typescript-eslint/no-misused-promises',
      '@typescript-eslint/no-unused-vars',
      '@typescript-eslint/switch-exhaustiveness-check',
    ]);
  });
});
