/**
 * Regenerates the tables of configuration.md (`npm run docs`) from the public declarations in src/config/. The text
 * above the marker is edited in the page itself.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { formatDefault, formatRange } from '../../src/config/reference-text.ts';

const pageFile = new URL('../../docs/reference/configuration.md', import.meta.url);
const marker = '<!-- The rest of this page is generated from src/config/ by `npm run docs`. -->';

/** The headings of the public settings, with their sections. The first one also takes all that are not listed. */
const topics = {
  'Node and cluster': [],
  'TLS and tokens': ['tls', 'auth', 'insecure'],
  Browsers: ['cors'],
  Limits: ['limits', 'watch', 'state', 'metrics'],
  Storage: ['storage', 'backup', 'scrub'],
  Replication: ['raft', 'placement', 'snapshots', 'transport'],
};

export function readPage() {
  return readFileSync(pageFile, 'utf8');
}

/**
 * Returns the page with fresh tables. Throws if any setting has no description.
 *
 * @param {{ page: string, configKeys: ReadonlyMap<string, object> }} input
 * @returns {string}
 */
export function renderPage({ page, configKeys }) {
  if (!page.includes(marker)) throw new Error(`configuration.md must contain the line ${marker}`);
  for (const [path, { description }] of configKeys) if (!description) throw new Error(`${path} has no description`);
  const listed = [...configKeys].filter(([, setting]) => setting.public);
  const blocks = Object.entries(topics).flatMap(([topic, sections]) => {
    const rank = (entry) => sections.indexOf(sectionOf(entry));
    return [`## ${topic}`, table(listed.filter((entry) => topicOf(entry) === topic).sort((a, b) => rank(a) - rank(b)))];
  });
  return `${[page.slice(0, page.indexOf(marker)) + marker, ...blocks].join('\n\n')}\n`;
}

function sectionOf([path]) {
  return path.split('.')[0];
}

function topicOf(entry) {
  const names = Object.keys(topics);
  return names.find((name) => topics[name].includes(sectionOf(entry))) ?? names[0];
}

function table(settings) {
  return ['| Setting | Default | Range | Description |', '|---|---|---|---|', ...settings.map(row)].join('\n');
}

function row([path, setting]) {
  const cells = [`\`${path}\``, formatDefault(setting), formatRange(setting), setting.description];
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { configKeys } = await import(new URL('../../dist/config/schema.js', import.meta.url).href);
  writeFileSync(pageFile, renderPage({ page: readPage(), configKeys }));
}
