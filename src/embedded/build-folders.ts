/** Recognizes the folders that build tools and package managers delete, and with them any store inside. */
import fs from 'node:fs';
import { basename, dirname, join } from 'node:path';

const toolFolders = new Set([
  ...['.next', '.nuxt', '.output', '.svelte-kit', '.astro', '.angular', '.open-next'],
  ...['.vercel', '.netlify', '.serverless', '.turbo', '.parcel-cache', 'node_modules'],
]);

/** These are common words, so they count only in the root of a package. */
const outputFolders = new Set(['dist', 'build', 'out']);

/** `directory` is absolute, and has no symbolic links. */
export function buildFolderAround(directory: string): string | undefined {
  for (let folder = directory; folder !== dirname(folder); folder = dirname(folder)) {
    const name = basename(folder);
    if (toolFolders.has(name)) return folder;
    if (outputFolders.has(name) && fs.existsSync(join(dirname(folder), 'package.json'))) return folder;
  }
  return undefined;
}
