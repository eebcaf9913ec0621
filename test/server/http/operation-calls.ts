/** A valid request for every operation of the OpenAPI document, made from its examples. */
import { routeDescriptions } from '../../../src/api/openapi/document.ts';
import { parameters } from '../../../src/api/openapi/parameters.ts';
import type { OperationDescription } from '../../../src/api/openapi/types.ts';
import type { Call } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

export interface OperationCall {
  readonly id: string;
  /** The path as the document has it. */
  readonly template: string;
  readonly call: Call & { readonly method: string };
}

export const operationCalls: readonly OperationCall[] = routeDescriptions.flatMap(({ path, operations }) =>
  Object.entries(operations).map(([method, operation]) => ({
    id: operation.operationId,
    template: path,
    call: {
      method: method.toUpperCase(),
      path: targetOf(path, operation),
      body: operation.body?.type === 'json' ? JSON.stringify(operation.body.example) : '',
    },
  })),
);

/** Its watches end at once, so that every response is finite. */
export async function startFiniteFront(fastPath: boolean): Promise<Front> {
  const front = await startFront({ limits: { fastPath } });
  front.node.watchOutcome = ({ begin }) => {
    begin().end({ type: 'shutting_down' });
    return { type: 'watching', close: () => undefined };
  };
  return front;
}

function targetOf(template: string, operation: OperationDescription): string {
  let path = template;
  const query = new URLSearchParams();
  for (const named of operation.parameters ?? []) {
    const parameter = typeof named === 'string' ? parameters[named] : named;
    const example = String('example' in parameter ? parameter.example : '');
    const isNeeded = 'required' in parameter || named === 'removedPrefix' || named === 'confirm';
    if (parameter.in === 'path') path = path.replace(`{${parameter.name}}`, example);
    else if (parameter.in === 'query' && isNeeded) query.set(parameter.name, example);
  }
  return query.size === 0 ? path : `${path}?${query.toString()}`;
}
