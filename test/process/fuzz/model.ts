/** The model of one stream's keys, which predicts the store's responses. */

export interface Stored {
  readonly value: Buffer;
  readonly contentType: string;
  /** Undefined if the write's response did not report it. */
  readonly etag: string | undefined;
  readonly revision: number;
  readonly expires: boolean;
}

/** The same in headers and in JSON fields. */
export interface Conditions {
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
}

/** The kind of a drawn condition. Its ETag is chosen when the request is sent. */
export type ConditionChoice =
  | 'none'
  | 'create'
  | 'match any'
  | 'match current'
  | 'match another'
  | 'match several'
  | 'none match current';

export class Model {
  readonly #stored = new Map<string, Stored>();

  get(key: Buffer): Stored | undefined {
    return this.#stored.get(key.toString('hex'));
  }

  put(key: Buffer, stored: Stored): void {
    this.#stored.set(key.toString('hex'), stored);
  }

  delete(key: Buffer): void {
    this.#stored.delete(key.toString('hex'));
  }
}

const another = '"1-9007199254740991"';

export function conditionsOf(choice: ConditionChoice, current: Stored | undefined): Conditions {
  const known = current === undefined ? another : (current.etag ?? '*');
  switch (choice) {
    case 'none':
      return {};
    case 'create':
      return { ifNoneMatch: '*' };
    case 'match any':
      return { ifMatch: '*' };
    case 'match current':
      return { ifMatch: known };
    case 'match another':
      return { ifMatch: another };
    case 'match several':
      return { ifMatch: known === '*' ? '*' : `"a,b", ${known}` };
    case 'none match current':
      return { ifNoneMatch: known === '*' ? '*' : `W/"x", ${known}` };
  }
}

/** Whether the conditions hold. It uses the drawn choice instead of the text, to avoid a second parser. */
export function holds(choice: ConditionChoice, current: Stored | undefined): boolean {
  const present = current !== undefined;
  switch (choice) {
    case 'none':
      return true;
    case 'create':
    case 'none match current':
      return !present;
    case 'match any':
    case 'match current':
    case 'match several':
      return present;
    case 'match another':
      return false;
  }
}

/** The expected status of a request that returns `success` unless a condition prevents it. */
export function expectedStatus(
  kind: 'get' | 'put' | 'delete',
  choice: ConditionChoice,
  current: Stored | undefined,
): number {
  const held = holds(choice, current);
  const present = current !== undefined;
  switch (kind) {
    case 'put':
      return held ? (present ? 200 : 201) : 412;
    case 'delete':
      return held ? (present ? 200 : 404) : 412;
    case 'get':
      if (choice === 'create' || choice === 'none match current') return present ? 304 : 404;
      return held ? (present ? 200 : 404) : 412;
  }
}
