/** The adapters' types fit each tested version of their libraries. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { packageNames } from './versions.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

it('compiles with every tested version that has types', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-peers-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  const lines = [
    `import { KeyvFlotilla } from '${root}dist/libraries/adapters/keyv.js';`,
    `import { FlotillaRateLimitStore } from '${root}dist/libraries/adapters/express-rate-limit.js';`,
    'declare const cache: KeyvFlotilla, store: FlotillaRateLimitStore;',
    ...packageNames.keyv.map(
      (name, n) => `import Keyv${n} from '${name}'; new Keyv${n}(cache); new Keyv${n}({ store: cache });`,
    ),
    ...packageNames['express-rate-limit'].map(
      (name, n) => `import { rateLimit as limit${n} } from '${name}'; limit${n}({ store });`,
    ),
  ];
  writeFileSync(join(directory, 'types.ts'), lines.join('\n'));
  const options = '--noEmit --strict --skipLibCheck --types node --module esnext --moduleResolution bundler types.ts';
  const compiled = promisify(execFile)(join(root, 'node_modules/.bin/tsc'), options.split(' '), { cwd: directory });
  expect(await compiled.catch((error: unknown) => error)).toMatchObject({ stdout: '', stderr: '' });
});
