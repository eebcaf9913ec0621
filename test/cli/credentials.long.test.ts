/** How commands and a joining node find their token and CA, against scripted nodes. */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { afterAll, describe, expect, it } from 'vitest';
import { newToken } from '../../src/api/tokens.ts';
import { addAuthCommands } from '../../src/cli/auth/commands.ts';
import { addClientCommands } from '../../src/cli/keys/commands.ts';
import { credentialsOf } from '../../src/cli/session/credentials.ts';
import { addClusterCommands } from '../../src/cli/cluster/commands.ts';
import { readCaFile, readTokenFile } from '../../src/cli/session/credential-files.ts';
import { addressGroups, askToJoin, warnOfBadJoinToken } from '../../src/cli/cluster/join.ts';
import type { Config } from '../../src/config/config.ts';
import { loadConfiguration } from '../../src/config/configuration.ts';
import { createCa, issueNodeCertificate } from '../../src/network/pki/certificates.ts';
import { ok, refusal, startStub, type Script } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { run } from './program.ts';

const directory = mkdtempSync(join(tmpdir(), 'flotilla-credentials-'));
let files = 0;
function fileOf(content: string | Uint8Array): string {
  const path = join(directory, String((files += 1)));
  writeFileSync(path, content);
  return path;
}

const token = newToken();
const ca = await createCa();
const [tokenFile, caFile] = [fileOf(`${token}\n`), fileOf(ca.cert)];
const script: Script = ({ headers }) =>
  headers.authorization === `Bearer ${token}` ? ok({ plan: { risks: [] } }) : refusal('unauthenticated');
const secure = await startStub(script, { tls: await issueNodeCertificate(ca, { nodeId: 'n1', hosts: ['127.0.0.1'] }) });
const plain = await startStub(script);
afterAll(async () => {
  await Promise.all([secure.close(), plain.close()]);
  rmSync(directory, { recursive: true });
});

describe('credential files', () => {
  const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');

  it.each<[string, (text: string) => string | Buffer]>([
    ['no final newline', (text) => text.trim()],
    ['CRLF', (text) => text.replaceAll('\n', '\r\n')],
    ['a byte order mark', (text) => `\uFEFF${text}`],
    ['UTF-16LE', (text) => utf16(`\uFEFF${text}`)],
    ['UTF-16BE', (text) => utf16(`\uFEFF${text}`).swap16()],
  ])('may have %s', async (_, encode) => {
    expect(await readTokenFile(fileOf(encode(`${token}\n`)), '--token-file')).toBe(token);
    expect(await readCaFile(fileOf(encode(ca.cert)), '--ca')).toEqual([new X509Certificate(ca.cert).toString()]);
  });

  it.each([
    ['it does not exist', join(directory, 'missing')],
    ['it is a directory', directory],
    ['it is empty', fileOf('\n')],
    ['one token and nothing else', fileOf(`${token}\n${token}\n`)],
    ['byte order mark', fileOf(utf16(token))],
    ['larger than', fileOf(Buffer.alloc(5 * 1024 * 1024, 'x'))],
    ['not the token itself', token],
  ])('are refused without showing the token: %s', async (reason, path) => {
    const message = await readTokenFile(path, '--token-file').catch(String);
    expect(message).toContain(reason);
    expect(message).not.toContain(token);
  });

  it('may have a CA in DER, but not in UTF-16 without a byte order mark', async () => {
    const certificate = new X509Certificate(ca.cert);
    expect(await readCaFile(fileOf(certificate.raw), '--ca')).toEqual([certificate.toString()]);
    await expect(readCaFile(fileOf(utf16(ca.cert)), '--ca')).rejects.toThrow('byte order mark');
  });

  it('do not take a private key for a CA', async () => {
    await expect(readCaFile(fileOf(ca.key), '--ca')).rejects.toThrow('not a valid certificate file');
  });
});

