/**
 * Keeps the time that a request asks a node to wait within `limits.requestTimeoutMsMax`. Only the text of a refusal has
 * that limit, in every release. A call keeps its own deadline, and may take more attempts.
 */
import { performance } from 'node:perf_hooks';
import { failureOf, type HttpFailure, type HttpRequest, type NodeResponse } from '../http/exchange.ts';

const header = 'Flotilla-Timeout-Ms';
const refusal = /Flotilla-Timeout-Ms must be a whole number from 1 to ([1-9]\d*)/;
/** An operator may raise the limit, so a store asks for more time again after this long. */
const rememberedMs = 60_000;

export class TimeoutLimit {
  #learned: { readonly msMax: number; readonly untilMs: number } | undefined;

  /** Lowers the timeout in the headers of a request that is about to be sent. */
  apply(request: HttpRequest): HttpRequest {
    if (this.#learned === undefined || performance.now() >= this.#learned.untilMs) return request;
    const { msMax } = this.#learned;
    const isTooLong = Number(request.headers[header]) > msMax;
    return isTooLong ? { ...request, headers: { ...request.headers, [header]: String(msMax) } } : request;
  }

  /** If the node has refused the timeout of `sent`, returns a failure on which the sender tries again at once. */
  maybeLearn(sent: HttpRequest, { status, body }: NodeResponse): HttpFailure | undefined {
    const digits = status === 400 ? refusal.exec(body.toString())?.[1] : undefined;
    if (digits === undefined || Number(sent.headers[header] ?? 0) <= Number(digits)) return undefined;
    const msMax = Number(digits);
    this.#learned = { msMax, untilMs: performance.now() + rememberedMs };
    // An upload cannot be resent.
    if (sent.upload !== undefined) return undefined;
    return { ...failureOf(`allows timeouts of at most ${msMax} ms`), noEffect: true, blameless: true };
  }
}
