/**
 * Finds the changes to a package's declarations that can break a program written for a release: a removed export or
 * member, a narrower parameter, a wider result. Plain assignability would not do. It compares method parameters in
 * both directions, ignores removed options, and rejects every class with private fields.
 *
 * New members, optional parameters, overloads and variants of a tagged union, such as error codes, are compatible.
 * Type parameters count as their constraints, so `test/client/package/typed-results.ts` checks what calls infer.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, sep } from 'node:path';
import { gunzipSync } from 'node:zlib';
import ts from 'typescript';
import { newestRelease, recordedFile, workingTree } from './builds.js';

/** The program supplies an `input`, and receives an `output`. */
type Role = 'input' | 'output';

/** One way to call a function. A rest parameter of several tuples gives a signature several forms. */
interface CallForm {
  readonly parameters: readonly { readonly name: string; readonly type: ts.Type; readonly isOptional: boolean }[];
  readonly result: ts.Type;
}

const refusesUndefined = ': refuses undefined';

/** Compares the package in `directory` with its recording in the newest release. */
export function changesSinceRelease(name: string, directory: string): string[] {
  const root = mkdtempSync(join(tmpdir(), 'flotilla-types-'));
  try {
    symlinkSync(join(workingTree, 'node_modules'), join(root, 'node_modules'), 'junction');
    unpack(recordedFile(newestRelease, 'types.tar.gz'), root);
    return typeChanges(join(root, name), directory);
  } finally {
    rmSync(root, { recursive: true });
  }
}

/** Reads a gzipped tar archive of files and folders with names of up to 100 bytes. */
function unpack(archive: string, directory: string): void {
  const blockBytes = 512;
  const tar = gunzipSync(readFileSync(archive));
  for (let at = 0; tar.readUInt8(at) !== 0;) {
    const field = (from: number, length: number) => tar.toString('utf8', at + from, at + from + length).split('\0')[0]!;
    const [path, bytes, type] = [join(directory, field(0, 100)), parseInt(field(124, 12), 8), field(156, 1)];
    at += blockBytes;
    if (type === '0') {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, tar.subarray(at, at + bytes));
    } else if (type !== '5') throw new Error(`${archive}: ${path} has the unsupported type ${type}`);
    at += Math.ceil(bytes / blockBytes) * blockBytes;
  }
}

/** `released` and `current` are the directories of two versions of a package. */
export function typeChanges(released: string, current: string): string[] {
  const files = [current, released].flatMap((directory) => [...entryPoints(directory).values()]);
  const program = ts.createProgram(files, {
    strict: true,
    exactOptionalPropertyTypes: true,
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
    types: ['node'],
    typeRoots: [join(workingTree, 'node_modules/@types')],
  });
  const comparison = new Comparison(program.getTypeChecker(), [current, released]);
  const now = entryPoints(current);
  return [...entryPoints(released)].flatMap(([entry, file]) => {
    const [was, is] = [file, now.get(entry)].map((path) => path && program.getSourceFile(path));
    return was && is ? comparison.modules(entry, was, is) : [`${entry}: has no declarations`];
  });
}

function entryPoints(directory: string): Map<string, string> {
  const { exports } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as { exports: object };
  const below = (at: string, target: unknown): [string, string][] =>
    Object.entries(typeof target === 'object' ? target! : {}).flatMap(([condition, inner]) =>
      condition === 'types' ? [[at, join(directory, inner as string)]] : below(`${at} ${condition}`.trim(), inner),
    );
  return new Map(below('', exports));
}

