/**
 * The options that a put may have besides its TTL, content type and conditions. A row gives an option its JSON field,
 * its query parameter and their OpenAPI, and carries it from the command line through the client to the operation.
 */
import { flag, text } from './schema-parts.ts';

/** `excludes` is an option that cannot be combined with this one. It must have the same name in JSON and in a query. */
const rows = {
  keepTtl: { schema: flag, excludes: 'ttl', description: 'An existing key keeps its expiry time.' },
  lease: { schema: text, description: 'The id of a lease. The value is deleted when the lease ends.' },
  keepLease: { schema: flag, excludes: 'lease', description: 'An existing key stays attached to its lease.' },
} as const;

export type PutOptionName = keyof typeof rows;
type PutOptionSource = { readonly [Name in PutOptionName | 'ttl']?: unknown };
export type Given<From extends PutOptionSource> = {
  readonly [Name in PutOptionName]?: Exclude<From[Name], false | undefined>;
};

export const putOptionNames = Object.keys(rows) as readonly PutOptionName[];
export const putOptions = putOptionNames.map((name) => {
  const parameter = name.replaceAll(/[A-Z]/g, '_$&').toLowerCase();
  return { name, parameter, excludes: undefined, ...rows[name] };
});
export const putOptionSchemas = Object.fromEntries(putOptions.map(({ name, schema }) => [name, schema])) as {
  readonly [Name in PutOptionName]: (typeof rows)[Name]['schema'];
};

/** Picks the options that are set and not false. Returns undefined if none is, so that a plain put allocates nothing. */
export function givenPutOptions<From extends PutOptionSource>(from: From): Given<From> | undefined {
  // List every row here. Most puts have no option, and the loop's lookups would cost each of them 100 ns.
  if ((from.keepTtl ?? from.lease ?? from.keepLease) === undefined) return undefined;
  let given: Record<string, unknown> | undefined;
  for (const name of putOptionNames) {
    const value = from[name];
    if (value !== undefined && value !== false) (given ??= {})[name] = value;
  }
  return given;
}

/** The options that are set together with the one that they exclude. */
export function conflictingPutOptions(from: PutOptionSource): typeof putOptions {
  return putOptions.filter(({ name, excludes }) => excludes && from[name] && from[excludes] !== undefined);
}
