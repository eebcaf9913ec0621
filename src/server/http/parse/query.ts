/** Parses a query by a table from names to parsers. The table is the only list of the names that an endpoint accepts. */
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
import type { Config } from '../../../config/config.ts';
import { failure, isFailure, type Failure } from '../failure.ts';
import { parseQuery, parseSwitch } from './key-options.ts';

type QueryLimits = Config['limits'];

export interface QueryParameter<Result> {
  /** It may also be sent as `NAMEBase64`. */
  readonly hasBase64?: true;
  readonly parse: (values: ReadonlyMap<string, string>, name: string, limits: QueryLimits) => Result;
}

export type QueryTable = Readonly<Record<string, QueryParameter<unknown>>>;

export type Query<Table extends QueryTable> = {
  readonly [Name in keyof Table]: Exclude<ReturnType<Table[Name]['parse']>, Failure>;
};

/** A parameter with its own parser, which gets undefined if it is absent, and may return a `Failure`. */
export function parameter<Result>(
  parse: (sent: string | undefined, limits: QueryLimits) => Result,
): QueryParameter<Result> {
  return { parse: (values, name, limits) => parse(values.get(name), limits) };
}

export const text = parameter((sent) => sent);

/** False if absent. */
export const flag: QueryParameter<boolean | Failure> = { parse: parseSwitch };

/** Undefined if absent. */
export const optionalFlag: QueryParameter<boolean | undefined | Failure> = {
  parse: (values, name) => (values.has(name) ? parseSwitch(values, name) : undefined),
};

/** A key or a part of one, as text or as base64. */
export const bytes: QueryParameter<Buffer | undefined | Failure> = {
  hasBase64: true,
  parse: (values, name, { keyBytesMax }) =>
    parseBytes(name, { text: values.get(name), base64: values.get(`${name}Base64`) }, keyBytesMax),
};

/** From 1 to `max`. */
export function wholeNumber(max: number): QueryParameter<number | undefined | Failure> {
  return {
    parse(values, name) {
      const sent = values.get(name);
      if (sent === undefined) return undefined;
      if (/^[1-9]\d*$/.test(sent) && Number(sent) <= max) return Number(sent);
      return failure('invalid_request', `${name} must be a whole number from 1 to ${max}.`);
    },
  };
}

/** A duration, in ms. */
export function period({ msDefault, msMax }: Record<'msDefault' | 'msMax', number>): QueryParameter<number | Failure> {
  return {
    parse(values, name) {
      const sent = values.get(name);
      if (sent === undefined) return msDefault;
      const ms = parseTtl(sent);
      if (ms !== undefined && ms <= msMax) return ms;
      const help = `Use a duration such as 30s or 1m, of at most ${msMax / 60_000}m.`;
      return failure('invalid_request', explainDuration(name, sent, help));
    },
  };
}

export function namesOf(table: QueryTable): string[] {
  return Object.entries(table).flatMap(([name, { hasBase64 }]) => (hasBase64 ? [name, `${name}Base64`] : name));
}

/** Returns a parser of raw queries. It reports the first fault, in the order of the table. */
export function queryParser<Table extends QueryTable>(
  table: Table,
): (query: string, limits: QueryLimits) => Query<Table> | Failure {
  const [known, parameters] = [namesOf(table), Object.entries(table)];
  return (query, limits) => {
    const sent = parseQuery(query, known);
    if (isFailure(sent)) return sent;
    const refused = checkNames(sent.values, known);
    if (refused !== undefined) return refused;
    const parsed: Record<string, unknown> = {};
    for (const [name, { parse }] of parameters) {
      const value = parse(sent.values, name, limits);
      if (isFailure(value)) return value;
      parsed[name] = value;
    }
    return parsed as Query<Table>;
  };
}

/** Refuses an unknown parameter, because the client would expect it to have an effect. */
export function checkNames(values: ReadonlyMap<string, string>, known: readonly string[]): Failure | undefined {
  for (const name of values.keys()) {
    if (known.includes(name)) continue;
    const accepted = known.length === 0 ? '' : ` This route accepts ${known.join(', ')}.`;
    // The client adds advice to `Unknown query parameter "NAME".`
    return failure('invalid_request', `Unknown query parameter ${JSON.stringify(name)}.${accepted}`);
  }
  return undefined;
}

export function parseBytes(
  name: string,
  sent: { readonly text: string | undefined; readonly base64: string | undefined },
  keyBytesMax: number,
): Buffer | undefined | Failure {
  if (sent.text !== undefined && sent.base64 !== undefined) {
    return failure('invalid_request', `Pass either ${name} or ${name}Base64, not both.`);
  }
  if (sent.text === undefined && sent.base64 === undefined) return undefined;
  const decoded = sent.text === undefined ? Buffer.from(sent.base64 ?? '', 'base64') : Buffer.from(sent.text);
  if (sent.base64 !== undefined && decoded.toString('base64') !== sent.base64) {
    return failure('invalid_request', `${name}Base64 must be standard base64 with padding (RFC 4648, section 4).`);
  }
  if (decoded.length <= keyBytesMax) return decoded;
  // Released clients parse `start has N bytes; at most M`, and the same for `end`.
  return failure('invalid_key', `${name} has ${decoded.length} bytes; at most ${keyBytesMax} are allowed.`, {
    keyBytesMax,
  });
}
