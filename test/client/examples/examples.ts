/** Reads the examples from the doc comments of the public methods, and compiles them. */
import ts from 'typescript';
import { pathOf, programOf } from './program.ts';
import type { PublicMethod } from './public-methods.ts';

export interface Example {
  readonly method: PublicMethod;
  readonly code: string;
  /** The example's source file in the program of `compile`. */
  readonly path: string;
}

/** The only names that an example may use without declaring them. */
const globals = `
  declare const store: import('./scope.ts').Scope['store'];
  declare const users: import('./scope.ts').Scope['users'];
  declare const emails: import('./scope.ts').Scope['emails'];`;

export function examplesOf(method: PublicMethod): Example[] {
  return method.declarations.flatMap(exampleTagsOf).map((tag, at) => {
    const code = /^```ts\n([^]+)\n```$/.exec(ts.getTextOfJSDocComment(tag.comment) ?? '')?.[1];
    if (code === undefined) throw new Error(`The @example of ${method.name} must be one fenced ts block.`);
    return { method, code, path: pathOf(`${method.name}.${at}.ts`) };
  });
}

export function exampleTagsOf(declaration: ts.Node): ts.JSDocTag[] {
  return ts.getJSDocTags(declaration).filter(({ tagName }) => tagName.text === 'example');
}

/** Each example is a module of its own. */
export function compile(examples: readonly Example[]): ts.Program {
  const modules = examples.map(({ path, code }) => [path, `${code}\nexport {};`] as const);
  return programOf(new Map([...modules, [pathOf('globals.d.ts'), globals]]));
}
