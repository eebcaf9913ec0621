/** Each of the project's lint rules refuses what it should, and allows the rest. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

const root = fileURLToPath(new URL('..', import.meta.url));
const scratch = mkdtempSync(join(tmpdir(), 'flotilla-lint-'));
afterAll(() => rmSync(scratch, { recursive: true }));

const config = {
  ...(JSON.parse(readFileSync(join(root, '.oxlintrc.json'), 'utf8')) as object),
  jsPlugins: [join(root, 'config/lint/plugin.js')],
};

function write(directory: string, files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(scratch, directory, path)), { recursive: true });
    writeFileSync(join(scratch, directory, path), text);
  }
}

function lint(directory: string) {
  const words = [join(root, 'node_modules/oxlint/bin/oxlint'), '--format', 'json'];
  const { stdout } = spawnSync(process.execPath, words, { cwd: join(scratch, directory), encoding: 'utf8' });
  return (JSON.parse(stdout) as { diagnostics: { filename: string; code: string }[] }).diagnostics;
}

/** Each case is a project of its own, and one run without type information lints them all. */
let cases = 0;
let diagnostics: ReturnType<typeof lint>;
beforeAll(() => void (diagnostics = lint('untyped')));

function check(title: string, path: string, code: string, rules: string[], others = {}): void {
  const name = String((cases += 1));
  const untyped = JSON.stringify({ ...config, options: undefined });
  write(`untyped/${name}`, { '.oxlintrc.json': untyped, [path]: code, ...others });
  it(title, () => {
    expect(diagnostics.filter(({ filename }) => filename === `${name}/${path}`).map(({ code }) => code)).toEqual(rules);
  });
}

const uses = (source: string): string => `import { thing } from '${source}';\nthing();\n`;
const usesType = (source: string): string => `import type { Thing } from '${source}';\nexport type Same = Thing;\n`;

