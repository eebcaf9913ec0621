/** Finds the token and CA of a client command. A flag overrides the environment, and an empty variable is unset. */
import fs from 'node:fs';
import { isToken } from '../../api/tokens.ts';
import type { ConnectOptions } from '../../client/connect.ts';
import type { Environment } from '../../config/environment.ts';
import { readCaFile, readTokenFile } from './credential-files.ts';

export interface CredentialFlags {
  readonly tokenFile?: string;
  readonly ca?: string;
  readonly allowTokenOverHttp?: boolean;
}

const reloadIntervalMs = 1000;

export async function credentialsOf(flags: CredentialFlags, environment: Environment): Promise<ConnectOptions> {
  const variable = (name: string): string | undefined => variableOf(environment, name);
  const file = tokenFileOf(flags, environment);
  const caFile = flags.ca ?? variable('FLOTILLA_CA');
  const ca = caFile === undefined ? undefined : await readCaFile(caFile, flags.ca === caFile ? '--ca' : 'FLOTILLA_CA');
  return {
    token: file === undefined ? variable('FLOTILLA_TOKEN') : await readTokenFile(file.path, file.source),
    tls: ca && { ca },
    allowTokenOverHttp:
      flags.allowTokenOverHttp ?? /^(true|1)$/i.test(variable('FLOTILLA_ALLOW_TOKEN_OVER_HTTP') ?? ''),
  };
}

/**
 * Passes on each secret that the token file holds later, so that a command that keeps running outlasts a rotation.
 * Returns the function that stops it.
 */
export function followTokenFile(
  flags: CredentialFlags,
  environment: Environment,
  use: (token: string) => void,
): () => void {
  const file = tokenFileOf(flags, environment);
  if (file === undefined) return () => undefined;
  const reload = async (): Promise<void> => {
    // A pipe has nothing more to read.
    if (!(await fs.promises.stat(file.path)).isFile()) return;
    const token = await readTokenFile(file.path, file.source);
    if (isToken(token)) use(token);
  };
  // The last secret stays in use while the file is missing or half written.
  const timer = setInterval(() => void reload().catch(() => undefined), reloadIntervalMs).unref();
  return () => clearInterval(timer);
}

function tokenFileOf(
  { tokenFile }: CredentialFlags,
  environment: Environment,
): { readonly path: string; readonly source: string } | undefined {
  if (tokenFile !== undefined) return { path: tokenFile, source: '--token-file' };
  const path = variableOf(environment, 'FLOTILLA_TOKEN_FILE');
  if (path === undefined || variableOf(environment, 'FLOTILLA_TOKEN') !== undefined) return undefined;
  return { path, source: 'FLOTILLA_TOKEN_FILE' };
}

function variableOf(environment: Environment, name: string): string | undefined {
  return environment[name]?.trim() === '' ? undefined : environment[name];
}
