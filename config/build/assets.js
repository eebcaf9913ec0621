/** Writes the static files of the web pages to `assets/`, from where `src/server/http/assets.ts` serves them. */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'rolldown';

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
export async function docsAssets() {
  const copied = ['swagger-ui-bundle.js', 'swagger-ui-bundle.js.LICENSE.txt', 'swagger-ui.css'];
  const { output } = await build({
    input: fileURLToPath(new URL('../../src/console/api-viewer/main.ts', import.meta.url)),
    output: { format: 'iife' },
    write: false,
  });
  const files = {
    ...Object.fromEntries(copied.map((name) => [name, readFileSync(`${swaggerUiRoot}/${name}`, 'utf8')])),
    'docs.js': output[0].code,
    'swagger-ui.LICENSE.txt': ['NOTICE', 'LICENSE'].map((name) => readFileSync(`${swaggerUiRoot}/${name}`)).join('\n'),
  };
  const page = readFileSync(new URL('../../src/console/api-viewer/index.html', import.meta.url), 'utf8');
  const html = pinScripts(page, files);
  // Links are relative, so that they work under a proxy's path prefix. `/docs/` is one level deeper than `/docs`.
  return { ...files, 'docs.html': html, 'docs-slash.html': html.replaceAll(/="(?=assets\/|openapi)/g, '="../') };
}

/**
 * Lets a page run only its own scripts, by their hashes. `script-src 'self'` alone would also allow any value that a
 * user has stored with a script's content type.
 */
export function pinScripts(html, files) {
  const sources = [];
  const pinned = html.replaceAll(/(?<=<script [^>]*)src="assets\/([^"]+)"/g, (attribute, name) => {
    const hash = `sha256-${createHash('sha256').update(files[name]).digest('base64')}`;
    sources.push(`'${hash}'`);
    return `${attribute} integrity="${hash}"`;
  });
  const policy = `<meta http-equiv="Content-Security-Policy" content="script-src ${sources.join(' ')}" />`;
  return pinned.replace('<title>', `${policy}<title>`);
}
