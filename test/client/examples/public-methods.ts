/** Finds everything that an application can call, by following the published types from the package's exports. */
import { readFileSync } from 'node:fs';
import ts from 'typescript';
import { isInPackage, pathOf, programOf } from './program.ts';

export interface PublicMethod {
  /** Such as `connect`, `Store.get` or `KeyvFlotilla.constructor`. */
  readonly name: string;
  /** One for each overload. */
  readonly declarations: readonly ts.Declaration[];
}

/** `flotilla/testing` starts test clusters, and is no part of the client. */
const omittedExports = ['./testing', './package.json'];

/** Another library calls these methods of an adapter, and documents them. */
const foreignInterfaces = `export interface Foreign {
  KeyvFlotilla: import('keyv').KeyvStoreAdapter;
  FlotillaSessionStore: import('express-session').Store;
  FlotillaRateLimitStore: import('express-rate-limit').Store;
}`;

/** Who implements the functions of a type. Those of the application, such as `onError`, are not methods. */
type Side = 'package' | 'application';

export function publicMethods(): PublicMethod[] {
  const { exports } = JSON.parse(readFileSync(pathOf('../../../package.json'), 'utf8')) as { exports: object };
  const entries = Object.keys(exports).filter((path) => !omittedExports.includes(path));
  const lines = entries.map((path, at) => `export * as entry${at} from 'flotilla${path.slice(1)}';`);
  const path = pathOf('entries.ts');
  const program = programOf(new Map([[path, [...lines, foreignInterfaces].join('\n')]]));
  const checker = program.getTypeChecker();
  const source = program.getSourceFile(path)!;

  const walk = new TypeWalk(checker, checker.getTypeAtLocation(source.statements.at(-1)!));
  for (const { moduleSpecifier } of source.statements.filter(ts.isExportDeclaration)) {
    const entry = checker.getSymbolAtLocation(moduleSpecifier!);
    if (entry === undefined) throw new Error(`${moduleSpecifier!.getText()} has no types. Run "npm run build".`);
    // These are the exported values. A class that is exported only as a type has no reachable static side.
    for (const value of checker.getTypeOfSymbol(entry).getProperties()) {
      walk.member(value.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(value) : value, 'package');
    }
  }
  return [...walk.methods.values()];
}

class TypeWalk {
  readonly methods = new Map<ts.Declaration, PublicMethod>();
  readonly #checker: ts.TypeChecker;
  readonly #foreign: ts.Type;
  /** Members are remembered by their declaration, because a generic type can have endless instances. */
  readonly #seen = { package: new Set<object>(), application: new Set<object>() };

  constructor(checker: ts.TypeChecker, foreign: ts.Type) {
    this.#checker = checker;
    this.#foreign = foreign;
  }

  member(symbol: ts.Symbol, ownerSide: Side): void {
    const declarations = (symbol.declarations ?? []).filter(isPublic);
    const [first] = declarations;
    if (first === undefined || this.#isForeign(first, symbol.name)) return;
    // A store stays the package's when the application passes it back, as to `collection`.
    const side = ts.isClassDeclaration(first.parent) ? 'package' : ownerSide;
    if (!this.#isNew(first, side)) return;
    const type = this.#checker.getNonNullableType(this.#checker.getTypeOfSymbol(symbol));
    if (side === 'package' && type.getCallSignatures().length > 0) this.#add(declarations);
    this.#type(type, side);
  }

  #type(type: ts.Type, side: Side): void {
    if (!this.#isNew(type, side)) return;
    for (const part of this.#partsOf(type)) this.#type(part, side);
    if (!(type.flags & ts.TypeFlags.Object)) return;
    for (const property of type.getProperties()) this.member(property, side);
    for (const signature of type.getCallSignatures()) this.#signature(signature, side);
    for (const signature of type.getConstructSignatures()) {
      // An application catches errors, and does not construct them.
      const isError = signature.getReturnType().getProperty('stack') !== undefined;
      if (!isError && signature.declaration && isPublic(signature.declaration)) this.#add([signature.declaration]);
      this.#signature(signature, side);
    }
  }

  /** The caller provides the arguments, so the sides swap: the package implements the `tx` of a callback. */
  #signature(signature: ts.Signature, side: Side): void {
    if (signature.declaration === undefined || !isPublic(signature.declaration)) return;
    this.#type(signature.getReturnType(), side);
    const caller = side === 'package' ? 'application' : 'package';
    for (const parameter of signature.parameters) this.#type(this.#checker.getTypeOfSymbol(parameter), caller);
  }

  /** The members of a union, the branches of a conditional type, and arguments such as the `T` of `Promise<T>`. */
  #partsOf(type: ts.Type): readonly ts.Type[] {
    if (type.isUnionOrIntersection()) return type.types;
    if (type.flags & ts.TypeFlags.Conditional) {
      const { trueType, falseType } = (type as ts.ConditionalType).root.node;
      return [trueType, falseType].map((branch) => this.#checker.getTypeFromTypeNode(branch));
    }
    if (type.isTypeParameter()) return [type.getConstraint() ?? []].flat();
    return isReference(type) ? this.#checker.getTypeArguments(type) : [];
  }

  #isForeign(declaration: ts.Declaration, name: string): boolean {
    const contract = this.#foreign.getProperty(ownerOf(declaration) ?? '');
    return contract !== undefined && this.#checker.getTypeOfSymbol(contract).getProperty(name) !== undefined;
  }

  #isNew(item: object, side: Side): boolean {
    if (this.#seen[side].has(item)) return false;
    this.#seen[side].add(item);
    return true;
  }

  #add(declarations: readonly ts.Declaration[]): void {
    const first = declarations[0]!;
    const own = ts.getNameOfDeclaration(first)?.getText() ?? 'constructor';
    const owner = ownerOf(first);
    this.methods.set(first, { name: owner === undefined ? own : `${owner}.${own}`, declarations });
  }
}

function isPublic(declaration: ts.Declaration): boolean {
  const isHidden = ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier;
  return isInPackage(declaration) && !isHidden;
}

function isReference(type: ts.Type): type is ts.TypeReference {
  return Boolean(type.flags & ts.TypeFlags.Object && (type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference);
}

function ownerOf({ parent }: ts.Declaration): string | undefined {
  return ts.isClassDeclaration(parent) || ts.isInterfaceDeclaration(parent) ? parent.name?.text : undefined;
}
