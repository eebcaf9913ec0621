/** Finds the declarations that an example calls. It goes by types, so `store.get` does not count for `tx.get`. */
import ts from 'typescript';

/** These functions call a method of their argument. */
const hooks: Readonly<Record<string, string>> = { 'JSON.stringify': 'toJSON', 'console.log': '[inspect.custom]' };

export function declarationsCalledIn(source: ts.SourceFile, checker: ts.TypeChecker): Set<ts.Declaration> {
  const methodOf = (receiver: ts.Node, name: string): ts.Declaration[] =>
    checker
      .getNonNullableType(checker.getTypeAtLocation(receiver))
      .getProperties()
      .flatMap(({ declarations = [] }) => declarations)
      .filter((declaration) => ts.getNameOfDeclaration(declaration)?.getText() === name);

  function calledBy(node: ts.Node): ts.Declaration[] {
    if (ts.isCallExpression(node) || ts.isNewExpression(node)) {
      const hook = hooks[node.expression.getText()];
      if (hook !== undefined) return (node.arguments ?? []).flatMap((argument) => methodOf(argument, hook));
      const signature = checker.getResolvedSignature(node)?.declaration;
      if (signature === undefined) return [];
      // In `text: () => string`, the comment is on the property.
      return [ts.isPropertySignature(signature.parent) ? signature.parent : signature];
    }
    if (ts.isVariableDeclaration(node) && node.parent.getFirstToken()?.kind === ts.SyntaxKind.AwaitKeyword) {
      return methodOf(node.name, '[Symbol.asyncDispose]');
    }
    if (ts.isForOfStatement(node)) return methodOf(node.expression, '[Symbol.iterator]');
    if (ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword) {
      return methodOf(node.right, '[Symbol.hasInstance]');
    }
    return [];
  }

  const called = new Set<ts.Declaration>();
  function visit(node: ts.Node): void {
    for (const declaration of calledBy(node)) called.add(declaration);
    node.forEachChild(visit);
  }
  visit(source);
  return called;
}
