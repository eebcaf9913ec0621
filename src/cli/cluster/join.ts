/** A new or wiped node asks the cluster to add it, as an operator could with `flotilla node add`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isLoopback, parseServers, usesTls, withTls } from '../../client/http/addresses.ts';
import type { NewNode } from '../../client/options/cluster.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { clientLimits } from '../../client/limits.ts';
import { Store } from '../../client/store.ts';
import type { Config } from '../../config/config.ts';
import { readCaFile, readTokenFile } from '../session/credential-files.ts';

type JoinConfig = Pick<Config, 'nodeId' | 'http' | 'peer' | 'labels' | 'placement' | 'tls' | 'auth' | 'insecure'>;

export interface JoinOptions {
  readonly config: JoinConfig;
  /** The URLs of any members. */
  readonly addresses: readonly string[];
  /** The URLs of members that have dialed this node. They are asked after `addresses`. */
  readonly announced?: (() => readonly string[]) | undefined;
  /** Reports what the node is waiting for. */
  readonly onWaiting: (reason: string) => void;
  /** Receives each warning of the cluster about this join, such as the splits that it causes. */
  readonly onRisk?: (risk: string) => void;
}

/** The pause between attempts while the cluster is unreachable or has no leader. */
const retryMs = 1000;

/** Resolves once the cluster has accepted the node. Rejects with the reason if it never will. */
export async function askToJoin({ config, addresses, announced, onWaiting, onRisk }: JoinOptions): Promise<void> {
  const { nodeId, http, peer, labels, placement } = config;
  const node = { nodeId, http: http.advertise, peer: peer.advertise, labels, weight: placement.weight };
  if (addresses.length === 0) {
    onWaiting(`waiting to join; add this node with: ${curlCommand(node, config)}`);
    if (announced === undefined) return;
  }
  const configured = addressGroups(addresses, config.tls.http);
  const reported: string[] = [];
  for (;;) {
    const groups = [...configured, ...addressGroups(announced?.() ?? [], config.tls.http)];
    for (const [at, servers] of groups.entries()) {
      try {
        for (const risk of await addNode(node, servers, config)) onRisk?.(risk);
        return;
      } catch (error) {
        if (!(error instanceof FlotillaError)) throw error;
        const final = finalError(error, config);
        // A node that only dialed this one may belong to another cluster, whose refusal must not stop it.
        if (final !== undefined && at < configured.length) throw final;
        const reason = (final ?? error).message.replace('tls.ca or --ca', 'tls.caFile');
        if (reason !== reported[at]) onWaiting(`waiting to join: ${reason}`);
        reported[at] = reason;
      }
    }
    await sleep(retryMs, undefined, { ref: false });
  }
}

/** Runs at startup: a member needs the file only after it has lost its data, which is too late to find a mistake. */
export async function warnOfBadJoinToken({ auth }: JoinConfig, warn: (problem: string) => void): Promise<void> {
  try {
    await joinToken(auth);
  } catch (error) {
    warn(`${(error as Error).message} This node needs that token to join, or to rejoin after losing its data.`);
  }
}

/**
 * The addresses to try with TLS, then those to try without. During a migration an address that was recorded as http://
 * may serve either or both. An https:// address is never tried without TLS, nor is any once this node requires TLS.
 */
export function addressGroups(addresses: readonly string[], mode: Config['tls']['http']): string[][] {
  const urls = addresses.flatMap((address) => parseServers(address));
  const secure = urls.filter((url) => usesTls(url) || mode !== 'off').flatMap((url) => withTls(url, true) ?? []);
  const plain = urls.filter((url) => !usesTls(url) && mode !== 'required');
  return [secure, plain].filter((group) => group.length > 0).map((group) => [...new Set(group)]);
}

/** Reads the token and the CA for each attempt, so that a node that waits for long follows their rotation. */
async function addNode(
  node: NewNode,
  servers: readonly string[],
  { tls, auth, insecure }: JoinConfig,
): Promise<readonly string[]> {
  const isTls = servers.some(usesTls);
  const ca = isTls && tls.caFile !== undefined ? await readCaFile(tls.caFile, 'tls.caFile') : undefined;
  await using store = new Store({
    servers,
    token: isTls || insecure || servers.every(isLoopback) ? await joinToken(auth) : undefined,
    allowTokenOverHttp: insecure,
    ca,
    connectionsPerNode: clientLimits.connectionsPerNodeDefault,
    timeoutMs: clientLimits.timeoutMsDefault,
    failFast: false,
  });
  return (await store.cluster.addNode(node)).risks;
}

async function joinToken({ joinTokenFile }: Config['auth']): Promise<string | undefined> {
  return joinTokenFile === undefined ? undefined : readTokenFile(joinTokenFile, 'auth.joinTokenFile');
}

/** A member marks transient refusals as retryable. Any other kind of failure may be transient too. */
function finalError(error: FlotillaError, config: JoinConfig): Error | undefined {
  const { code, retryable } = error;
  if (code === 'unauthenticated' || code === 'forbidden') return tokenRefused(error, config);
  return code === 'invalid_argument' || (code === 'change_refused' && !retryable) ? error : undefined;
}

function tokenRefused(cause: FlotillaError, { auth }: JoinConfig): Error {
  const problem =
    auth.joinTokenFile === undefined
      ? 'the cluster requires a token'
      : `the cluster refused the token in ${auth.joinTokenFile} (${cause.code})`;
  const advice = 'Set auth.joinTokenFile to a file with the output of: flotilla token create join --role join';
  return new Error(`Cannot join: ${problem}. ${advice}`, { cause });
}

function curlCommand(node: NewNode, { auth }: JoinConfig): string {
  // A label may contain a quote, which would end the shell's quoted string.
  const body = JSON.stringify(node).replaceAll("'", '\\u0027');
  const token = auth.required ? ' -H "Authorization: Bearer $FLOTILLA_TOKEN"' : '';
  return `curl -X POST <any member>/v1/cluster/nodes${token} -H 'Content-Type: application/json' -d '${body}'`;
}
