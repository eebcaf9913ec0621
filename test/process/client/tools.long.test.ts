/** The built client in a process whose networking is patched by a mocking or tracing library. */
import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createCa, issueNodeCertificate } from '../../../src/network/pki/certificates.ts';
import { startCluster, type SecureTestCluster, type TestCluster } from '../../start-cluster.ts';
import { startStub, written } from '../../client/support/stub-node.ts';

/** They are installed in a project of their own, as an application would have them. */
const tools = [
  ...['nock@15.0.7', 'msw@3.0.13', '@opentelemetry/api@1.9.1'],
  ...['@opentelemetry/sdk-trace-node@2.12.2', '@opentelemetry/instrumentation-http@0.223.3'],
];
const project = mkdtempSync(join(tmpdir(), 'flotilla-tools-'));
const dist = new URL('../../../dist/', import.meta.url).href;
const exec = promisify(execFile);

let plain: TestCluster;
let secure: SecureTestCluster;

beforeAll(async () => {
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  cpSync(new URL('../support/tools-program.js', import.meta.url), join(project, 'program.js'));
  await exec('npm', ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', ...tools], { cwd: project });
  plain = await startCluster({ nodes: 1, partitions: 2 });
  secure = await startCluster({ nodes: 1, partitions: 2, secure: true });
}, 600_000);
afterAll(async () => {
  rmSync(project, { recursive: true });
  await Promise.all([plain.close(), secure.close()]);
});

async function run(input: object): Promise<unknown> {
  const unrelated = await startStub(() => undefined);
  onTestFinished(() => unrelated.close());
  const words = ['program.js', JSON.stringify({ dist, unrelated: unrelated.url, ...input })];
  return JSON.parse((await exec(process.execPath, words, { cwd: project, timeout: 100_000 })).stdout);
}

describe.each(['nock', 'msw'])('with %s', (tool) => {
  const worked = { unrelated: 'mocked', read: 'real', concurrent: 100, watched: 'real' };

  it('a real node works while another host is mocked, with and without TLS', async () => {
    expect(await run({ tool, scenario: 'real', url: plain.nodes[0]!.url })).toEqual(worked);
    const options = { token: secure.token, tls: { ca: secure.ca } };
    expect(await run({ tool, scenario: 'real', url: secure.nodes[0]!.url, options })).toEqual(worked);
  });

  it('so does an embedded store, as a host and as a guest', async () => {
    expect(await run({ tool, scenario: 'embedded', directory: join(project, `data-${tool}`) })).toEqual([
      worked,
      worked,
    ]);
  });

  it('nothing reaches a server whose certificate is for another host', async () => {
    const ca = await createCa();
    const tls = await issueNodeCertificate(ca, { nodeId: 'n1', hosts: ['other.example'] });
    const stub = await startStub(() => written, { tls });
    onTestFinished(() => stub.close());
    const options = { tls: { ca: ca.cert }, failFast: true };
    expect(await run({ tool, scenario: 'refused', url: stub.url, options })).toMatch(/certificate/);
    expect([stub.probes, stub.requests]).toEqual([[], []]);
  });
});

// msw handles only the requests of `node:http` and `fetch`.
it.each(['http', 'https'])('nock can stub a node at an %s URL', async (scheme) => {
  const unused = await startStub(() => undefined);
  onTestFinished(() => unused.close());
  expect(await run({ tool: 'nock', scenario: 'stubbed', url: unused.url.replace('http', scheme) })).toBe('stubbed');
  expect(unused.probes).toEqual([]);
});

it("with OpenTelemetry, each request names its caller's span", async () => {
  const stub = await startStub(() => written);
  onTestFinished(() => stub.close());
  const expected = await run({ tool: 'opentelemetry', scenario: 'traced', url: stub.url });
  const sent = stub.requests.map(({ url, headers }) => [url.pathname, headers['traceparent']]);
  expect(Object.fromEntries(sent)).toEqual(expected);
  expect(sent).toHaveLength(3);
});
