/** Adapts the OpenAPI document to Swagger UI, so that "Try it out" sends a sensible request unedited. */

export interface ViewedParameter {
  readonly name: string;
  readonly in: string;
  readonly description: string;
  readonly required?: boolean;
  readonly schema: { readonly default?: string | number | boolean };
  readonly example?: string | number | boolean | undefined;
}

type Content = Readonly<Record<string, { readonly schema: object; readonly example?: unknown }>>;

export interface ViewedOperation {
  readonly operationId: string;
  readonly tags: readonly string[];
  readonly parameters: readonly (ViewedParameter | { readonly $ref: string })[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content?: Content; readonly $ref?: string }>>;
}

export interface ViewedDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, ViewedOperation>>>>;
  readonly components: { readonly parameters: Readonly<Record<string, ViewedParameter>>; readonly responses?: object };
}

/** Swagger UI would send the wildcard as the Content-Type, and the node would store it with the value. */
const valueContent: Content = {
  'text/plain': { schema: { type: 'string' }, example: 'Ada' },
  'application/json': { schema: {}, example: { name: 'Ada' } },
  'application/octet-stream': { schema: { type: 'string', format: 'binary' } },
};

export function forViewer(document: ViewedDocument): ViewedDocument {
  const shared = new Map<string, string>();
  const adapt = (operation: ViewedOperation): ViewedOperation => ({
    ...withConcreteBody(withSharedErrors(operation, shared)),
    parameters: operation.parameters.map((one) => ('$ref' in one ? one : withSafePrefill(one))),
  });
  // Each HEAD operation only repeats its GET.
  const paths = mapValues(document.paths, ({ head: _head, ...operations }) => mapValues(operations, adapt));
  const parameters = mapValues(document.components.parameters, withSafePrefill);
  const responses = Object.fromEntries([...shared].map(([text, name]) => [name, JSON.parse(text) as object]));
  return { ...document, paths, components: { ...document.components, parameters, responses } };
}

/** Swagger UI shows a response only once it has ended, which a watch never does. */
export function canTry(operation: ViewedOperation | undefined): boolean {
  return operation?.responses['200']?.content?.['text/event-stream'] === undefined;
}

/** Translates a link of the form `/docs#putKey` to Swagger UI's form. Returns any other fragment unchanged. */
export function deepLink({ paths }: ViewedDocument, fragment: string): string {
  const operations = Object.values(paths).flatMap((item) => Object.values(item));
  const operation = operations.find(({ operationId }) => fragment === `#${operationId}`);
  if (operation === undefined) return fragment;
  return `#/${encodeURIComponent(operation.tags[0] ?? '')}/${operation.operationId}`;
}

/**
 * Repeated error responses are most of the document, and Swagger UI converts all of it whenever an operation is opened.
 * `shared` maps the JSON of each distinct one to its name.
 */
function withSharedErrors(operation: ViewedOperation, shared: Map<string, string>): ViewedOperation {
  const responses = { ...operation.responses };
  for (const status of Object.keys(responses).filter((code) => Number(code) >= 400)) {
    const text = JSON.stringify(responses[status]);
    if (!shared.has(text)) shared.set(text, `error${shared.size}`);
    responses[status] = { $ref: `#/components/responses/${shared.get(text)}` };
  }
  return { ...operation, responses };
}

function withConcreteBody(operation: ViewedOperation): ViewedOperation {
  if (operation.requestBody?.content['*/*'] === undefined) return operation;
  return { ...operation, requestBody: { ...operation.requestBody, content: valueContent } };
}

/** Swagger UI sends every example. That would add a TTL to each put, and confirm a prefix delete for the user. */
function withSafePrefill(parameter: ViewedParameter): ViewedParameter {
  const { name, required, example, description } = parameter;
  // The example for a drain names a node that most clusters have.
  if (name === 'dry_run') return { ...parameter, example: true };
  if (required === true || example === undefined) return parameter;
  return { ...parameter, example: undefined, description: `${description} Example: \`${example}\`` };
}

function mapValues<From, To>(record: Readonly<Record<string, From>>, map: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value)]));
}
