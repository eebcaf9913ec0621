/** A scripted node, for behaviour that real nodes cannot produce on demand. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import { binaryPageType, encodeBinaryPage } from '../../../src/api/binary-page.ts';
import { problem, type ErrorCode } from '../../../src/api/errors.ts';

export interface StubRequest {
  readonly method: string;
  /** Path and query. */
  readonly url: URL;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
  readonly atMs: number;
}

export interface StubResponse {
  readonly status: number;
  readonly headers?: Record<string, string>;
  readonly body?: string;
}

/** Streams a response. */
export type StubStream = (response: ServerResponse) => void;

/** Undefined breaks the connection, `torn` breaks it in the middle of the response, and `never` does not respond. */
export type Script = (request: StubRequest, count: number) => StubResponse | StubStream | 'never' | 'torn' | undefined;

export interface StubNode {
  readonly url: string;
  readonly requests: readonly StubRequest[];
  /** The headers of the identity checks. */
  readonly probes: readonly IncomingMessage['headers'][];
  close(): Promise<void>;
}

export interface StubOptions {
  readonly tls?: { readonly cert: string; readonly key: string };
  /** The response to the identity check. */
  readonly identity?: StubResponse;
}

export async function startStub(script: Script, { tls, identity }: StubOptions = {}): Promise<StubNode> {
  const requests: StubRequest[] = [];
  const probes: IncomingMessage['headers'][] = [];
  const serve = (incoming: IncomingMessage, response: ServerResponse): void => {
    // The client's identity check is not part of any script.
    if (incoming.url === '/livez') {
      probes.push(incoming.headers);
      return give(response, identity ?? ok({}, { 'Flotilla-Cluster': 'stub' }));
    }
    let body = '';
    incoming.setEncoding('utf8').on('data', (chunk: string) => (body += chunk));
    incoming.on('end', () => {
      const request = {
        method: incoming.method ?? '',
        url: new URL(incoming.url ?? '', 'http://stub'),
        headers: incoming.headers,
        body,
        atMs: performance.now(),
      };
      requests.push(request);
      const answer = script(request, requests.length);
      give(response, incoming.headers.accept === binaryPageType ? asBinaryPage(answer) : answer);
    });
  };
  const server = tls === undefined ? createServer(serve) : createTlsServer(tls, serve);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve());
      server.closeAllConnections();
    });
  return { url: `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`, requests, probes, close };
}

function give(response: ServerResponse, answer: ReturnType<Script>): void {
  if (answer === 'never') return;
  if (answer === 'torn') {
    response.writeHead(200, { ...node, 'Content-Length': '100' }).write('half', () => response.destroy());
    return;
  }
  if (answer === undefined) {
    response.destroy();
    return;
  }
  if (typeof answer === 'function') answer(response);
  else response.writeHead(answer.status, answer.headers).end(answer.body);
}

interface JsonItem extends Partial<Record<'key' | 'keyBase64' | 'value' | 'valueBase64' | 'expiresAt', string>> {
  readonly revision: number;
}

/** A script gives a page of a scan as JSON. Any other response stays as it is. */
function asBinaryPage(answer: ReturnType<Script>): ReturnType<Script> {
  if (typeof answer !== 'object' || answer.body?.includes('"items":') !== true) return answer;
  const { items, ...fields } = JSON.parse(answer.body) as { readonly items: readonly JsonItem[] };
  const bytesOf = (text?: string, base64 = '') =>
    text === undefined ? Buffer.from(base64, 'base64') : Buffer.from(text);
  const page = encodeBinaryPage(
    fields,
    items.map((item) => ({
      ...{ contentType: '', generation: 1, ttlMs: 0, leased: false, ...item },
      key: bytesOf(item.key, item.keyBase64),
      value: bytesOf(item.value, item.valueBase64),
      expiresAtMs: item.expiresAt === undefined ? 0 : Date.parse(item.expiresAt),
    })),
  );
  const headers = { ...answer.headers, 'Content-Type': binaryPageType };
  return (response) => void response.writeHead(answer.status, headers).end(page);
}

const node = { 'Flotilla-Node': 'stub', 'Flotilla-Partition': '1', 'Flotilla-Term': '3' };

export function ok(body: unknown, headers: Record<string, string> = {}): StubResponse {
  return { status: 200, headers: { ...node, ETag: '"1-7"', ...headers }, body: JSON.stringify(body) };
}

/** A watch stream that sends these lines and then calls `then`. By default it stays open. */
export function watched(
  lines: readonly { readonly event: string; readonly cursor?: string; readonly data?: object }[],
  then: StubStream = () => undefined,
): StubStream {
  return (response) => {
    response.writeHead(200, { 'Flotilla-Node': 'stub', 'Content-Type': 'application/x-ndjson' });
    for (const line of lines) response.write(`${JSON.stringify(line)}\n`);
    then(response);
  };
}

/** The client checks only the gzip framing of a backup. */
export const backupFile = gzipSync('backup');
export const backedUp: StubStream = (response) => void response.writeHead(200, node).end(backupFile);

/**
 * Decides which requests a follower redirects. A store without a map asks it to forward, so it also redirects the first
 * such request. Otherwise a new store would never see a redirect.
 */
export function redirectRule(): (headers: IncomingMessage['headers']) => boolean {
  let requests = 0;
  return (headers) => ++requests === 1 || headers['flotilla-route'] !== 'forward';
}

export const bookmark = (cursor: string) => ({ event: 'bookmark', cursor });

export function put(key: string, value: string, cursor: string) {
  return { event: 'put', cursor, data: { key, value, revision: 7, etag: '"1-7"', partition: 1 } };
}

/** A null value deletes its key. */
export function transaction(values: Readonly<Record<string, string | null>>, cursor: string) {
  const version = { revision: 8, etag: '"1-8"', partition: 1 };
  const changes = Object.entries(values).map(([key, value]) =>
    value === null
      ? { event: 'delete', data: { key, ...version } }
      : { event: 'put', data: { key, value, contentType: 'text/plain', ...version } },
  );
  return { event: 'transaction', cursor, data: { changes } };
}

export function ended(code: ErrorCode) {
  return { event: 'end', data: problem({ code, detail: `The stub says ${code}.`, requestId: 'r1' }) };
}

/** All its bytes are ASCII. */
export const emptyPage: StubResponse = {
  ...ok({}, { 'Content-Type': binaryPageType }),
  body: encodeBinaryPage({}, []).toString(),
};

export const written = ok({ key: 'k', revision: 7, partition: 1, created: true });

export function refusal(
  code: ErrorCode,
  headers: Record<string, string> = {},
  more: { readonly retryable?: boolean } = {},
): StubResponse {
  const body = problem({ code, detail: `The stub says ${code}.`, requestId: 'r1', ...more });
  const type = { 'Content-Type': 'application/problem+json' };
  return { status: body.status, headers: { ...node, ...type, ...headers }, body: JSON.stringify(body) };
}
