/** Reads, parses and validates a JSON request body. Its errors say what to send instead. */
import type { ErrorObject } from 'ajv';
import { removeNulls } from '../../../api/null-fields.ts';
import { conditionRule } from '../../../api/schema-parts.ts';
import { requestSchemas, type RequestBodies } from '../../../api/schemas.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Config } from '../../../config/config.ts';
import { readBody, type BodyResult } from './body.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure, type Failure } from '../failure.ts';
import { checkJsonLimits } from './json-limits.ts';
import { validatorOf } from './validators.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';

export type JsonBodyResult<T> = { readonly type: 'json'; readonly value: T } | { readonly type: 'aborted' } | Failure;

export async function readJson<Name extends keyof RequestBodies>(
  exchange: Exchange,
  name: Name,
  limits: Pick<Config['limits'], 'jsonBytesMax'>,
  memory: RequestMemory,
): Promise<JsonBodyResult<RequestBodies[Name]>> {
  const body = await readJsonBytes(exchange, limits, memory);
  return body.type === 'body' ? parseJson(name, body.bytes) : body;
}

/** The first half of `readJson`, for callers that also need the raw bytes. */
export function readJsonBytes(
  exchange: Exchange,
  limits: Pick<Config['limits'], 'jsonBytesMax'>,
  memory: RequestMemory,
): BodyResult | Promise<BodyResult> {
  return checkHeaders(exchange) ?? readBody(exchange, limits.jsonBytesMax, memory);
}

/** The second half of `readJson`. For `storedBytesMax` see `checkJsonLimits`. */
export function parseJson<Name extends keyof RequestBodies>(
  name: Name,
  bytes: Buffer,
  storedBytesMax?: number,
): { readonly type: 'json'; readonly value: RequestBodies[Name] } | Failure {
  const parsed = checkJsonLimits(bytes, storedBytesMax) ?? parse(bytes);
  if (parsed.type === 'failure') return parsed;
  const validate = validatorOf(name);
  const { value } = parsed;
  if (validate(value)) return { type: 'json', value };
  // Only now, so that a body without nulls is traversed once.
  removeNulls(requestSchemas[name], value);
  if (validate(value)) return { type: 'json', value };
  return failure('invalid_request', explainError(validate.errors?.[0]));
}

/**
 * What clients send when the user sets no type: nothing, the default of `curl -d`, the default of `fetch`. Browsers
 * send these across sites without a preflight; the gate refuses such requests by their origin.
 */
const defaultMediaTypes = ['', 'application/x-www-form-urlencoded', 'text/plain'];

