/** The types of the route descriptions, from which the OpenAPI document is generated. */
import type { ErrorCode } from '../errors.ts';
import type { RequestBodies, SchemaName } from '../schemas.ts';
import type { HeaderName, OpenApiParameter, ParameterName } from './parameters.ts';

export type Method = 'get' | 'put' | 'post' | 'delete';

export interface RouteDescription {
  /** An OpenAPI path template. A variable at the end matches the rest of the path, including slashes. */
  readonly path: string;
  /** Without this, each GET also gets a HEAD operation. */
  readonly withoutHead?: true;
  readonly operations: { readonly [M in Method]?: OperationDescription };
}

export interface OperationDescription {
  readonly operationId: string;
  readonly tag: TagName;
  /** The required role. Default: `token`, which is any valid token with grants for the keys in the request. */
  readonly access?: 'public' | 'token' | 'monitor' | 'join' | 'backup' | 'admin';
  readonly summary: string;
  readonly description?: string;
  /** A name from `parameters.ts`, or a parameter that is described in place. */
  readonly parameters?: readonly (ParameterName | OpenApiParameter)[];
  readonly body?: BodyDescription;
  readonly responses: readonly ResponseDescription[];
  /** Its errors, in addition to those that any route can return. */
  readonly problems?: readonly ErrorCode[];
}

/** Bytes of any content type, or JSON that matches the named schema. */
export type BodyDescription =
  | { readonly type: 'bytes' }
  | { readonly type: 'json'; readonly schema: keyof RequestBodies; readonly example: object; readonly optional?: true };

export interface ResponseDescription {
  readonly status: number;
  readonly description: string;
  readonly headers?: readonly HeaderName[];
  readonly content?: ContentDescription;
}

export type ContentDescription =
  | { readonly type: 'bytes' }
  | { readonly type: 'gzip' }
  | { readonly type: 'html' }
  /** Prometheus's text format. */
  | { readonly type: 'metrics' }
  /** NDJSON. Each line matches the schema. */
  | { readonly type: 'lines'; readonly lines: SchemaName }
  /** Server-sent events, or NDJSON for a client that accepts `application/x-ndjson`. */
  | { readonly type: 'events'; readonly lines: SchemaName }
  /** With `lines`, a client that accepts `application/x-ndjson` gets NDJSON of that schema instead. */
  | {
      readonly type: 'json';
      readonly schema: SchemaName;
      readonly lines?: SchemaName;
      /** The media type of a binary form, for a client that accepts it. */
      readonly binary?: string;
    };

export function jsonBody<Name extends keyof RequestBodies>(schema: Name, example: RequestBodies[Name]) {
  return { type: 'json', schema, example } as const;
}

export function json(status: number, schema: SchemaName, description: string): ResponseDescription {
  return { status, description, content: { type: 'json', schema } };
}

export const tags = {
  keys: 'Single keys: linearizable reads and durable writes.',
  'many keys': 'Several keys in one request.',
  leases: 'Keys that are deleted when their client stops renewing them.',
  locks: 'Fair locks with fencing tokens. An election is a lock with a value.',
  'simple routes': 'Shorthand routes to set, get and delete a key. Always forwarded, never redirected.',
  cluster: 'Membership, partition leaders and key placement.',
  auth: 'Roles and tokens.',
  node: 'Health checks, metrics and documentation.',
} as const;

export type TagName = keyof typeof tags;
