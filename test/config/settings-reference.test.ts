/** docs/reference/configuration.md matches the source. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { readPage, renderPage } from '../../config/build/settings-reference.js';
import { configKeys, configSchema } from '../../src/config/schema.ts';
import { loadConfiguration } from '../../src/config/configuration.ts';
import { milliseconds, type Declaration } from '../../src/config/declaration.ts';

const page = readPage();
const renderWith = (path: string, declaration: Declaration) =>
  renderPage({ page, configKeys: new Map(configKeys).set(path, declaration) });

it('is up to date', () => {
  expect(page, 'run `npm run docs`').toEqual(renderPage({ page, configKeys }));
});

it('follows a changed default', () => {
  const changed = { ...configKeys.get('scrub.everyMs')!, default: 120_000 };
  expect(renderWith('scrub.everyMs', changed)).toContain('| `scrub.everyMs` | `2min` | 0 to 30 d |');
});

it('lists a new setting under its topic, and only if it is public', () => {
  const added = milliseconds({ default: 5, range: [1, 2000], description: 'New.' });
  expect(renderWith('scrub.newMs', added)).toBe(page);
  const topics = renderWith('scrub.newMs', { ...added, public: true }).split(/^## /m);
  const row = '| `scrub.newMs` | `5ms` | 1 ms to 2 s | New. |';
  expect(topics.find((topic) => topic.includes(row))).toMatch(/^Storage\n/);
});

it('requires a description for every setting', () => {
  const undescribed = { ...configKeys.get('raft.tickMs')!, description: '' };
  expect(() => renderWith('raft.tickMs', undescribed)).toThrow('raft.tickMs has no description');
});

it('lists every public setting once, and mentions only settings that exist', () => {
  const listed = [...page.matchAll(/^\| `([\w.]+)` /gm)].map(([, path]) => path);
  expect(listed.toSorted()).toEqual([...configKeys.keys()].filter((path) => configKeys.get(path)!.public).toSorted());
  const declared = [...configKeys.values(), ...Object.values(configSchema.properties)];
  const text = [page, ...declared.map(({ description }) => description)].join('\n');
  const mentioned = [...text.matchAll(/`([a-z]+\.\w+)`/g)].map(([, path]) => path!);
  expect(mentioned.filter((path) => !configKeys.has(path))).toEqual([]);
});

it('has a valid example', () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-reference-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'node.json');
  writeFileSync(file, /```jsonc\n([^`]+)```/.exec(page)![1]!);
  expect(loadConfiguration({ file, flags: [], environment: {} })).toMatchObject({ type: 'ok', notices: [] });
});
