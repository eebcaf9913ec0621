/** docs/configuration.md matches the source. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { pageFile, renderPage, sourceFile } from '../../config/settings-reference.js';
import { configKeys } from '../../src/config/schema.ts';
import { loadConfiguration } from '../../src/config/configuration.ts';
import { defaults } from '../../src/config/config.ts';

const page = readFileSync(pageFile, 'utf8');
const source = readFileSync(sourceFile, 'utf8');
const input = { page, source, defaults, configKeys };

it('is up to date', () => {
  expect(page, 'run `npm run docs`').toBe(renderPage(input));
});

it('follows a changed default', () => {
  const changed = { ...defaults, scrub: { ...defaults.scrub, everyMs: 120_000 } };
  expect(renderPage({ ...input, defaults: changed })).toContain('| `scrub.everyMs` | `120000` (2 min) | 0 to 30 d |');
});

it('requires a description for every setting', () => {
  const undescribed = source.replace(/\/\*\*.*\*\/(?=\s+readonly tickMs)/, '');
  expect(() => renderPage({ ...input, source: undescribed })).toThrow('raft.tickMs has no description');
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
