/** The server does not validate its own schemas at startup, so this checks them against the standard. */
import { Ajv } from 'ajv';
import { expect, test } from 'vitest';
import { hostPortPattern, nodeIdPattern, httpUrlPattern } from '../../src/api/member-fields.ts';
import { requestSchemas, schemas, type SchemaName } from '../../src/api/schemas.ts';
import { toJsonSchema } from '../../src/config/checks.ts';
import { configSchema } from '../../src/config/schema.ts';
import { schemaOptions } from '../../src/server/http/parse/validators.ts';
import { parseJson } from '../../src/server/http/parse/json-body.ts';
import { defaults } from '../../src/config/config.ts';

test.each([
  ['configuration', toJsonSchema(configSchema)],
  ...Object.entries(requestSchemas).map(([name, schema]) => [name, schema] as const),
] as const)('%s is a sound JSON schema', (_name, schema) => {
  const ajv = new Ajv(schemaOptions);
  expect(ajv.validateSchema(schema)).toBe(true);
  expect(() => ajv.compile(schema)).not.toThrow();
});

test('a description that a validation error quotes fits into its sentence', () => {
  const misfits: string[] = [];
  JSON.stringify(requestSchemas, (_name, schema: Record<string, unknown> | null) => {
    const description = schema?.['description'];
    if (schema === null || typeof description !== 'string') return schema;
    // It follows "must be" if a pattern fails, and a full stop if a field is unknown.
    if ('pattern' in schema && !/^[^A-Z].*[^.]$/.test(description)) misfits.push(description);
    if (schema['additionalProperties'] === false && !/^[A-Z].*\.$/.test(description)) misfits.push(description);
    return schema;
  });
  expect(misfits).toEqual([]);
  expect(parseJson('revokeCertificate', Buffer.from('{"serial":"xyz"}'))).toMatchObject({
    detail: 'serial must be a serial number in hexadecimal, with or without colons.',
  });
});

test('all defaults are valid', () => {
  const schema = withoutRequired(toJsonSchema(configSchema));
  const validate = new Ajv({ strict: true, allErrors: true }).compile(schema);
  expect(Object.keys(defaults).length).toBeGreaterThan(5);
  validate(defaults);
  expect(validate.errors ?? []).toEqual([]);
  expect(validate({ ...defaults, raft: { ...defaults.raft, tickMs: -1 } })).toBe(false);
});

test.each([
  [nodeIdPattern, ['n1', 'A.b_c-9', 'n'.repeat(64)], ['', 'n 1', 'n/1', 'ñ', 'n'.repeat(65), 'n1\n']],
  [
    hostPortPattern,
    ['h:1', '10.0.0.1:65535', '[::1]:7101'],
    ['h', 'h:0', 'h:65536', 'h:99999', '::1:1', 'a b:1', ':1', 'u@h:1'],
  ],
  [
    httpUrlPattern,
    ['http://h', 'https://h', 'http://h:65535', 'http://[::1]:1'],
    ['ftp://h', 'h:1', 'http://', 'http://h/', 'http://h?a', 'http://h#a', 'http://u@h', 'http://h:', 'http://h:65536'],
  ],
] as const)('%s is what a member may be called, or where it may be reached', (pattern, right, wrong) => {
  const validate = new Ajv().compile({ type: 'string', pattern });
  expect(right.filter((text) => !validate(text))).toEqual([]);
  expect(wrong.filter((text) => validate(text))).toEqual([]);
});

const move = { partition: 1, from: null, to: 'n2', bytes: 0 };
const plan = { moves: [move], replicas: 1, bytes: 0, fraction: 1, ideal: 0, risks: ['one'] };
const step = { partition: 1, reason: 'join', from: [], to: ['n2'], step: 'catch_up', progress: 0.5, lag: 0 };
const operation = { ...step, since: '2026-01-02T03:04:05.006Z' };

test.each([
  ['plan', { plan }, true],
  ['plan', { plan: { ...plan, more: 1 } }, false],
  ['plan', { plan: { ...plan, moves: [{ ...move, more: 1 }] } }, false],
  ['plan', { plan: { ...plan, moves: [{ ...move, from: undefined }] } }, false],
  ['plan', { plan: { ...plan, fraction: 1.1 } }, false],
  ['plan', { plan, more: 1 }, false],
  ['operations', { operations: [operation, { ...operation, blockedBy: 'n2 is down' }] }, true],
  ['operations', { operations: [{ ...operation, more: 1 }] }, false],
  ['operations', { operations: [{ ...operation, since: 5 }] }, false],
  ['operations', { operations: [{ ...operation, step: 'dance' }] }, false],
  ['operations', { operations: [{ ...operation, progress: -0.1 }] }, false],
] as const satisfies readonly (readonly [SchemaName, object, boolean])[])(
  '%s takes its own shape and no other: %j',
  (name, body, right) => {
    const value: unknown = JSON.parse(JSON.stringify(body));
    expect(new Ajv({ allowUnionTypes: true }).validate(schemas[name], value)).toBe(right);
  },
);

function withoutRequired(schema: object): object {
  return JSON.parse(
    JSON.stringify(schema, (name, value: unknown) => (name === 'required' ? undefined : value)),
  ) as object;
}
