/** A stream of sequential requests, on keys that no other stream uses. */
import assert from 'node:assert/strict';
import { expectJson, expectProblem } from '../../server/http/expect-response.ts';
import type { Answer, Call } from '../../server/http/http-client.ts';
import type { SchemaName } from '../../../src/api/schemas.ts';
import type { ErrorCode } from '../../../src/api/errors.ts';
import { Model } from './model.ts';
import type { KeyPool } from './keys.ts';

export interface Plan {
  readonly request: Call;
  /** Throws if the response is wrong, and otherwise updates the model. */
  judge(answer: Answer): void;
  readonly neverRedirected?: true;
}

/** A drawn step. The exact request depends on the model's state when it runs. */
export type Move = (stream: Stream) => Plan;

/** A write with an idempotency key, and its result. */
export interface NamedWrite {
  readonly request: Call;
  readonly answer: Answer;
  /** Whether results are replayed per operation, as in a batch. */
  readonly each: boolean;
}

export interface MortalValue {
  readonly value: Buffer;
  /** The value must not expire before this time, on this process's clock. */
  readonly dueAt: number;
}

export class Stream {
  readonly pool: KeyPool;
  readonly model = new Model();
  readonly mortals = new Map<string, MortalValue>();
  readonly #name: string;
  #names = 0;
  named: NamedWrite | undefined;

  constructor(name: string, pool: KeyPool) {
    this.#name = name;
    this.pool = pool;
  }

  newName(): string {
    this.#names += 1;
    return `${this.#name}-${this.#names}`;
  }
}

export function pick<T>(from: readonly T[], index: number): T {
  const one = from[index % from.length];
  assert(one !== undefined, 'there is something to pick from');
  return one;
}

/** Checks the status and schema, and returns the body. */
export function expectBody(answer: Answer, status: number, schema: SchemaName): Record<string, unknown> {
  assert.equal(answer.status, status, answer.body.toString('utf8', 0, 500));
  return expectJson(answer, schema) as Record<string, unknown>;
}

/** Expects a problem with one of `codes`. The response to a HEAD has no body. */
export function expectRefusal(answer: Answer, codes: readonly ErrorCode[], ofHead = false): void {
  if (ofHead) {
    assert.equal(answer.body.length, 0);
    assert(answer.status >= 300, `status ${answer.status}`);
    return;
  }
  const told = (JSON.parse(answer.body.toString()) as { readonly code: ErrorCode }).code;
  assert(codes.includes(told), `expected ${codes.join(' or ')}, not ${answer.body.toString('utf8', 0, 500)}`);
  expectProblem(answer, told);
}

/** The key's exact bytes, from whichever JSON field holds them. */
export function expectKey(body: Record<string, unknown>, key: Buffer): void {
  const text = body['key'];
  const bytes = typeof text === 'string' ? Buffer.from(text) : Buffer.from(body['keyBase64'] as string, 'base64');
  assert.equal(bytes.toString('hex'), key.toString('hex'), 'the key is given back byte for byte');
}

export function expectBytes(given: Buffer, stored: Buffer): void {
  if (given.equals(stored)) return;
  const shown = (bytes: Buffer): string => `${bytes.length} bytes ${bytes.toString('hex', 0, 200)}`;
  assert.fail(`the value is not what was stored: ${shown(given)}, not ${shown(stored)}`);
}
