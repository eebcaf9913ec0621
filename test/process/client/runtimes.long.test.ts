/** The built client under Node.js, and under Bun and Deno if they are on the PATH. */
import { execFile, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createCa, issueNodeCertificate } from '../../../src/network/pki/certificates.ts';
import { startCluster, type SecureTestCluster, type TestCluster } from '../../start-cluster.ts';
import { startStub, written } from '../../client/support/stub-node.ts';

const program = fileURLToPath(new URL('../support/runtime-program.js', import.meta.url));
const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' };
const worked = { get: 'one', large: true, transaction: 'one more', concurrent: 300, watch: 'news' };

let plain: TestCluster;
let secure: SecureTestCluster;

beforeAll(async () => {
  plain = await startCluster({ nodes: 3, partitions: 4 });
  secure = await startCluster({ nodes: 1, partitions: 4, secure: true });
});
afterAll(() => Promise.all([plain.close(), secure.close()]));

for (const [runtime, ...flags] of [
  ['node'],
  ['bun', '--no-install'],
  ['deno', 'run', '--no-lock', '--allow-net', '--allow-env', '--allow-sys'],
] as const) {
  describe.skipIf(spawnSync(runtime, ['--version']).error !== undefined)(`under ${runtime}`, () => {
    /** Rejects unless the program exits by itself, sooner than a node closes its idle connections. */
    const run = async (input: object): Promise<unknown> => {
      const words = [...flags, program, JSON.stringify(input)];
      return JSON.parse((await promisify(execFile)(runtime, words, { env, timeout: 50_000 })).stdout);
    };

    it('calls, transactions and watches work, and the process exits', async () => {
      const servers = plain.nodes[0]!.url.replace('127.0.0.1', 'localhost');
      const closed = await startStub(() => written);
      await closed.close();
      expect(await run({ servers, options: {}, refused: [{ servers: closed.url }] })).toEqual({
        ...worked,
        refused: ['unreachable', 'unreachable'],
      });
    });

    it('they work with a private CA, and nothing is sent to another CA or host', async () => {
      const ca = await createCa();
      const tls = await issueNodeCertificate(ca, { nodeId: 'n1', hosts: ['other.example'] });
      const stub = await startStub(() => written, { tls });
      onTestFinished(() => stub.close());
      const { token } = secure;
      const servers = secure.nodes[0]!.url;
      const refused = [
        { servers, options: { token, tls: { ca: ca.cert } } },
        { servers: stub.url, options: { token, tls: { ca: ca.cert } } },
        { servers: stub.url.replace('127.0.0.1', 'localhost'), options: { token, tls: { ca: ca.cert } } },
      ];
      expect(await run({ servers, options: { token, tls: { ca: secure.ca } }, refused })).toEqual({
        ...worked,
        refused: Array.from({ length: 6 }, () => 'tls_failed'),
      });
      expect([stub.probes, stub.requests]).toEqual([[], []]);
    });
  });
}
