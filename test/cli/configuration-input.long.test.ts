/** Configuration as editors, shells and orchestrators produce it. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { loadConfiguration, type ConfigurationResult } from '../../src/config/configuration.ts';
import { encodings } from './encodings.ts';
import { run } from './program.ts';

const directory = mkdtempSync(join(tmpdir(), 'flotilla-config-input-'));
const file = join(directory, 'node.json');
afterAll(() => rmSync(directory, { recursive: true }));

const sample = readFileSync(new URL('../../config/node-1.json', import.meta.url), 'utf8').replace('data/', 'données/');
const withMembers = (members: string): string => sample.replace('{', () => `{ ${members},`);

function load(content: string | Uint8Array | undefined, environment: Record<string, string> = {}): ConfigurationResult {
  if (content !== undefined) writeFileSync(file, content);
  return loadConfiguration({ file: content === undefined ? undefined : file, flags: [], environment });
}

function accepted(...input: Parameters<typeof load>): ConfigurationResult & { type: 'ok' } {
  const result = load(...input);
  if (result.type === 'bad') throw new Error(result.problems.join('\n'));
  return result;
}

function problems(...input: Parameters<typeof load>): string {
  const result = load(...input);
  return result.type === 'bad' ? result.problems.join('\n') : 'accepted';
}

describe('the configuration file', () => {
  it.each<readonly [string, string | Uint8Array]>([
    ...encodings.map(([name, encode]) => [name, encode(sample)] as const),
    ['comments', `// first\n${sample.replace('"http"', '/* a "quote" */ "http"')}// last`],
    ['comments and CRLF', sample.replaceAll('\n', ' // note\r\n')],
    ['trailing commas', sample.replaceAll('" }', '", }').replace(/\s+]/, ',],')],
    ['quoted numbers', sample.replaceAll(/: (\d+)/g, ': "$1"')],
  ])('reads the same with %s', (_, content) => {
    expect(accepted(content)).toStrictEqual(accepted(sample));
  });

  it.each([
    ['{\n  "a": 1\n  "b": 2\n}', 'line 3, column 3): expected a comma'],
    ['{\r\n  "a": 1\r\n  "b": 2\r\n}', 'line 3, column 3): expected a comma'],
    ['\ufeff{ nodeId: 1 }', 'line 1, column 3): expected JSON (names and strings in double quotes'],
    ['{\n "dataDir": "C:\\data" }', 'line 2, column 13): expected a valid escape sequence'],
    ['{\u00a0}', 'found "U+00A0"'],
    ['{} /* open', 'line 1, column 4): expected */'],
    ['{}\n{}', 'line 2, column 1): expected the end of the file'],
    ['', 'line 1, column 1): expected a value, found nothing'],
    ['['.repeat(100), 'line 1, column 33): expected at most 32 levels'],
  ])('locates the syntax error in %j', (content, message) => {
    expect(problems(content)).toContain(message);
  });

  it('suggests no setting for an unrelated name', () => {
    expect(problems(withMembers('"remarks": ""'))).toBe(`remarks (file ${file}): unknown setting`);
  });

  it('explains that a dotted name must be nested', () => {
    expect(problems(withMembers('"raft.tickMs": 20'))).toContain('like { "raft": { "tickMs": 20 } }');
  });

  it('preserves strings that look like comments or syntax', async () => {
    const text = fc.string({ unit: fc.constantFrom('//', '/*', '*/', ',}', '"', '\\', '\n', 'é', '😀', '\u2028') });
    const property = fc.property(text, fc.constantFrom(...encodings), (inner, [, encode]) => {
      // The white space around a label is dropped.
      const zone = `<${inner}>`;
      const content = encode(withMembers(`/* c */ "labels": ${JSON.stringify({ zone })}`));
      expect(accepted(content).config.labels).toStrictEqual({ zone });
    });
    await fc.assert(property, { numRuns: 40 });
  });

  it('rejects every truncation with a position', () => {
    for (let length = 0; length < sample.trimEnd().length; length += 1) {
      expect(problems(sample.slice(0, length))).toMatch(/line \d+, column \d+/);
    }
  });

  it('may have comments in the bundled program', async () => {
    writeFileSync(file, `\ufeff// comment\n${sample}`);
    expect(await run(['config', '--config', file])).toMatchObject({ code: 0, stderr: '' });
  });
});

