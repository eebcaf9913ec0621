/** docs/reference/configuration.md and advanced-settings.md match the source. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { readPages, renderPages } from '../../config/build/settings-reference.js';
import { configKeys, configSchema } from '../../src/config/schema.ts';
import { loadConfiguration } from '../../src/config/configuration.ts';
import { milliseconds, type Declaration } from '../../src/config/declaration.ts';

const pages = readPages();
const input = { pages, configSchema, configKeys };
const renderWith = (path: string, declaration: Declaration) =>
  renderPages({ ...input, configKeys: new Map(configKeys).set(path, declaration) });

it('is up to date', () => {
  expect(pages, 'run `npm run docs`').toEqual(renderPages(input));
});

it('follows a changed default', () => {
  const changed = { ...configKeys.get('scrub.everyMs')!, default: 120_000 };
  expect(renderWith('scrub.everyMs', changed).common).toContain('| `scrub.everyMs` | `2min` | 0 to 30 d |');
});

it('lists a new setting as advanced, or under its topic on the first page if it is public', () => {
  const added = milliseconds({ default: 5, range: [1, 2000], description: 'New.' });
  const headingAbove = (page: string, row: string) =>
    page
      .split(/^## /m)
      .find((part) => part.includes(row))
      ?.split('\n')[0];
  const internal = renderWith('scrub.newMs', added);
  expect(headingAbove(internal.advanced, '| `scrub.newMs` | 5 ms | 1 ms to 2 s | New. |')).toBe('scrub');
  expect(internal.common).toBe(pages.common);
  const promoted = renderWith('scrub.newMs', { ...added, public: true });
  expect(headingAbove(promoted.common, '| `scrub.newMs` | `5ms` | 1 ms to 2 s | New. |')).toBe('Storage');
  expect(promoted.advanced).toBe(pages.advanced);
});

it('requires a description for every setting', () => {
  const undescribed = { ...configKeys.get('raft.tickMs')!, description: '' };
  expect(() => renderWith('raft.tickMs', undescribed)).toThrow('raft.tickMs has no description');
});

it('lists every setting once, and mentions only settings that exist', () => {
  const text = pages.common + pages.advanced;
  const listed = [...text.matchAll(/^\| `([\w.]+)` /gm)].map(([, path]) => path);
  expect(listed.toSorted()).toEqual([...configKeys.keys()].toSorted());
  const mentioned = [...text.matchAll(/`([a-z]+\.\w+)`/g)].map(([, path]) => path!);
  expect(mentioned.filter((path) => !configKeys.has(path))).toEqual([]);
});

it('has a valid example', () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-reference-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'node.json');
  writeFileSync(file, /```jsonc\n([^`]+)```/.exec(pages.common)![1]!);
  expect(loadConfiguration({ file, flags: [], environment: {} })).toMatchObject({ type: 'ok', notices: [] });
});