function checkHeaders({ request: { headers } }: Exchange): Failure | undefined {
  const mediaType = headers['content-type']?.split(';')[0]?.trim().toLowerCase() ?? '';
  if (!/^application\/(?:.+\+)?json$/.test(mediaType) && !defaultMediaTypes.includes(mediaType)) {
    return failure('unsupported_media_type', 'Send JSON, with the header Content-Type: application/json.');
  }
  const encoding = headers['content-encoding'];
  if (encoding === undefined || encoding.toLowerCase() === 'identity') return undefined;
  return failure('unsupported_media_type', 'Content-Encoding is not supported. Send uncompressed JSON.');
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

function parse(bytes: Buffer): { readonly type: 'parsed'; readonly value: unknown } | Failure {
  if (bytes.length === 0) return failure('invalid_request', 'The body is empty; JSON was expected.');
  try {
    return { type: 'parsed', value: JSON.parse(utf8.decode(bytes)) };
  } catch (error) {
    // The decoder's message also explains invalid UTF-8.
    return failure('invalid_request', `The body is not JSON: ${errorMessage(error)}.`);
  }
}

/**
 * Names the field and what is wrong with it. The `description` beside a `pattern` must be a noun phrase that completes
 * "must be", and that of an object must be a sentence. `test/api/schemas.test.ts` checks both.
 */
function explainError(error: ErrorObject | undefined): string {
  if (error === undefined) return "The body does not match this route's schema. See /docs.";
  const path = dotted(error.instancePath);
  const subject = path === '' ? 'The body' : path;
  const described = error.parentSchema?.['description'] as string | undefined;
  const within = (name: unknown): string => shortened(path === '' ? String(name) : `${path}.${String(name)}`);
  if (described === conditionRule && error.data === null) {
    const advice =
      'Give it a value, omit it, or require an absent key with ifNoneMatch: "*" or, in compare, exists: false.';
    return `${path} is null, which could let a write replace any value. ${advice}`;
  }
  if (error.data === null && path !== '') return `${path} must not be null.`;
  // Ajv checks these rules about an object's fields before its type.
  const isAboutFields = error.keyword === 'oneOf' || error.keyword === 'not';
  const isObject = typeof error.data === 'object' && error.data !== null && !Array.isArray(error.data);
  if (isAboutFields && !isObject) return `${subject} must be object.`;
  switch (error.keyword) {
    case 'type':
      return `${subject} must be ${[error.schema as string | string[]].flat().join(' or ')}.`;
    case 'required':
      return `Missing required field: ${within(error.params['missingProperty'])}.`;
    case 'additionalProperties': {
      const unknown = `Unknown field: ${within(error.params['additionalProperty'])}.`;
      return described === undefined ? unknown : `${unknown} ${described}`;
    }
    case 'discriminator':
      return `${within('op')} must be "get", "put", "delete", "increment" or "touch".${operationHint(error.params['tagValue'])}`;
    case 'oneOf': {
      // Reported first only when both fields of a pair such as key and keyBase64 are present.
      const fields = (error.schema as { required: string[] }[]).flatMap(({ required }) => required);
      return `${subject} must have ${fields.join(' or ')}, not both.`;
    }
    case 'not':
      return `${path} may have value or valueBase64, not both. ${conditionRule}`;
    case 'pattern':
      return `${subject} must ${described === undefined ? 'match the required format' : `be ${described}`}.`;
    case 'enum':
      return `${subject} must be ${(error.schema as unknown[]).map((one) => JSON.stringify(one)).join(' or ')}.`;
    case 'const':
      return `${subject} must be ${JSON.stringify(error.schema)}.`;
    default:
      return `${subject} ${explainLimit(error.keyword, Number(error.schema))}.`;
  }
}

function explainLimit(keyword: string, limit: number): string {
  const unit = keyword.endsWith('Length') ? 'characters' : keyword.endsWith('Items') ? 'items' : 'fields';
  switch (keyword) {
    case 'minimum':
      return `must be at least ${limit}`;
    case 'exclusiveMinimum':
      return `must be above ${limit}`;
    case 'maximum':
      return `must be at most ${limit}`;
    case 'minLength':
    case 'minItems':
      return limit === 1 ? 'must not be empty' : `must have at least ${limit} ${unit}`;
    case 'maxLength':
    case 'maxItems':
    case 'maxProperties':
      return `must have at most ${limit} ${unit}`;
    default:
      return 'is not valid. See /docs';
  }
}

const operationSynonyms = {
  get: /^(?:get|read)$/i,
  put: /^(?:put|set|write)$/i,
  delete: /^(?:delete|del|remove|rm)$/i,
  increment: /^(?:increment|incr|incrby|inc|add)$/i,
  touch: /^(?:touch|expire|renew)$/i,
};

function operationHint(sent: unknown): string {
  if (typeof sent !== 'string') return '';
  const meant = Object.entries(operationSynonyms).find(([, synonyms]) => synonyms.test(sent))?.[0];
  return meant === undefined ? '' : ` Use "${meant}" instead of "${sent}".`;
}

/** An unknown field's name can be as long as the body. */
function shortened(path: string): string {
  return path.length <= shownCharactersMax ? path : `${path.slice(0, shownCharactersMax)}…`;
}

const shownCharactersMax = 100;

/** `/ops/0/key` is written `ops[0].key`. */
function dotted(instancePath: string): string {
  return instancePath
    .slice(1)
    .replaceAll(/\/([0-9]+)(?=\/|$)/g, '[$1]')
    .replaceAll('/', '.');
}
