/** `cors.origins` accepts the usual spellings of an origin, and explains anything that a browser would never send. */
import { expect, it } from 'vitest';
import { loadConfiguration } from '../../src/config/configuration.ts';

/** The origins, or the problems. */
function load(flag: string | undefined, environment: Record<string, string> = {}): readonly string[] {
  const flags = flag === undefined ? [] : [{ name: '--set', path: 'cors.origins', text: flag }];
  const result = loadConfiguration({ file: undefined, flags, environment });
  return result.type === 'ok' ? result.config.cors.origins : result.problems;
}

it('lists no origin by default', () => {
  expect(load(undefined)).toEqual([]);
});

it.each([
  ['http://localhost:5173/', 'http://localhost:5173'],
  ['HTTPS://App.Example.com', 'https://app.example.com'],
  ['https://app.example.com:443', 'https://app.example.com'],
  ['http://app.example.com:80/', 'http://app.example.com'],
  ['http://app.example.com:443', 'http://app.example.com:443'],
  ['http://[0:0:0:0:0:0:0:1]:3000', 'http://[::1]:3000'],
  ['https://bücher.example', 'https://xn--bcher-kva.example'],
  ['capacitor://Localhost/', 'capacitor://localhost'],
])('reads %s as %s', (given, origin) => {
  expect(load(given)).toEqual([origin]);
});

it('reads a list from a variable or a flag, which can also clear it', () => {
  const environment = { FLOTILLA_CORS_ORIGINS: 'https://a.test, https://b.test/,' };
  expect(load(undefined, environment)).toEqual(['https://a.test', 'https://b.test']);
  expect(load('["https://c.test", " https://d.test"]', environment)).toEqual(['https://c.test', 'https://d.test']);
  expect(load('', environment)).toEqual([]);
});

it.each([
  ['*', 'wildcards are not supported'],
  ['https://*.example.com', 'wildcards are not supported'],
  ['http://localhost:*', 'wildcards are not supported'],
  ['null', 'local files send "null"'],
  ['file:///app/index.html', 'local files send "null"'],
  ['app.example.com', 'with its scheme'],
  ['localhost:5173', 'with its scheme'],
  ['https://app.example.com/shop', 'without a path'],
  ['https://app.example.com?x', 'only the scheme, host and port'],
  ['https://user@app.example.com', 'only the scheme, host and port'],
  ['https://app.example.com:99999', 'only the scheme, host and port'],
  ['https://a.test https://b.test', 'only the scheme, host and port'],
  ['wss://app.example.com', 'of the page'],
  ['https://', 'only the scheme, host and port'],
])('refuses %s', (given, advice) => {
  const problems = load(`https://good.test,${given}`);
  expect(problems).toEqual([expect.stringContaining(advice)]);
  expect(problems[0]).toMatch(/^cors\.origins\[1\] \(--set\): expected /);
  expect(problems[0]).toContain(`found "${given}"`);
});

it('refuses an item that is not text', () => {
  expect(load('[null]')).toEqual([
    'cors.origins[0] (--set): expected a list of origins, like ["https://app.example.com"], found null',
  ]);
});
