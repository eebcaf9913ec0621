/** Settings that a node would otherwise misread in silence. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { loadConfiguration, type ConfigurationInput } from '../../src/config/configuration.ts';
import { refusedEncodings } from '../cli/encodings.ts';

const directory = mkdtempSync(join(tmpdir(), 'flotilla-config-mistakes-'));
const file = join(directory, 'node.json');
afterAll(() => rmSync(directory, { recursive: true }));

const sample = JSON.parse(readFileSync(new URL('../../config/node-1.json', import.meta.url), 'utf8')) as object;
const fileWith = (settings: object) => JSON.stringify({ ...sample, ...settings });

type Input = Partial<ConfigurationInput> & { content?: string | Buffer };

function load({ content, environment = {}, flags = [] }: Input) {
  if (content !== undefined) writeFileSync(file, content);
  return loadConfiguration({ file: content === undefined ? undefined : file, flags, environment });
}

function problems(input: Input) {
  const result = load(input);
  return result.type === 'bad' ? result.problems.join('\n') : 'accepted';
}

describe('a variable that is not a setting', () => {
  it.each([
    ['FLOTILLA_DATADIR', '/data', 'FLOTILLA_DATA_DIR'],
    ['FLOTILLA_DATA', '/data', 'FLOTILLA_DATA_DIR'],
    ['FLOTILLA__DATA__DIR', '/data', 'FLOTILLA_DATA_DIR'],
    ['flotilla_data_dir', '/data', 'FLOTILLA_DATA_DIR'],
    ['FLOTILLA_DTAA_DIR', '/data', 'FLOTILLA_DATA_DIR'],
    ['FLOTILLA_NODEID', 'n2', 'FLOTILLA_NODE_ID'],
    ['FLOTILLA_JOINS', 'a:1', 'FLOTILLA_JOIN'],
    ['FLOTILLA_PORT', '7005', 'FLOTILLA_HTTP_PORT'],
    ['FLOTILLA_AUTH_REQUIRE', 'true', 'FLOTILLA_AUTH_REQUIRED'],
    ['FLOTILLA_REQUIRE_AUTH', 'true', 'FLOTILLA_AUTH_REQUIRED'],
    ['FLOTILLA_TLS_CERT', 'cert.pem', 'FLOTILLA_TLS_CERT_FILE'],
    ['FLOTILLA_LIMITS_MAX_CONNECTIONS', '5', 'FLOTILLA_LIMITS_CONNECTIONS_MAX'],
    ['FLOTILLA_LABEL_ZONE', 'a', 'FLOTILLA_LABELS_ZONE'],
  ])('is refused if it is a near miss, as %s is', (name, text, right) => {
    expect(problems({ environment: { [name]: text } })).toBe(
      `${name}: unknown setting. Rename it to ${right}, or unset it.`,
    );
  });

  it('is refused if it names a file that no flag does', () => {
    const environment = { FLOTILLA_CONFIG: file };
    expect(problems({ environment })).toContain('Pass the file with --config');
    expect(load({ environment, content: fileWith({}) }).type).toBe('ok');
  });

  it('is accepted if the right name would change nothing', () => {
    const flags = [{ name: '--data', path: 'dataDir', text: 'here' }];
    expect(load({ environment: { FLOTILLA_DATA: '/elsewhere', FLOTILLA_PORT: '7001' }, flags }).type).toBe('ok');
  });

  it.each(['URL', 'VERSION', 'HOME', 'IMAGE', 'NODES', 'TIMEOUT_MS', 'LOG', 'NAME', 'BIN', 'ENV'])(
    'is only logged if it may belong to another program, as FLOTILLA_%s may',
    (name) => {
      const variable = `FLOTILLA_${name}`;
      const notices = [`ignoring unknown environment variable ${variable}`];
      expect(load({ content: fileWith({}), environment: { [variable]: '1' } })).toMatchObject({ notices });
    },
  );

  it('is ignored if it belongs to Kubernetes or the commands', () => {
    const environment = {
      FLOTILLA_PORT: 'tcp://10.0.0.1:7001',
      FLOTILLA_DATA_PORT: 'tcp://10.0.0.1:7001',
      FLOTILLA_LABELS_SERVICE_HOST: '10.0.0.1',
      FLOTILLA_CA: 'ca.pem',
      FLOTILLA_TOKEN_FILE: 'token',
    };
    expect(load({ content: fileWith({}), environment })).toEqual(load({ content: fileWith({}) }));
  });
});

it.each(['FLOTILLA_AUTH_REQUIRED', 'FLOTILLA_TLS_CERT_FILE'])('an empty %s leaves no node open by accident', (name) => {
  expect(problems({ environment: { [name]: '' } })).toMatch(new RegExp(`${name}.*which is off`));
  expect(load({ environment: { [name]: '', FLOTILLA_INSECURE: 'true' } }).type).toBe('ok');
});

it('a name that appears twice in the JSON of a variable is refused', () => {
  expect(problems({ environment: { FLOTILLA_LABELS: '{"zone":"a","zone":"b"}' } })).toContain('each name once');
});

describe('the file', () => {
  it('is refused by its size before it is parsed', () => {
    expect(problems({ content: `{"join":[${'{},'.repeat(400_000)}{}]}` })).toContain('a file of at most 1 MiB');
  });

  it.each(['"auth": { "required": true },\n"auth": {}', '"auth": { "required": true,\n"required": false }'])(
    'is refused with a name that appears twice: %j',
    (members) => {
      const content = fileWith({}).replace('{', `{ ${members},`);
      expect(problems({ content })).toMatch(/line 2, column 1\): expected each name once/);
    },
  );

  it.each(refusedEncodings)('is refused in %s', (_, encode) => {
    expect(problems({ content: encode(`// données\n${fileWith({})}`) })).toContain('expected text in UTF-8');
  });

  it('can name a directory that has U+FFFD in place of bytes that were not UTF-8', () => {
    const content = fileWith({ dataDir: 'donn?es' }).replace('?', '\\ufffd');
    expect(load({ content })).toMatchObject({ config: { dataDir: 'donn\ufffdes' } });
  });
});

describe('the data directory', () => {
  it.each([
    '${DATA_ROOT}/n1',
    '${DATA_ROOT:-/var/lib}/n1',
    '$HOME/n1',
    '/var/lib/flotilla-$NODE',
    '~/n1',
    '%APPDATA%/n1',
    '/data/$(POD)',
    '{{ root }}/n1',
    'undefined/n1',
    'data/${configDir}',
    'data\r',
    '"/var/lib/flotilla"',
  ])('is not created at %j', (dataDir) => {
    const refusal = /^dataDir .*expected a path without/;
    expect(problems({ content: fileWith({ dataDir }) })).toMatch(refusal);
    expect(problems({ environment: { FLOTILLA_DATA_DIR: dataDir } })).toMatch(refusal);
  });

  it('may have such a name if it exists', () => {
    const dataDir = join(directory, '${DATA_ROOT}', 'n1');
    mkdirSync(dataDir, { recursive: true });
    expect(load({ content: fileWith({ dataDir }) })).toMatchObject({ config: { dataDir } });
  });
});

it.each([{ labels: { zone: '${ZONE}' } }, { placement: { leaderZones: ['$ZONE'] } }, { join: ['${SEED}:7001'] }])(
  'a variable that was not expanded is refused: %j',
  (settings) => {
    expect(problems({ content: fileWith(settings) })).toContain('variables are not expanded');
  },
);
