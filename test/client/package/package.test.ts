/** The built package, imported by its own name. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';

const root = new URL('../../../', import.meta.url);

describe('the package', () => {
  it('exports connect with types', async () => {
    const { exports } = JSON.parse(readFileSync(new URL('package.json', root), 'utf8')) as {
      exports: Record<string, { types: string; default: string }>;
    };
    const entry = exports['.']!;
    const built = (await import(new URL(entry.default, root).href)) as Record<string, unknown>;
    expect(Object.keys(built).toSorted()).toEqual(['FlotillaError', 'connect']);
    expect(readFileSync(new URL(entry.types, root), 'utf8')).toContain('export declare function connect(');
    expect(import.meta.resolve('flotilla')).toBe(new URL(entry.default, root).href);
  });

  it('has one copy of a class for all its entry points', () => {
    const folder = new URL('dist/lib/', root);
    const code = readdirSync(folder).map((file) => readFileSync(new URL(file, folder), 'utf8'));
    expect(code.join('').match(/\bFlotillaError\S* = class\b/g)).toHaveLength(1);
    const program = "require('flotilla').FlotillaError === require('flotilla/embedded').FlotillaError";
    expect(printedBy(program)).toBe('true\n');
  });

  it('connects without loading the parts of Node.js that it does not use', () => {
    const loaded = printedBy("require('flotilla').connect('localhost:1').close(); process.moduleLoadList.join('\\n')");
    expect(loaded).toMatch(/^NativeModule net$/m);
    expect(loaded.match(/^NativeModule (.*undici|.*webcrypto|zlib|fs\/promises)$/gm)).toBeNull();
  });
});

function printedBy(program: string): string {
  return execFileSync(process.execPath, ['--print', program], { cwd: root, encoding: 'utf8' });
}
