/**
 * Regenerates the tables in docs/reference/configuration.md (`npm run docs`) from the declarations in src/config/. The
 * text above the marker is edited in the page itself.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

export const pageFile = new URL('../docs/reference/configuration.md', import.meta.url);
const marker = '<!-- The rest of this page is generated from src/config/ by `npm run docs`. -->';

/** The public settings that describe the node and its cluster. The other public settings are for tuning. */
const essential = /^(\w+$|http\.|peer\.|tls\.|auth\.|bootstrap\.)/;

const units = {
  bytes: { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1 },
  milliseconds: { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 },
};

/**
 * Returns the page with fresh tables. Throws if a setting has no description.
 *
 * @param {{ page: string, configSchema: object, configKeys: ReadonlyMap<string, object> }} input
 * @returns {string}
 */
export function renderPage({ page, configSchema, configKeys }) {
  if (!page.includes(marker)) throw new Error(`docs/reference/configuration.md must contain the line ${marker}`);
  const publicSettings = [...configKeys].filter(([, setting]) => setting.public);
  const internalSettings = [...configKeys].filter(([, setting]) => !setting.public);
  const sectionOf = ([path]) => path.split('.')[0];
  const blocks = [
    page.slice(0, page.indexOf(marker)) + marker,
    '## Essential settings',
    table(publicSettings.filter(([path]) => essential.test(path))),
    '## Commonly tuned settings',
    table(publicSettings.filter(([path]) => !essential.test(path))),
    '## Advanced settings',
    'These rarely need changing. Settings listed above are not repeated.',
    ...[...new Set(internalSettings.map(sectionOf))].flatMap((section) => [
      `### ${section}`,
      configSchema.properties[section].description,
      table(internalSettings.filter((entry) => sectionOf(entry) === section)),
    ]),
  ];
  return `${blocks.join('\n\n')}\n`;
}

function table(settings) {
  return ['| Setting | Default | Range | Description |', '|---|---|---|---|', ...settings.map(row)].join('\n');
}

function row([path, setting]) {
  if (!setting.description) throw new Error(`${path} has no description`);
  const cells = [
    `\`${path}\``,
    setting.defaultText ?? formatDefault(setting),
    formatRange(setting),
    setting.description,
  ];
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
}

/** The value as it is typed, followed by a more readable form if there is one. */
function formatDefault({ default: value, unit }) {
  const typed = `\`${typeof value === 'string' ? value : JSON.stringify(value)}\``;
  if (typeof value !== 'number') return typed;
  const readable = withUnit(value, unit);
  return Number.parseFloat(readable) === value ? typed : `${typed} (${readable})`;
}

function formatRange({ check, expected, unit }) {
  const { type, minimum, maximum } = check;
  if (type === 'integer') return `${withUnit(minimum, unit)} to ${withUnit(maximum, unit)}`;
  return expected.replaceAll(/\{.*\}|\[.*\]|http:[^,]+/g, '`$&`');
}

function withUnit(value, unit) {
  const [name, size] = Object.entries(units[unit] ?? {}).find(([, each]) => value % each === 0) ?? [];
  return value === 0 || name === undefined ? String(value) : `${value / size} ${name}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { configSchema, configKeys } = await import(new URL('../dist/config/schema.js', import.meta.url).href);
  writeFileSync(pageFile, renderPage({ page: readFileSync(pageFile, 'utf8'), configSchema, configKeys }));
}
