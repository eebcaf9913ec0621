/** The client counts a node without a cluster as unreachable. Only that node's `/readyz` says what it waits for. */
import { FlotillaError } from '../../client/connect.ts';
import { parseServers } from '../../client/http/addresses.ts';
import { trustedCas } from '../../client/http/tls.ts';
import { unjoinedReason } from '../../client/routing/cluster-identity.ts';
import { credentialsOf, type CredentialFlags } from './credentials.ts';

interface ProbeFlags extends CredentialFlags {
  readonly server: string;
  /** In ms. */
  readonly timeout: number;
}

/** Returns an error with the reasons of such a node, or `error` itself if it has another cause. */
export async function explainUnformed(error: FlotillaError, flags: ProbeFlags): Promise<FlotillaError> {
  const { code, outcome, detail } = error;
  if (code !== 'unreachable' || outcome !== 'not_applied' || !detail.includes(unjoinedReason)) return error;
  const { probe } = await import('./readiness-probe.ts');
  const { tls } = await credentialsOf(flags, process.env);
  const options = { ca: tls && trustedCas(tls), timeoutMs: flags.timeout };
  const probes = await Promise.all(parseServers(flags.server, { tls: !!tls }).map((url) => probe(url, options)));
  const waiting = probes.filter((one) => 'nodeId' in one).find(({ reasons }) => reasons.length > 0);
  if (waiting === undefined) return error;
  return new FlotillaError({
    code: 'no_leader',
    status: 503,
    detail: `Node ${waiting.nodeId} is not ready: ${waiting.reasons.join('; ')}.`,
    outcome,
    retryable: true,
  });
}
