/**
 * Regenerates the tables in docs/configuration.md (`npm run docs`). Descriptions and defaults come from src/config/config.ts,
 * ranges from src/config/schema.ts. The text above the marker is edited in the page itself.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

export const pageFile = new URL('../docs/configuration.md', import.meta.url);
export const sourceFile = new URL('../src/config/config.ts', import.meta.url);
const marker = '<!-- The rest of this page is generated from src/config/config.ts by `npm run docs`. -->';

const essential = /^(\w+$|http\.|peer\.|bootstrap\.)/;
const commonlyTuned = [
  'limits.keyBytesMax',
  'limits.valueBytesMax',
  'limits.requestTimeoutMsDefault',
  'limits.connectionsMax',
  'limits.writeWaitMs',
  'limits.slowRequestMs',
  'limits.drainTimeoutMs',
  'raft.tickMs',
  'storage.diskFreeBytesMin',
  'storage.diskFreeBytesStop',
  'storage.compression',
  'storage.blockCacheBytes',
  'storage.headerCacheBytes',
  'storage.valueCacheBytes',
  'placement.weight',
  'placement.replaceDownAfterMs',
  'placement.moveBytesPerSecondMax',
  'state.idempotencyRetentionMs',
  'scrub.everyMs',
  'watch.watchersMax',
];

const byteUnits = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1 };
const timeUnits = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 };

/**
 * Returns the page with fresh tables. Throws if a setting has no description or no default.
 *
 * @param {{ page: string, source: string, defaults: object, configKeys: ReadonlyMap<string, object> }} input
 * @returns {string}
 */
export function renderPage({ page, source, defaults, configKeys }) {
  if (!page.includes(marker)) throw new Error(`docs/configuration.md must contain the line ${marker}`);
  const comments = readComments(source);
  const commentOn = (path) => {
    if (!comments.get(path)?.text) throw new Error(`${path} has no description: add a comment in src/config/config.ts`);
    return comments.get(path);
  };
  const row = (path) => {
    const { text, defaultTag } = commentOn(path);
    const leaf = configKeys.get(path);
    const value = path.split('.').reduce((parent, name) => parent?.[name], defaults);
    if ((value ?? defaultTag) === undefined) throw new Error(`${path} has no default: add one in src/config/config.ts`);
    const cells = [`\`${path}\``, defaultTag ?? formatDefault(value, leaf), formatRange(leaf), text];
    return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  };
  const table = (paths) =>
    ['| Setting | Default | Range | Description |', '|---|---|---|---|', ...paths.map(row)].join('\n');

  const paths = [...configKeys.keys()];
  const advanced = paths.filter((path) => !essential.test(path) && !commonlyTuned.includes(path));
  const sections = [...new Set(advanced.map((path) => path.split('.')[0]))];
  const blocks = [
    page.slice(0, page.indexOf(marker)) + marker,
    '## Essential settings',
    table(paths.filter((path) => essential.test(path))),
    '## Commonly tuned settings',
    table(commonlyTuned),
    '## Advanced settings',
    'These rarely need changing. Settings listed above are not repeated.',
    ...sections.flatMap((section) => [
      `### ${section}`,
      commentOn(section).text,
      table(advanced.filter((path) => path.startsWith(`${section}.`))),
    ]),
  ];
  return `${blocks.join('\n\n')}\n`;
}

/** The comments of `Config` by dotted path. A section has the comment of its interface. */
function readComments(source) {
  const { statements } = ts.createSourceFile('config.ts', source, ts.ScriptTarget.Latest, true);
  const interfaces = new Map(statements.filter(ts.isInterfaceDeclaration).map((node) => [node.name.text, node]));
  const comments = new Map();
  for (const { name, type } of interfaces.get('Config').members) {
    const section = interfaces.get(type.getText().replace(' | undefined', ''));
    comments.set(name.text, readComment(section ?? name.parent));
    for (const member of section?.members ?? []) comments.set(`${name.text}.${member.name.text}`, readComment(member));
  }
  return comments;
}

function readComment(node) {
  const textOf = (part) => ts.getTextOfJSDocComment(part?.comment)?.replaceAll(/\s+/g, ' ');
  return {
    text: textOf(ts.getJSDocCommentsAndTags(node).find(ts.isJSDoc)),
    defaultTag: textOf(ts.getJSDocTags(node).find((tag) => tag.tagName.text === 'default')),
  };
}

/** The value as it is typed, followed by a more readable form if there is one. */
function formatDefault(value, leaf) {
  const typed = `\`${typeof value === 'string' ? value : JSON.stringify(value)}\``;
  if (typeof value !== 'number') return typed;
  const readable = withUnit(value, leaf);
  return Number.parseFloat(readable) === value ? typed : `${typed} (${readable})`;
}

function formatRange(leaf) {
  const { type, minimum, maximum } = leaf.check;
  if (type === 'integer') return `${withUnit(minimum, leaf)} to ${withUnit(maximum, leaf)}`;
  return leaf.expected.replaceAll(/\{.*\}|\[.*\]|http:[^,]+/g, '`$&`');
}

function withUnit(value, { expected }) {
  const units = expected.endsWith(' bytes') ? byteUnits : expected.endsWith(' milliseconds') ? timeUnits : {};
  const [name, size] = Object.entries(units).find(([, each]) => value % each === 0) ?? [];
  return value === 0 || name === undefined ? String(value) : `${value / size} ${name}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const importBuilt = (file) => import(new URL(`../dist/${file}`, import.meta.url).href);
  const { defaults } = await importBuilt('config/config.js');
  const { configKeys } = await importBuilt('config/schema.js');
  const [page, source] = [pageFile, sourceFile].map((file) => readFileSync(file, 'utf8'));
  writeFileSync(pageFile, renderPage({ page, source, defaults, configKeys }));
}
