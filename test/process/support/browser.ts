/** A real browser, where the machine has one. */
import { existsSync } from 'node:fs';
import { chromium, type Browser } from 'playwright-core';

/** The headless shell is the same engine without the browser's own interface, whose start slows every test. */
const places = [
  '/usr/bin/chromium-headless-shell',
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
];
const executable = process.env['CHROMIUM'] ?? places.find((path) => existsSync(path));

/** Catches a hang. Playwright's default of 30 s is too short for a busy machine. */
export const pageTimeoutMs = 90_000;

/** Why no browser is available, or undefined if one is. */
export function browserMissing(): string | undefined {
  return executable === undefined
    ? `no Chromium is installed (looked for ${places.join(', ')} and $CHROMIUM)`
    : undefined;
}

export function openBrowser(args: readonly string[] = []): Promise<Browser> {
  return chromium.launch({
    executablePath: executable ?? '',
    // The sandbox needs privileges that a container lacks. The browser loads only our own pages.
    args: ['--no-sandbox', '--disable-gpu', '--enable-bfcache', ...args],
    // Users' browsers keep a page that they leave in the back/forward cache, with all its state. Playwright turns that
    // off, and the headless shell also needs `--enable-bfcache`. A page that returns from it fires no load event.
    ignoreDefaultArgs: ['--disable-back-forward-cache'],
  });
}
