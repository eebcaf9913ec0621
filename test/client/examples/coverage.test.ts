/** Every public method shows an example in an editor. `examples.long.test.ts` checks that the examples work. */
import ts from 'typescript';
import { expect, it } from 'vitest';
import { declarationsCalledIn } from './calls.ts';
import { compile, examplesOf, exampleTagsOf } from './examples.ts';
import { isInPackage } from './program.ts';
import { publicMethods } from './public-methods.ts';

const methods = publicMethods();
const examples = methods.flatMap(examplesOf);
const program = compile(examples);

it('finds methods through results, properties, callbacks and conditional types', () => {
  const names = methods.map(({ name }) => name);
  const reached = ['open', 'Lock.release', 'AuthCalls.whoami', 'Content.text', 'Tx.get', 'Job.commit', 'Index.get'];
  expect(names).toEqual(expect.arrayContaining([...reached, 'KeyvFlotilla.constructor']));
  for (const name of ['Mirror.open', 'WorkOptions.onError', 'KeyvFlotilla.get']) expect(names).not.toContain(name);
});

it('has an @example on every public method', () => {
  // For an overload without a comment of its own, an editor shows that of the first.
  const isShown = (overload: ts.Node, at: number): boolean =>
    at === 0 || ts.getJSDocCommentsAndTags(overload).length > 0;
  const lacking = methods.filter(({ declarations }) =>
    declarations.filter(isShown).some((overload) => exampleTagsOf(overload).length === 0),
  );
  const advice = 'Add an @example to these methods, as in docs/internals/contributing.md, and build again';
  expect(
    lacking.map(({ name }) => name),
    advice,
  ).toEqual([]);
});

it('calls each method in its example', () => {
  const unrelated = examples.filter(({ method, path }) => {
    const called = declarationsCalledIn(program.getSourceFile(path)!, program.getTypeChecker());
    return !method.declarations.some((declaration) => called.has(declaration));
  });
  expect(
    unrelated.map(({ method }) => method.name),
    'The examples of these methods do not call them',
  ).toEqual([]);
});

it('has no @example elsewhere in the published types, where no test would run it', () => {
  const tested = new Set<ts.Node>(methods.flatMap(({ declarations }) => declarations));
  const untested: string[] = [];
  function visit(node: ts.Node): void {
    if (!tested.has(node) && exampleTagsOf(node).length > 0) untested.push(node.getText().split('\n')[0]!);
    node.forEachChild(visit);
  }
  program.getSourceFiles().filter(isInPackage).forEach(visit);
  expect(untested).toEqual([]);
});
