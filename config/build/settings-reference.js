/**
 * Regenerates the tables of the two configuration pages (`npm run docs`) from the declarations in src/config/. The text
 * above the marker is edited in each page itself.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { withUnit } from '../../src/config/units.ts';

export const pageFiles = {
  common: new URL('../../docs/reference/configuration.md', import.meta.url),
  advanced: new URL('../../docs/reference/advanced-settings.md', import.meta.url),
};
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

/** @typedef {{ common: string, advanced: string }} Pages */

/** @returns {Pages} */
export function readPages() {
  return { common: readFileSync(pageFiles.common, 'utf8'), advanced: readFileSync(pageFiles.advanced, 'utf8') };
}

/**
 * Returns the pages with fresh tables. Throws if a setting has no description.
 *
 * @param {{ pages: Pages, configSchema: object, configKeys: ReadonlyMap<string, object> }} input
 * @returns {Pages}
 */
export function renderPages({ pages, configSchema, configKeys }) {
  const common = [...configKeys].filter(([, setting]) => setting.public);
  const advanced = [...configKeys].filter(([, setting]) => !setting.public);
  const byTopic = Object.entries(topics).flatMap(([topic, sections]) => {
    const rank = (entry) => sections.indexOf(sectionOf(entry));
    return [`## ${topic}`, table(common.filter((entry) => topicOf(entry) === topic).sort((a, b) => rank(a) - rank(b)))];
  });
  const bySection = [...new Set(advanced.map(sectionOf))].flatMap((section) => [
    `## ${section}`,
    configSchema.properties[section].description,
    table(advanced.filter((entry) => sectionOf(entry) === section)),
  ]);
  return { common: withBlocks(pages.common, byTopic), advanced: withBlocks(pages.advanced, bySection) };
}

function sectionOf([path]) {
  return path.split('.')[0];
}

function topicOf(entry) {
  const names = Object.keys(topics);
  return names.find((name) => topics[name].includes(sectionOf(entry))) ?? names[0];
}

function withBlocks(page, blocks) {
  if (!page.includes(marker)) throw new Error(`Both configuration pages must contain the line ${marker}`);
  return `${[page.slice(0, page.indexOf(marker)) + marker, ...blocks].join('\n\n')}\n`;
}

function table(settings) {
  return ['| Setting | Default | Range | Description |', '|---|---|---|---|', ...settings.map(row)].join('\n');
}

function row([path, setting]) {
  if (!setting.description) throw new Error(`${path} has no description`);
  const cells = [
    `\`${path}\``,
    setting.defaultText ?? formatDefault(setting),
    setting.rangeText ?? formatRange(setting),
    setting.description,
  ];
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
}

/** Operators copy the defaults of public settings, so those appear as they are typed. */
function formatDefault({ default: value, unit, public: isPublic }) {
  const typed = `\`${typeof value === 'string' ? value : JSON.stringify(value)}\``;
  if (typeof value !== 'number') return typed;
  const readable = withUnit(value, unit);
  return isPublic ? `\`${readable.replace(' ', '')}\`` : readable;
}

function formatRange({ check, expected, unit }) {
  if (check.type === 'integer') return `${withUnit(check.minimum, unit)} to ${withUnit(check.maximum, unit)}`;
  return check.enum?.map((value) => `\`${value}\``).join(', ') ?? expected;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { configSchema, configKeys } = await import(new URL('../../dist/config/schema.js', import.meta.url).href);
  const rendered = renderPages({ pages: readPages(), configSchema, configKeys });
  for (const [name, file] of Object.entries(pageFiles)) writeFileSync(file, rendered[name]);
}
