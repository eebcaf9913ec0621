/** Compiles the validators of JSON request bodies at build time. See `src/server/http/parse/validators.ts`. */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Ajv } from 'ajv';
import standaloneCode from 'ajv/dist/standalone/index.js';

/** A bundler plugin that replaces the validators' module of the compiled program in `directory`. */
export function precompiledValidators(directory) {
  const load = (file) => import(pathToFileURL(resolve(directory, file)).href);
  return {
    name: 'precompiled-validators',
    load: {
      filter: { id: /[/\\]server[/\\]http[/\\]parse[/\\]validators\.js$/ },
      async handler() {
        const { validatorOptions } = await load('server/http/parse/validators.js');
        const { requestSchemas } = await load('api/schemas.js');
        const ajv = new Ajv({
          ...validatorOptions,
          schemas: requestSchemas,
          code: { source: true, esm: true, lines: true },
        });
        const names = Object.keys(requestSchemas);
        return `${standaloneCode(ajv, Object.fromEntries(names.map((name) => [`${name}Validator`, name])))}
          const validators = { ${names.map((name) => `${name}: ${name}Validator`).join(', ')} };
          export function validatorOf(name) { return validators[name]; }`;
      },
    },
  };
}
