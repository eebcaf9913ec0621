/**
 * Regenerates the figures of README.md and docs/reference/benchmarks.md (`npm run docs`) from `bench/results/`. Each
 * stands between `<!-- bench NAME -->` and `<!-- end -->`. The text around them is edited in the page itself.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { faultsOf } from '../lib/host-faults.js';
import { byLayout, cold, manyCallers } from './comparisons.js';
import { distance } from './distance.js';
import { headline } from './families.js';
import { source } from './format.js';
import { interfaces } from './interfaces.js';
import { neighbours } from './neighbours.js';
import { routing } from './routing.js';

export const pageFiles = ['README.md', 'docs/reference/benchmarks.md'].map(
  (path) => new URL(`../../${path}`, import.meta.url),
);

/** By the name of the benchmark. */
const sections = {
  ycsb: byLayout,
  everyday: byLayout,
  fleet: byLayout,
  client: manyCallers,
  cold,
  distance,
  interfaces,
  neighbours,
  routing,
};

export const generatedPart = /<!-- bench (\w+) -->\n[^]*?<!-- end -->/g;

/** Omits a benchmark that has no saved results. A page that shows it then fails to generate. */
export function readResults() {
  const fileOf = (name) => new URL(`../results/${name}.json`, import.meta.url);
  const saved = Object.keys(sections).filter((name) => existsSync(fileOf(name)));
  return Object.fromEntries(saved.map((name) => [name, JSON.parse(readFileSync(fileOf(name), 'utf8'))]));
}

/** Results that were saved without a measurement of the host are accepted. */
function checkHosts(results) {
  for (const [name, { host }] of Object.entries(results)) {
    const faults = host === undefined ? [] : faultsOf(host);
    if (faults.length === 0) continue;
    throw new Error(
      `bench/results/${name}.json failed its host check: ${faults.join('; ')}. Rerun it on an idle machine.`,
    );
  }
}

/** Returns the page with the figures of `results`. Throws if they are not fit to be published. */
export function withFigures(page, results) {
  checkHosts(results);
  return page.replaceAll(generatedPart, (_, name) => {
    // The README's headline draws on all results.
    const parts =
      name === 'headline' ? [headline(results)] : [sections[name](results[name]), source(name, results[name])];
    return [`<!-- bench ${name} -->`, ...parts, '<!-- end -->'].join('\n\n');
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  for (const file of pageFiles) writeFileSync(file, withFigures(readFileSync(file, 'utf8'), readResults()));
}
