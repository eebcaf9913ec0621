/** The step of `record.js` that writes the public surface, as one list of facts for each kind. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { surfaces } from './surface.js';

export async function recordSurface(build, out) {
  for (const [name, describe] of Object.entries(surfaces)) {
    // The types of exports are omitted, because `types.tar.gz` allows a comparison by meaning.
    const facts = new Set((await describe(build)).filter((fact) => name !== 'exports' || !fact.includes(': ')));
    writeFileSync(join(out, `${name}.txt`), `${[...facts].sort().join('\n')}\n`);
  }
}
