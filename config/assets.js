/** Writes the static files of the web pages to `assets/`, from where `src/http/assets.ts` serves them. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { gzipSync } from 'node:zlib';

/**
 * @param {string} directory the compiled program
 * @param {Record<string, string | Uint8Array>} files contents by name
 */
export function writeAssets(directory, files) {
  rmSync(`${directory}/assets`, { recursive: true, force: true });
  mkdirSync(`${directory}/assets`);
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(`${directory}/assets/${name}.gz`, gzipSync(content, { level: 9 }));
  }
}

export const swaggerUiRoot = dirname(createRequire(import.meta.url).resolve('swagger-ui-dist/package.json'));

/** The files of the API reference at `/docs`. */
export function docsAssets() {
  const copied = ['swagger-ui-bundle.js', 'swagger-ui-bundle.js.LICENSE.txt', 'swagger-ui.css'];
  return Object.fromEntries(copied.map((name) => [name, readFileSync(`${swaggerUiRoot}/${name}`)]));
}
