/**
 * An HTTP client with keep-alive connections. It uses `node:http`, because loading `undici` takes longer (220 ms on one
 * of two cores) than starting a node.
 */
import { Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { createSecureContext } from 'node:tls';

export interface RequestOptions {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** The timeout for the request and its response. Default 10,000. */
  readonly timeoutMs?: number;
  /** The maximum number of 307 redirects to follow. Above the default of 0, the request asks to be redirected. */
  readonly redirectsMax?: number;
  /** The bearer token, or null to send none. Default: the admin token in a secure cluster. */
  readonly token?: string | null;
}

export interface Response {
  readonly status: number;
  /** Header names are lowercase. */
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** The body as text. */
  text(): string;
  /** Parses the body as JSON. Throws if it is invalid. */
  json(): unknown;
}

export interface HttpClientOptions {
  /** Idle connections to keep per node. Default 256. */
  readonly idleConnectionsMax?: number | undefined;
  /** The CA certificate to trust for https:// URLs, in PEM. */
  readonly ca?: string | undefined;
  /** The default bearer token. */
  readonly token?: string | undefined;
}

export class HttpClient {
  readonly #agent: Agent;
  readonly #httpsAgent: HttpsAgent;
  readonly #token: string | null;

  constructor({ idleConnectionsMax = 256, ca, token }: HttpClientOptions = {}) {
    const pool = { keepAlive: true, maxSockets: 256, maxFreeSockets: idleConnectionsMax };
    this.#agent = new Agent(pool);
    // Given `ca` itself, the agent would parse it again for every connection.
    this.#httpsAgent = new HttpsAgent(
      ca === undefined ? pool : { ...pool, secureContext: createSecureContext({ ca }) },
    );
    this.#token = token ?? null;
  }

  /** Rejects if the connection is refused or reset, or after `timeoutMs`. The request may still have been applied. */
  async request(method: string, url: string, options: RequestOptions = {}): Promise<Response> {
    let target = url;
    for (let redirects = 0; ; redirects += 1) {
      const response = await this.#exchange(method, target, options);
      const location = response.headers.location;
      if (response.status !== 307 || location === undefined || redirects >= (options.redirectsMax ?? 0))
        return response;
      target = new URL(location, target).href;
    }
  }

  close(): void {
    this.#agent.destroy();
    this.#httpsAgent.destroy();
  }

  #exchange(method: string, url: string, options: RequestOptions): Promise<Response> {
    const { timeoutMs = 10_000, token = this.#token, redirectsMax = 0 } = options;
    const headers = {
      ...(token !== null && { Authorization: `Bearer ${token}` }),
      ...(redirectsMax > 0 && { 'Flotilla-Route': 'redirect' }),
      ...options.headers,
    };
    const [send, agent] = url.startsWith('https:') ? [httpsRequest, this.#httpsAgent] : [httpRequest, this.#agent];
    return new Promise((resolve, reject) => {
      const outgoing = send(url, { method, headers, agent, signal: AbortSignal.timeout(timeoutMs) }, (incoming) => {
        const chunks: Buffer[] = [];
        incoming.on('data', (chunk: Buffer) => chunks.push(chunk));
        incoming.on('error', reject);
        incoming.on('end', () => {
          const body = Buffer.concat(chunks);
          const text = (): string => body.toString('utf8');
          const json = (): unknown => JSON.parse(text()) as unknown;
          resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body, text, json });
        });
      });
      outgoing.on('error', reject);
      outgoing.end(options.body);
    });
  }
}