describe('environment variables', () => {
  it.each([
    ['FLOTILLA', 'tcp', '10.0.0.1'],
    ['FLOTILLA_PEER', 'tcp', '10.0.0.1'],
    ['FLOTILLA_HTTP', 'tcp', '[fd00::1]'],
    ['FLOTILLA_METRICS', 'udp', '10.0.0.1'],
    ['FLOTILLA_0', 'sctp', '10.0.0.1'],
  ])('of the Kubernetes Service %s are ignored', (service, protocol, host) => {
    const link = `${service}_PORT_80_${protocol.toUpperCase()}`;
    const { config, notices } = accepted(sample, {
      [`${service}_SERVICE_HOST`]: host,
      [`${service}_SERVICE_PORT`]: '80',
      [`${service}_SERVICE_PORT_CLIENT_API`]: '80',
      [`${service}_PORT`]: `${protocol}://${host}:80`,
      [link]: `${protocol}://${host}:80`,
      [`${link}_PROTO`]: protocol,
      [`${link}_PORT`]: '80',
      [`${link}_ADDR`]: host,
    });
    expect(config).toEqual(accepted(sample).config);
    expect(notices).toEqual([]);
  });

  it('apply a real port beside the variables of a Service', () => {
    const environment = { FLOTILLA_PEER_PORT: '7200', FLOTILLA_PEER_SERVICE_PORT: '80' };
    expect(accepted(undefined, environment).config.peer.port).toBe(7200);
  });

  it('are ignored when empty', () => {
    const { config, notices } = accepted(sample, { FLOTILLA_HTTP_PORT: '', FLOTILLA_JOIN: '\r' });
    expect(config).toEqual(accepted(sample).config);
    expect(notices).toEqual([]);
  });

  it.each(['JOIN', 'BOOTSTRAP_NODES', 'DATA_DIR', 'NODE_ID'])('never start a new store when %s is empty', (name) => {
    expect(problems(undefined, { [`FLOTILLA_${name}`]: '' })).toMatch(new RegExp(`FLOTILLA_${name}.*found ""`));
  });

  it.each([
    [true, ['TRUE', 'True', '1', 'yes', 'on']],
    [false, ['FALSE', 'False', '0', 'No', 'off']],
  ])('spell %s in the usual ways', (value, spellings) => {
    for (const text of spellings) expect(accepted(sample, { FLOTILLA_INSECURE: text }).config.insecure).toBe(value);
  });

  it('may have line endings, upper-case choices and exponents', () => {
    const { config } = accepted(undefined, {
      FLOTILLA_NODE_ID: 'Node-A\r',
      FLOTILLA_HTTP_PORT: ' 8000\n',
      FLOTILLA_LOG_LEVEL: 'WARN',
      FLOTILLA_LIMITS_VALUE_BYTES_MAX: '2.097152e+06',
    });
    expect(config).toMatchObject({ nodeId: 'Node-A', http: { port: 8000 }, logLevel: 'warn' });
    expect(config.limits.valueBytesMax).toBe(2_097_152);
  });

  it('list the members to join as JSON or with commas', () => {
    const urls = ['http://a:1', 'http://b:2'];
    for (const text of [JSON.stringify(urls), urls.join(', ')]) {
      expect(accepted(undefined, { FLOTILLA_NODE_ID: 'n4', FLOTILLA_JOIN: text }).config.join).toEqual(urls);
    }
  });

  it.each([
    ['a:1', {}, 'http://a:1'],
    ['[::1]:7001', {}, 'http://[::1]:7001'],
    ['http://a:1/', {}, 'http://a:1'],
    ['a:1', { FLOTILLA_TLS_CERT_FILE: 'c', FLOTILLA_TLS_KEY_FILE: 'k', FLOTILLA_TLS_CA_FILE: 'ca' }, 'https://a:1'],
  ])('accept %s as a member to join, with the scheme of the node itself', (given, more, url) => {
    const environment = { FLOTILLA_NODE_ID: 'n4', FLOTILLA_JOIN: JSON.stringify([given]), ...more };
    expect(accepted(undefined, environment).config.join).toEqual([url]);
  });

  it('give a bare address the scheme of the other members to join', () => {
    const { config } = accepted(undefined, { FLOTILLA_NODE_ID: 'n4', FLOTILLA_JOIN: 'a:1,https://b:2' });
    expect(config.join).toEqual(['https://a:1', 'https://b:2']);
  });

  it('say what a member address looks like', () => {
    expect(problems(undefined, { FLOTILLA_NODE_ID: 'n4', FLOTILLA_JOIN: '["a:1/v1"]' })).toContain('http://127.0.0.1');
  });
});
