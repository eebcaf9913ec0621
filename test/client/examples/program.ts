/** Compiles sources that exist only in memory against the built package, as an application's editor would. */
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

const options: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2025,
  module: ts.ModuleKind.NodeNext,
  lib: ['lib.es2025.d.ts', 'lib.esnext.array.d.ts', 'lib.esnext.disposable.d.ts'],
  types: ['node'],
  strict: true,
  noUncheckedIndexedAccess: true,
  exactOptionalPropertyTypes: true,
  verbatimModuleSyntax: true,
  skipLibCheck: true,
  noEmit: true,
};

/** The programs share the files on disk, because parsing them takes most of the time. */
const parsed = new Map<string, ts.SourceFile | undefined>();

/** A source seems to lie in this folder, where the name `flotilla` resolves to `dist/`. */
export function pathOf(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url)).replaceAll('\\', '/');
}

/** `sources` maps paths from `pathOf` to their texts. */
export function programOf(sources: ReadonlyMap<string, string>): ts.Program {
  const disk = ts.createCompilerHost(options, true);
  const getSourceFile: ts.CompilerHost['getSourceFile'] = (path, language) => {
    const text = sources.get(path);
    if (text !== undefined) return ts.createSourceFile(path, text, language, true);
    if (!parsed.has(path)) parsed.set(path, disk.getSourceFile(path, language));
    return parsed.get(path);
  };
  return ts.createProgram([...sources.keys()], options, { ...disk, getSourceFile });
}

export function isInPackage(node: ts.Node): boolean {
  return node.getSourceFile().fileName.startsWith(pathOf('../../../dist/'));
}