describe('client commands', () => {
  it('all take a token file and a CA', () => {
    const program = new Command();
    for (const add of [addClientCommands, addClusterCommands, addAuthCommands]) add(program);
    const leaves = program.commands.flatMap((command) => (command.commands.length > 0 ? command.commands : [command]));
    expect(leaves.length).toBeGreaterThan(25);
    for (const { options } of leaves) {
      expect(options.map(({ long }) => long)).toEqual(expect.arrayContaining(['--token-file', '--ca']));
    }
  });

  it('prefer the flag, then FLOTILLA_TOKEN, and ignore empty variables', async () => {
    const environment = { FLOTILLA_TOKEN: 'variable', FLOTILLA_TOKEN_FILE: tokenFile, FLOTILLA_CA: '' };
    expect(await credentialsOf({ tokenFile: fileOf('flag') }, environment)).toMatchObject({ token: 'flag' });
    expect(await credentialsOf({}, environment)).toMatchObject({ token: 'variable', tls: undefined });
    expect(await credentialsOf({}, { ...environment, FLOTILLA_TOKEN: '' })).toMatchObject({ token });
  });

  it('use flags before the command, or the environment', async () => {
    const server = new URL(secure.url).host;
    const flags = ['--ca', caFile, `--token-file=${tokenFile}`, '--server', server];
    expect(await run([...flags, 'get', 'k'])).toMatchObject({ code: 0, stderr: '' });
    const environment = { FLOTILLA_SERVER: server, FLOTILLA_CA: caFile, FLOTILLA_TOKEN: token };
    expect(await run(['get', 'k'], { environment })).toMatchObject({ code: 0, stderr: '' });
  });

  it.each([
    ['no CA', ['--token-file', tokenFile], 1, "pass the cluster's ca.pem with --ca or FLOTILLA_CA"],
    ['no token', ['--ca', caFile], 6, 'Pass a valid token with --token-file or FLOTILLA_TOKEN'],
    ['--token', [`--token=${token}`], 2, '--token-file or FLOTILLA_TOKEN'],
    ['a token in the wrong place', ['--timeout', token], 2, 'flt_[redacted]'],
  ])('say what to do about %s', async (_, flags, code, advice) => {
    const finished = await runInProcess(['get', 'k', '--server', secure.url, ...flags]);
    expect(finished).toMatchObject({ code, stderr: expect.stringContaining(advice) as string });
    expect(finished.stderr).not.toContain(token);
  });
});

describe('a joining node', () => {
  function configOf(http: Config['tls']['http'], joinTokenFile: string | undefined): Config {
    const loaded = loadConfiguration({ file: undefined, flags: [], environment: {} });
    if (loaded.type !== 'ok') throw new Error('the default configuration is invalid');
    const { config } = loaded;
    return { ...config, tls: { ...config.tls, http, caFile }, auth: { ...config.auth, joinTokenFile } };
  }
  const ask = (config: Config, address: string) =>
    askToJoin({ config, addresses: [address], onWaiting: () => undefined });

  it.each([
    ['off', [['https://b:2'], ['http://a:1']]],
    ['optional', [['https://a:1', 'https://b:2'], ['http://a:1']]],
    ['required', [['https://a:1', 'https://b:2']]],
  ] as const)('never tries an https:// address without TLS when tls.http is %s', (mode, groups) => {
    expect(addressGroups(['http://a:1', 'https://b:2'], mode)).toEqual(groups);
  });

  it('presents its token during a migration, whichever scheme a recorded member serves by now', async () => {
    for (const member of [secure, plain]) {
      await ask(configOf('optional', tokenFile), member.url.replace('https:', 'http:'));
      expect(member.requests.at(-1)).toMatchObject({ method: 'POST', headers: { authorization: `Bearer ${token}` } });
    }
  });

  it('gives up when the cluster wants another token', async () => {
    await expect(ask(configOf('required', undefined), secure.url)).rejects.toThrow(/requires a token.*joinTokenFile/);
    await expect(ask(configOf('required', fileOf(newToken())), secure.url)).rejects.toThrow('refused the token in');
  });

  it('warns of an unusable token file before it needs one', async () => {
    const warnings: string[] = [];
    for (const path of [undefined, tokenFile, directory]) {
      await warnOfBadJoinToken(configOf('off', path), (warning) => warnings.push(warning));
    }
    expect(warnings).toEqual([expect.stringContaining('it is a directory')]);
  });
});