describe('imports', () => {
  for (const [path, source] of [
    ['core/raft/quorum.ts', 'node:fs'],
    ['core/raft/quorum.ts', '../kv/machine.ts'],
    ['core/raft/quorum.ts', '../../config/config.ts'],
    ['core/raft/quorum.ts', '../../base/logger.ts'],
    ['core/kv/machine.ts', '../raft/types.ts'],
    ['core/kv/machine.ts', 'classic-level'],
    // Applying a command must not depend on the feature level, which replicas learn at different times.
    ['core/kv/machine.ts', '../feature-levels.ts'],
    ['cluster/replica/replica.ts', '../../storage/database.ts'],
    ['cluster/replica/replica.ts', '../../server/node/node.ts'],
    ['storage/database.ts', '../core/raft/log.ts'],
    ['storage/database.ts', 'express'],
    ['storage/database.ts', '../cluster/replica/replica.ts'],
    ['cluster/replica/replica.ts', '../snapshot/snapshot-messages.ts'],
    ['network/transport/wire.ts', '../../storage/keys.ts'],
    ['cluster/placement/ring.ts', '../../server/http/server.ts'],
    ['server/node/node.ts', '../http/server.ts'],
    ['server/http/server/server.ts', '../../node/node.ts'],
    ['server/http/server/server.ts', '../../../core/raft/log.ts'],
    ['server/http/routes/keys.ts', '../../../storage/keys.ts'],
    ['api/errors.ts', '../server/http/server.ts'],
    ['console/shell.tsx', '../server/service/kv-service.ts'],
    ['console/api/http.ts', 'node:http'],
    ['server/http/routes/pages.ts', '../../../console/route.ts'],
    ['client/client.ts', '../server/http/server.ts'],
    ['client/client.ts', '../cluster/router.ts'],
    ['testing/cluster.ts', '../server/node/node.ts'],
    ['cli/program.ts', '../server/node/node.ts'],
    ['embedded/node.ts', '../cli/installation.ts'],
    ['main.ts', './storage/database.ts'],
    ['attic/old.ts', '../base/assert.ts'],
    ['core/raft/quorum.ts', '../../../test/core/raft/cluster.ts'],
    ['core/raft/leader.ts', '../../../test/tools/simulator/mutants/load.ts'],
    ['storage/commit-queue.ts', '../../test/tools/simulator/mutants/load.ts'],
    ['server/node/node.ts', '../../../test/tools/simulator/mutants/load.ts'],
    ['core/raft/quorum.ts', 'prom-client'],
    ['storage/commit-queue.ts', 'prom-client'],
    ['server/http/server/server.ts', 'prom-client'],
    ['server/http/routes/batch.ts', '../../../core/kv/command.ts'],
    ['server/http/routes/batch.ts', '../../../cluster/map/partition-map.ts'],
    ['server/http/routes/batch.ts', '../../../cluster/routing/router.ts'],
    ['server/service/kv-service.ts', '../http/failure.ts'],
    ['cluster/routing/router.ts', '../../server/service/watch/hub.ts'],
    ['server/http/server/server.ts', '../../metrics/metrics.ts'],
    ['storage/group-commit.ts', '../server/metrics/ports.ts'],
    ['server/metrics/metrics.ts', '../http/server.ts'],
    // The modules' table allows these, but the layers do not.
    ['client/store.ts', '../config/config.ts'],
    ['api/errors.ts', '../config/config.ts'],
    // A module does not include the modules nested in it.
    ['server/service/kv-service.ts', '../../cluster/scrub/digest-host.ts'],
    ['client/store.ts', '../libraries/adapters/level.ts'],
    // The client has layers of its own.
    ['client/http/exchange.ts', '../calls/caller.ts'],
    ['client/keys/batch.ts', '../batching/batcher.ts'],
    ['client/watch/mirror.ts', '../transactions/update.ts'],
    ['client/leases/lock.ts', '../connection.ts'],
    ['client/store.ts', './attic/old.ts'],
    // So has the cluster.
    ['cluster/metadata/state.ts', '../controller/controller.ts'],
    ['cluster/map/records.ts', '../admin/change-types.ts'],
    ['cluster/stamps/term-stamps.ts', '../replica/options.ts'],
    ['cluster/planner/draft.ts', '../map/live-map.ts'],
    ['cluster/controller/controller.ts', '../attic/old.ts'],
  ] as const) {
    check(`${path} may not import ${source}`, `src/${path}`, uses(source), ['flotilla(imports)']);
  }

  for (const [form, code] of [
    ['a re-export', "export { thing } from '../../storage/keys.ts';\n"],
    ['a re-export of everything', "export * from '../../storage/keys.ts';\n"],
    ['a lazy import', "export const lazy = () => import('../../storage/keys.ts');\n"],
    ['a type', usesType('../../storage/keys.ts')],
    ['an inline type', "export type Key = import('../../storage/keys.ts').Key;\n"],
  ] as const) {
    check(`${form} counts`, 'src/cluster/replica/replica.ts', code, ['flotilla(imports)']);
  }

  for (const [path, source] of [
    ['core/raft/quorum.ts', './types.ts'],
    ['core/raft/quorum.ts', '../../base/assert.ts'],
    ['core/kv/machine.ts', '../../base/bytes.ts'],
    ['cluster/replica/replica.ts', '../../core/kv/machine.ts'],
    ['cluster/replica/replica.ts', 'node:perf_hooks'],
    ['storage/database.ts', '../core/raft/types.ts'],
    ['storage/database.ts', 'classic-level'],
    ['network/transport/wire.ts', '../../config/config.ts'],
    ['cluster/routing/router.ts', '../replica/replica.ts'],
    ['cluster/controller/moves/moves.ts', '../../metadata/state.ts'],
    ['server/node/node.ts', '../../network/transport/wire.ts'],
    ['server/http/routes/keys.ts', '../../../api/errors.ts'],
    ['server/http/application.ts', 'express'],
    ['cli/program.ts', '../testing/cluster.ts'],
    ['client/routing/leaders.ts', '../../core/kv/key-hash.ts'],
    ['client/calls/caller.ts', '../http/exchange.ts'],
    ['client/options.ts', './options/security.ts'],
    ['main.ts', './server/node/node.ts'],
    ['server/metrics/metrics.ts', 'prom-client'],
    ['main.ts', './server/metrics/metrics.ts'],
  ] as const) {
    check(`${path} may import ${source}`, `src/${path}`, uses(source), []);
  }

  for (const [path, source] of [
    ['storage/group-commit.ts', '../core/ports/meters.ts'],
    ['server/node/node.ts', '../metrics/ports.ts'],
    ['server/http/application.ts', '../metrics/ports.ts'],
  ] as const) {
    check(`${path} may import types from ${source}`, `src/${path}`, usesType(source), []);
  }
});

describe('import cycles', () => {
  const path = 'src/core/kv/byte-reader.ts';
  const others = { 'src/core/kv/machine.ts': uses('./command.ts'), 'src/core/kv/command.ts': uses('./byte-reader.ts') };
  for (const code of [uses('./machine.ts'), "import './machine.ts';\n", "export { thing } from './machine.ts';\n"]) {
    check(`are refused: ${code}`, path, code, ['import(no-cycle)'], others);
  }
  check('are refused for types too', path, usesType('./machine.ts'), ['import(no-cycle)'], others);
  const inlineType = "import { type Thing } from './machine.ts';\nexport type Same = Thing;\n";
  check('cannot hide in an inline type import', 'test/tools/simulator/a.ts', inlineType, [
    'typescript(no-import-type-side-effects)',
  ]);
});

