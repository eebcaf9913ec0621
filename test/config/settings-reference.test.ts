/** docs/reference/configuration.md matches the source. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { pageFile, renderPage } from '../../config/settings-reference.js';
import { configKeys, configSchema } from '../../src/config/schema.ts';
import { loadConfiguration } from '../../src/config/configuration.ts';
import { milliseconds, type Declaration } from '../../src/config/declaration.ts';

const page = readFileSync(pageFile, 'utf8');
const input = { page, configSchema, configKeys };
const renderWith = (path: string, declaration: Declaration): string =>
  renderPage({ ...input, configKeys: new Map(configKeys).set(path, declaration) });

it('is up to date', () => {
  expect(page, 'run `npm run docs`').toBe(renderPage(input));
});

it('follows a changed default', () => {
  const changed = { ...configKeys.get('scrub.everyMs')!, default: 120_000 };
  expect(renderWith('scrub.everyMs', changed)).toContain('| `scrub.everyMs` | `120000` (2 min) | 0 to 30 d |');
});

it('lists a new setting under its section, or before all sections if it is public', () => {
  const added = milliseconds({ default: 5, range: [1, 2000], description: 'New.' });
  const headingAbove = (declaration: Declaration): string | undefined => {
    const rendered = renderWith('scrub.newMs', declaration);
    const before = rendered.slice(0, rendered.indexOf('| `scrub.newMs` | `5` | 1 ms to 2 s | New. |'));
    return before.match(/^#.*/gm)?.at(-1);
  };
  expect(headingAbove(added)).toBe('### scrub');
  expect(headingAbove({ ...added, public: true })).toBe('## Commonly tuned settings');
});

it('requires a description for every setting', () => {
  const undescribed = { ...configKeys.get('raft.tickMs')!, description: '' };
  expect(() => renderWith('raft.tickMs', undescribed)).toThrow('raft.tickMs has no description');
});

it('lists every setting once, and mentions only settings that exist', () => {
  const tables = page.slice(page.indexOf('## Essential settings'));
  const listed = [...tables.matchAll(/^\| `([\w.]+)` /gm)].map(([, path]) => path);
  expect(listed.toSorted()).toEqual([...configKeys.keys()].toSorted());
  const mentioned = [...page.matchAll(/`([a-z]+\.\w+)`/g)].map(([, path]) => path!);
  expect(mentioned.filter((path) => !configKeys.has(path))).toEqual([]);
});

it('has a valid example', () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-reference-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'node.json');
  writeFileSync(file, /```jsonc\n([^`]+)```/.exec(page)![1]!);
  expect(loadConfiguration({ file, flags: [], environment: {} })).toMatchObject({ type: 'ok', notices: [] });
});
