/** The step of `record.js` that writes the public surface, as one list of facts for each kind. */
import assert from 'node:assert/strict';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { recordedFile, releases } from './builds.js';
import { recordedFacts, surfaces } from './surface.js';

export async function recordSurface(build, out) {
  for (const [name, describe] of Object.entries(surfaces)) {
    // The first two recordings also spell out each type. `types.tar.gz` allows a comparison by meaning instead.
    const facts = new Set((await describe(build)).filter((fact) => name !== 'exports' || !fact.includes(': ')));
    if (name === 'openapi') removeEarlierLists(name, facts);
    writeFileSync(join(out, `${name}.txt`), `${[...facts].sort().join('\n')}\n`);
  }
}

/** This list is long, so only the newest is kept. It must therefore contain every earlier one. */
function removeEarlierLists(name, facts) {
  const earlier = releases.filter((commit) => existsSync(recordedFile(commit, `${name}.txt`)));
  for (const commit of earlier) {
    const missing = recordedFacts(commit, name).filter((fact) => !facts.has(fact));
    assert.deepEqual(missing, [], `The build lacks these facts of ${commit}/${name}.txt:\n${missing.join('\n')}`);
  }
  for (const commit of earlier) rmSync(recordedFile(commit, `${name}.txt`));
}