class Comparison {
  readonly #checker: ts.TypeChecker;
  readonly #packages: readonly string[];
  readonly #known = {
    input: new Map<ts.Type, Map<ts.Type, string[]>>(),
    output: new Map<ts.Type, Map<ts.Type, string[]>>(),
  };

  constructor(checker: ts.TypeChecker, packages: readonly string[]) {
    this.#checker = checker;
    // The compiler's file names have forward slashes on every system.
    this.#packages = packages.map((root) => root.replaceAll(sep, '/'));
  }

  modules(at: string, wasFile: ts.SourceFile, isFile: ts.SourceFile): string[] {
    const checker = this.#checker;
    const exportsOf = (file: ts.SourceFile) =>
      new Map(checker.getExportsOfModule(checker.getSymbolAtLocation(file)!).map((one) => [one.name, one]));
    const target = (symbol: ts.Symbol) =>
      symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    const isValue = (symbol: ts.Symbol, file: ts.SourceFile) =>
      checker.getTypeOfSymbol(checker.getSymbolAtLocation(file)!).getProperty(symbol.name) !== undefined;
    const now = exportsOf(isFile);
    return [...exportsOf(wasFile)].flatMap(([name, was]) => {
      const is = now.get(name);
      if (is === undefined || (isValue(was, wasFile) && !isValue(is, isFile))) return [`${at} ${name}: removed`];
      const changes = [];
      if (isValue(was, wasFile)) {
        changes.push(
          ...this.#types(checker.getTypeOfSymbol(target(was)), checker.getTypeOfSymbol(target(is)), 'output'),
        );
      }
      if (target(was).flags & ts.SymbolFlags.Type) {
        // The calls that use a type decide its role. By itself, it must keep one of the two.
        const [before, after] = [was, is].map((one) => checker.getDeclaredTypeOfSymbol(target(one))) as [
          ts.Type,
          ts.Type,
        ];
        if (this.#types(before, after, 'input').length > 0) changes.push(...this.#types(before, after, 'output'));
      }
      return [...new Set(changes)].map((change) => `${at} ${name}${change}`);
    });
  }

  /** Each change starts with its path below the type. */
  #types(wasGiven: ts.Type, isGiven: ts.Type, role: Role): string[] {
    const [was, is] = [this.#bound(wasGiven), this.#bound(isGiven)];
    if (was === is) return [];
    const known = this.#known[role].get(was) ?? new Map<ts.Type, string[]>();
    this.#known[role].set(was, known);
    if (!known.has(is)) {
      // A type that refers to itself is compared once.
      known.set(is, []);
      known.set(is, was.isUnion() || is.isUnion() ? this.#unions(was, is, role) : this.#single(was, is, role));
    }
    return known.get(is)!;
  }

  #bound(type: ts.Type): ts.Type {
    if (!(type.flags & ts.TypeFlags.Instantiable)) return type;
    return this.#checker.getBaseConstraintOfType(type) ?? this.#checker.getUnknownType();
  }

  #unions(was: ts.Type, is: ts.Type, role: Role): string[] {
    const [before, after] = [was, is].map((type) => (type.isUnion() ? type.types : [type])) as [ts.Type[], ts.Type[]];
    const fits = (one: ts.Type, other: ts.Type) => this.#types(one, other, role).length === 0;
    const kindOf = (type: ts.Type) => (type.isStringLiteral() ? 'name' : isObject(type) ? 'object' : undefined);
    const variants = (types: ts.Type[], like: ts.Type) =>
      types.filter((one) => kindOf(like) && kindOf(one) === kindOf(like));
    const lost = before.filter((one) => !after.some((other) => fits(one, other)));
    // A result may no longer be undefined, but a program that compares it with a lost variant does not compile.
    const missed = lost.filter((one) => role === 'input' || kindOf(one) !== undefined);
    const added = role === 'input' ? [] : after.filter((other) => !before.some((one) => fits(one, other)));
    const changes = missed.flatMap((one) => {
      if (one.flags & ts.TypeFlags.Undefined) return [refusesUndefined];
      const successors = isObject(one) ? variants(after, one) : [];
      return closest(successors.map((other) => this.#types(one, other, role))) ?? this.#changed(was, is);
    });
    // An object that has changed is reported as that, and not also as a new variant.
    const isAllowed = (one: ts.Type) => variants(before, one).length > 1 || (isObject(one) && missed.some(isObject));
    return added.every(isAllowed) ? changes : [...changes, ...this.#changed(was, is)];
  }

  #single(was: ts.Type, is: ts.Type, role: Role): string[] {
    const checker = this.#checker;
    const isList = (type: ts.Type) => checker.isArrayType(type) || checker.isTupleType(type);
    const [from, to] = role === 'input' ? [was, is] : [is, was];
    // The `undefined` of an optional property is another type, which stands only for its absence.
    if (role === 'input' && was === checker.getUndefinedType() && is.flags & ts.TypeFlags.Undefined)
      return [refusesUndefined];
    if (isList(was) && isList(is)) {
      const isWritable = (type: ts.Type) => type.getProperty('push') !== undefined;
      if (isWritable(to) && !isWritable(from)) return this.#changed(was, is);
      return below('[]', this.#types(was.getNumberIndexType()!, is.getNumberIndexType()!, role));
    }
    if (isReference(was) && isReference(is) && was.target === is.target && !this.#isOurs(was.symbol)) {
      const now = checker.getTypeArguments(is);
      const given = checker.getTypeArguments(was).slice(0, was.target.typeParameters?.length ?? 0);
      return given.flatMap((argument, index) => this.#types(argument, now[index]!, role));
    }
    const isComposed = (type: ts.Type) =>
      isObject(type) && (this.#isOurs(type.symbol) || !(isReference(type) || type.isClassOrInterface()));
    if (isComposed(was) && isComposed(is)) return [...this.#members(was, is, role), ...this.#calls(was, is, role)];
    // A result of type `any` allowed every use.
    const wasAny = role === 'output' && was.flags & ts.TypeFlags.Any;
    return !wasAny && checker.isTypeAssignableTo(from, to) ? [] : this.#changed(was, is);
  }

  #members(was: ts.Type, is: ts.Type, role: Role): string[] {
    const checker = this.#checker;
    const publicOf = (type: ts.Type) => {
      const members = type.getProperties().filter(({ name }) => !name.startsWith('#'));
      // The compiler numbers symbol keys, as in `__@iterator@407`.
      return new Map(members.map((member) => [member.name.replace(/@\d+$/, ''), member]));
    };
    const [before, after] = [publicOf(was), publicOf(is)];
    const changes = [...before].flatMap(([name, member]) => {
      const now = after.get(name);
      if (now === undefined) return [`.${name}: removed`];
      if (role === 'input' && isOptional(member) && !isOptional(now)) return [`.${name}: now required`];
      if (role === 'output' && !isOptional(member) && isOptional(now)) return [`.${name}: now optional`];
      // What a class inherits from a library is not ours to change.
      if (member.declarations !== undefined && !this.#isOurs(member) && !this.#isOurs(now)) return [];
      return below(`.${name}`, this.#types(checker.getTypeOfSymbol(member), checker.getTypeOfSymbol(now), role));
    });
    for (const [name, member] of role === 'input' ? after : []) {
      if (!before.has(name) && !isOptional(member) && !isOfClass(member)) changes.push(`.${name}: now required`);
    }
    const [wasIndexed, isIndexed] = [was.getStringIndexType(), is.getStringIndexType()];
    if (wasIndexed === undefined) return changes;
    return [...changes, ...below('[string]', isIndexed ? this.#types(wasIndexed, isIndexed, role) : [': removed'])];
  }

  /** Each released way to call needs one that can take its place. */
  #calls(was: ts.Type, is: ts.Type, role: Role): string[] {
    return [ts.SignatureKind.Call, ts.SignatureKind.Construct].flatMap((kind) => {
      const [before, after] = [was, is].map((type) =>
        this.#checker.getSignaturesOfType(type, kind).flatMap((signature) => this.#formsOf(signature)),
      ) as [CallForm[], CallForm[]];
      // Different overloads may take the calls with and without an optional argument.
      const calls = role === 'output' ? before.flatMap(byArgumentCount) : before;
      return calls.flatMap((call) => closest(after.map((now) => this.#forms(call, now, role))) ?? ['(): removed']);
    });
  }

  #formsOf(signature: ts.Signature): CallForm[] {
    const checker = this.#checker;
    const result = signature.getReturnType();
    const declarations = signature.parameters.map((one) => one.valueDeclaration as ts.ParameterDeclaration);
    const parameters = signature.parameters.map((parameter, index) => ({
      name: parameter.name,
      type: checker.getTypeOfSymbol(parameter),
      isOptional: checker.isOptionalParameter(declarations[index]!),
    }));
    const rest = declarations.at(-1)?.dotDotDotToken && parameters.at(-1)!;
    const tuples = rest && (rest.type.isUnion() ? rest.type.types : [rest.type]);
    if (!rest || !tuples?.every((type) => checker.isTupleType(type))) return [{ parameters, result }];
    return (tuples as ts.TupleTypeReference[]).map((tuple) => {
      const elements = checker
        .getTypeArguments(tuple)
        .map((type, index) => ({ name: rest.name, type, isOptional: index >= tuple.target.minLength }));
      return { parameters: [...parameters.slice(0, -1), ...elements], result };
    });
  }

  #forms(was: CallForm, is: CallForm, role: Role): string[] {
    const changes = was.parameters.flatMap(({ name, type }, index) => {
      const now = is.parameters[index];
      if (now === undefined) return [`(${name}): removed`];
      return below(`(${name})`, this.#types(type, now.type, role === 'input' ? 'output' : 'input'));
    });
    // A callback may ignore new arguments.
    const added = role === 'input' ? [] : is.parameters.slice(was.parameters.length).filter((one) => !one.isOptional);
    return [
      ...changes,
      ...added.map(({ name }) => `(${name}): now required`),
      ...below('()', this.#types(was.result, is.result, role)),
    ];
  }

  #isOurs(symbol: ts.Symbol | undefined): boolean {
    const file = symbol?.declarations?.[0]?.getSourceFile().fileName;
    return this.#packages.some((root) => file?.startsWith(root) && !file.includes('node_modules', root.length));
  }

  #changed(was: ts.Type, is: ts.Type): string[] {
    return [`: was ${this.#checker.typeToString(was)}, is ${this.#checker.typeToString(is)}`];
  }
}

/** The calls of a form, from that with only the required arguments to that with all. */
function byArgumentCount({ parameters, result }: CallForm): CallForm[] {
  const optional = parameters.filter((parameter) => parameter.isOptional).length;
  return Array.from({ length: optional + 1 }, (_, given) => ({
    parameters: parameters.slice(0, parameters.length - optional + given),
    result,
  }));
}

/** The changes of the most similar candidate. One that only refuses `undefined` is closer than one that differs otherwise. */
function closest(candidates: readonly string[][]): string[] | undefined {
  const grave = (changes: string[]) => changes.filter((change) => !change.endsWith(refusesUndefined)).length;
  return candidates.toSorted((one, other) => grave(one) - grave(other) || one.length - other.length)[0];
}

const below = (path: string, changes: readonly string[]) => changes.map((change) => path + change);
const isOptional = (member: ts.Symbol) => (member.flags & ts.SymbolFlags.Optional) !== 0;
/** Only the package creates instances of its classes, so those have any new member that a parameter asks for. */
const isOfClass = (member: ts.Symbol) => member.declarations?.some(({ parent }) => ts.isClassDeclaration(parent));
const isObject = (type: ts.Type) => (type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) !== 0;

function isReference(type: ts.Type): type is ts.TypeReference {
  return (
    (type.flags & ts.TypeFlags.Object) !== 0 && ((type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference) !== 0
  );
}
