/** Finds the token and CA of a client command. A flag overrides the environment, and an empty variable is unset. */
import type { ConnectOptions } from '../client/connect.ts';
import type { Environment } from '../config/environment.ts';
import { readCaFile, readTokenFile } from './credential-files.ts';

export interface CredentialWords {
  readonly tokenFile?: string;
  readonly ca?: string;
  readonly allowTokenOverHttp?: boolean;
}

export async function credentialsOf(words: CredentialWords, environment: Environment): Promise<ConnectOptions> {
  const variable = (name: string): string | undefined =>
    environment[name]?.trim() === '' ? undefined : environment[name];
  const caFile = words.ca ?? variable('FLOTILLA_CA');
  const ca = caFile === undefined ? undefined : await readCaFile(caFile, words.ca === caFile ? '--ca' : 'FLOTILLA_CA');
  return {
    token: await tokenOf(words, variable),
    tls: ca && { ca },
    allowTokenOverHttp:
      words.allowTokenOverHttp ?? /^(true|1)$/i.test(variable('FLOTILLA_ALLOW_TOKEN_OVER_HTTP') ?? ''),
  };
}

async function tokenOf(
  { tokenFile }: CredentialWords,
  variable: (name: string) => string | undefined,
): Promise<string | undefined> {
  if (tokenFile !== undefined) return readTokenFile(tokenFile, '--token-file');
  const [token, path] = [variable('FLOTILLA_TOKEN'), variable('FLOTILLA_TOKEN_FILE')];
  return token ?? (path === undefined ? undefined : readTokenFile(path, 'FLOTILLA_TOKEN_FILE'));
}
