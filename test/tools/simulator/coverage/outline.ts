/**
 * Finds the statements, named functions and safety rules of a module.
 *
 * A statement is a declaration of variables, an expression statement, or a control statement such as `if`, `for`,
 * `return` or `throw`. An arrow function without braces counts as one too. Imports, types, blocks and the declarations
 * of functions and classes do not.
 */
import ts from 'typescript';

/** Lines start at 1, and `last` is inclusive. */
export interface Lines {
  readonly first: number;
  readonly last: number;
}

export interface Statement extends Lines {
  /** The offset at which to look up V8's count. */
  readonly offset: number;
  /** A statement that always begins before this one: the previous one of its block, or else the enclosing one. */
  readonly predecessor: Statement | undefined;
  /** The innermost named function around the statement. */
  readonly within: NamedFunction | undefined;
}

export interface NamedFunction extends Lines {
  readonly name: string;
}

export interface Outline {
  /** In the order of the text, so a statement comes before those nested in it. */
  readonly statements: readonly Statement[];
  /** The lines that each `Safety:` comment governs. */
  readonly safetyRules: readonly Lines[];
}

export function outlineOf(fileName: string, text: string): Outline {
  const options = { languageVersion: ts.ScriptTarget.Latest, jsDocParsingMode: ts.JSDocParsingMode.ParseNone };
  const source = ts.createSourceFile(fileName, text, options, true);
  const lineAt = (offset: number): number => source.getLineAndCharacterOfPosition(offset).line + 1;
  const linesOf = (node: ts.Node): Lines => ({ first: lineAt(node.getStart(source)), last: lineAt(node.end) });
  const statements: Statement[] = [];
  const safetyRules: Lines[] = [];
  /** The latest statement of each block, case or module. */
  const latest = new Map<ts.Node, Statement>();
  const visit = (node: ts.Node, outer: NamedFunction | undefined, enclosing: Statement | undefined): void => {
    if (isAmbient(node)) return;
    if (text.slice(node.pos, node.getStart(source)).includes('Safety:')) {
      safetyRules.push({ first: lineAt(node.getStart(source)), last: lineAt(endOfRule(node)) });
    }
    const name = functionName(node);
    const within = name === undefined ? outer : { name, ...linesOf(node) };
    let statement: Statement | undefined;
    if (isStatement(node)) {
      const predecessor = latest.get(node.parent) ?? enclosing;
      statement = { offset: node.getStart(source), predecessor, within, ...linesOf(node) };
      if ('statements' in node.parent) latest.set(node.parent, statement);
    } else if (ts.isArrowFunction(node) && !ts.isBlock(node.body)) {
      // The body may itself be a function, which has a count of its own. The arrow belongs only to this one.
      const offset = node.equalsGreaterThanToken.getStart(source);
      statement = { offset, predecessor: enclosing, within, ...linesOf(node.body) };
    }
    if (statement !== undefined) statements.push(statement);
    node.forEachChild((child) => visit(child, within, statement ?? enclosing));
  };
  source.forEachChild((child) => visit(child, undefined, undefined));
  return { statements, safetyRules };
}

function isStatement({ kind }: ts.Node): boolean {
  return kind >= ts.SyntaxKind.FirstStatement && kind <= ts.SyntaxKind.LastStatement;
}

function isAmbient(node: ts.Node): boolean {
  const modifiers = ts.canHaveModifiers(node) ? ts.getModifiers(node) : undefined;
  return modifiers?.some(({ kind }) => kind === ts.SyntaxKind.DeclareKeyword) ?? false;
}

/** A comment governs the code that it precedes. Among statements, it also governs the rest of their block. */
function endOfRule(node: ts.Node): number {
  const isInBlock = ts.isBlock(node.parent) || ts.isCaseClause(node.parent) || ts.isDefaultClause(node.parent);
  return isInBlock ? node.parent.end : node.end;
}

/** Undefined for other nodes, and for a callback without a name. */
function functionName(node: ts.Node): string | undefined {
  if (!ts.isFunctionLike(node) || !('body' in node)) return undefined;
  const { parent } = node;
  if (ts.isConstructorDeclaration(node)) return `new ${node.parent.name?.text ?? 'class'}`;
  const isAssigned =
    ts.isVariableDeclaration(parent) || ts.isPropertyAssignment(parent) || ts.isPropertyDeclaration(parent);
  return (node.name ?? (isAssigned ? parent.name : undefined))?.getText();
}
