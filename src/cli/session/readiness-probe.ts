/** Asks one address for its `/readyz`. */
import { request as httpRequest, type Agent, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { isRecord } from '../../client/arguments/option-checker.ts';
import { createHttpAgent, createHttpsAgent } from '../../network/sockets/dial.ts';

/** A node's response to `/readyz`, or why there was none. */
export type Probe =
  | {
      readonly nodeId: string;
      readonly reasons: readonly string[];
      readonly warnings: readonly string[];
      readonly diskStalledMs?: number;
      readonly noData?: NoData;
    }
  /** `isUnreachable`: nothing responded, as opposed to a wrong certificate or another server. */
  | { readonly error: string; readonly isUnreachable?: boolean };

/** The node waits to join. */
export interface NoData {
  /** The URLs of the members that it asks. */
  readonly members: readonly string[];
  readonly quarantined: boolean;
}

export interface ProbeOptions {
  readonly ca: string[] | undefined;
  readonly timeoutMs: number;
  /** Reaches the node of an embedded store, which does not listen at its address. */
  readonly agent?: Agent | undefined;
}

const unreachableCodes = new Set([
  'ENOTFOUND',
  'EAI_AGAIN',
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ETIMEDOUT',
]);
const probeCharactersMax = 1024 * 1024;

/** Bypasses the client, which would fail over to another node. The route is public, so no token is sent. */
export async function probe(address: string, { ca, timeoutMs, agent: embedded }: ProbeOptions): Promise<Probe> {
  const isTls = embedded === undefined && address.startsWith('https:');
  const agent: Agent = embedded ?? (isTls ? createHttpsAgent(ca) : createHttpAgent());
  const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = isTls ? httpsRequest : httpRequest;
      const headers = { 'accept-encoding': 'identity' };
      request(new URL('/readyz', embedded ? 'http://localhost' : address), { agent, signal, headers }, resolve)
        .on('error', reject)
        .end();
    });
    let body = '';
    for await (const text of response.setEncoding('utf8') as AsyncIterable<string>) {
      body += text;
      if (body.length > probeCharactersMax) break;
    }
    return parseReadiness(body) ?? { error: `HTTP ${response.statusCode ?? 0}, not from Flotilla` };
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException;
    if (signal.aborted) return { error: `no response in ${timeoutMs} ms`, isUnreachable: true };
    return { error: message || (code ?? 'connection failed'), isUnreachable: unreachableCodes.has(code ?? '') };
  } finally {
    agent.destroy();
  }
}

function parseReadiness(body: string): Probe | undefined {
  try {
    const fields: unknown = JSON.parse(body);
    if (!isRecord(fields)) return undefined;
    const { nodeId, reasons, warnings = [], diskStalledMs } = fields;
    if (typeof nodeId !== 'string' || !Array.isArray(reasons) || !Array.isArray(warnings)) return undefined;
    const stall = typeof diskStalledMs === 'number' ? { diskStalledMs } : {};
    const noData = parseNoData(fields['noData']);
    return {
      nodeId,
      reasons: reasons.map(String),
      warnings: warnings.map(String),
      ...stall,
      ...(noData && { noData }),
    };
  } catch {
    return undefined;
  }
}

function parseNoData(field: unknown): NoData | undefined {
  if (!isRecord(field) || !Array.isArray(field['members'])) return undefined;
  return { members: field['members'].map(String), quarantined: field['quarantined'] === true };
}