describe('type names', () => {
  const path = 'src/cluster/map/descriptors.ts';
  const others = {
    'src/storage/keys.ts': 'export class Place {}\n',
    'src/client/store.ts': 'export type Range = 1;\n',
  };
  for (const code of ['export type Place = 1;\n', 'export interface Place {\n  readonly at: 1;\n}\n']) {
    check(`do not repeat within the node: ${code}`, path, code, ['flotilla(type-names)'], others);
  }
  check("may repeat one of the client's", path, 'export type Range = 1;\n', [], others);
});

describe('sockets', () => {
  for (const [path, code] of [
    ['network/transport/listener.ts', uses('node:net')],
    ['network/transport/outbound.ts', uses('node:tls')],
    ['server/http/server/server.ts', uses('node:http')],
    ['server/http/server/server.ts', "import http from 'node:http';\nhttp.createServer();\n"],
    ['cli/cluster/join.ts', uses('node:https')],
    ['cli/cluster/join.ts', uses('../../client/connect.ts')],
    ['server/node/node.ts', "await fetch('/');\n"],
    ['main.ts', "await import('node:net');\n"],
  ] as const) {
    check(`may not be opened in ${path} by ${JSON.stringify(code)}`, `src/${path}`, code, ['flotilla(sockets)']);
  }

  for (const [path, code] of [
    ['network/sockets/listen.ts', uses('node:net')],
    ['client/http/exchange.ts', uses('node:http')],
    ['cli/session/default-server.ts', uses('node:net')],
    ['cli/cluster/join.ts', uses('../../network/sockets/dial.ts')],
    ['network/transport/connection.ts', usesType('node:net')],
    [
      'server/http/server/server.ts',
      "import { STATUS_CODES } from 'node:http';\nexport const ok = STATUS_CODES[200];\n",
    ],
  ] as const) {
    check(`${path} may contain ${JSON.stringify(code)}`, `src/${path}`, code, []);
  }
});

describe('purity', () => {
  const impure = [
    ['the wall clock', 'export const now = Date.now();\n'],
    ['a monotonic clock', 'export const elapsed = performance.now();\n'],
    ['randomness', 'export const chance = Math.random();\n'],
    ['a timer', 'setTimeout(() => {}, 1);\n'],
    ['a microtask', 'queueMicrotask(() => {});\n'],
    ['an async function', 'export async function wait() {}\n'],
    ['an async arrow', 'export const pause = async () => {};\n'],
    ['await', 'await thing;\n'],
    ['a promise', 'export const later = Promise.resolve();\n'],
    ['the process', 'export const user = process.env;\n'],
    ['an order that differs between machines', "export const order = 'a'.localeCompare('b');\n"],
  ] as const;
  for (const module of ['raft', 'kv']) {
    for (const [what, code] of impure) {
      check(`${module} refuses ${what}`, `src/core/${module}/types.ts`, code, ['flotilla(purity)']);
    }
  }
  const everything = impure.map(([, code]) => code).join('');
  check('other modules may use clocks and promises', 'src/server/node/clock.ts', everything, []);
});

describe('the code', () => {
  for (const call of ['it.only', 'describe.skip', 'test.todo', 'it.only.each']) {
    check(`may not contain ${call}`, 'test/a.test.ts', `${call}('a', () => {});\n`, ['flotilla(no-skipped-tests)']);
  }
  check('may not print in a node', 'src/server/node/node.ts', "console.log('x');\n", ['eslint(no-console)']);
  check('may print in the command line', 'src/cli/program.ts', "console.log('x');\n", []);

  it('is checked with its types, in the source and in tests', () => {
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
    const paths = ['src/server/node/clock.ts', 'test/a.test.ts'];
    write('typed', { '.oxlintrc.json': JSON.stringify(config), ...Object.fromEntries(paths.map((at) => [at, code])) });
    for (const file of ['package.json', 'tsconfig.json', 'test/tsconfig.json']) {
      cpSync(join(root, file), join(scratch, 'typed', file));
    }
    symlinkSync(join(root, 'node_modules'), join(scratch, 'node_modules'));
    const found = lint('typed');
    for (const path of paths) {
      expect(new Set(found.filter(({ filename }) => filename === path).map(({ code }) => code))).toEqual(
        new Set([
          'eslint(no-unused-vars)',
          'typescript(consistent-type-imports)',
          'typescript(no-explicit-any)',
          'typescript(no-floating-promises)',
          'typescript(no-misused-promises)',
          'typescript(switch-exhaustiveness-check)',
        ]),
      );
    }
  });
});
