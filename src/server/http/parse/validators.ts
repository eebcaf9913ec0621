/**
 * The validators of JSON request bodies. Compiling one blocks the Raft groups for tens of milliseconds, so the build
 * replaces this module in the bundle by precompiled code (`config/build/validators.js`). Unbundled, each compiles on first use.
 */
import { Ajv, type Options, type ValidateFunction } from 'ajv';
import { requestSchemas, type RequestBodies } from '../../../api/schemas.ts';

/** `strictRequired` is off because an operation requires `op`, which only its `oneOf` branches define. */
export const schemaOptions = {
  strict: true,
  strictRequired: false,
  allowUnionTypes: true,
  discriminator: true,
} as const satisfies Options;

/**
 * Validation stops at the first error, so a body full of errors costs no more than another. A test checks the schemas
 * themselves. `verbose` gives errors their schema's description.
 */
export const validatorOptions = {
  ...schemaOptions,
  meta: false,
  validateSchema: false,
  verbose: true,
} as const satisfies Options;

// The optimizer would double the time to compile without making validation faster.
const ajv = new Ajv({ ...validatorOptions, code: { optimize: false } });

/** Ajv compiles each schema only once. */
export function validatorOf<Name extends keyof RequestBodies>(name: Name): ValidateFunction<RequestBodies[Name]> {
  return ajv.compile<RequestBodies[Name]>(requestSchemas[name] as object);
}
