/** Drives the console in a real browser. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { AxeResults } from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { openBrowser, pageTimeoutMs } from './browser.ts';

const axeSource = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/**
 * Gives each test of the calling suite a new tab. The test fails if the browser logs an error, which includes policy
 * violations and failed requests, unless the test has allowed it.
 */
export class ConsoleTab {
  page!: Page;
  #errors: string[] = [];
  #allowed: RegExp[] = [];

  constructor() {
    let browser: Browser;
    beforeAll(async () => void (browser = await openBrowser()));
    afterAll(() => browser.close());
    beforeEach(async () => {
      [this.#errors, this.#allowed] = [[], []];
      // The browser does not know a test cluster's CA.
      const context = await browser.newContext({ ignoreHTTPSErrors: true, reducedMotion: 'reduce' });
      context.setDefaultTimeout(pageTimeoutMs);
      context.on('weberror', (error) => this.#errors.push(String(error.error())));
      context.on('console', (message) => {
        if (message.type() === 'error') this.#errors.push(`${message.text()} ${message.location().url}`);
      });
      context.on('request', (request) => request.url().includes('flt_') && this.#errors.push('a token in a URL'));
      this.page = await context.newPage();
    });
    afterEach(async () => {
      const cookies = await this.page.context().cookies();
      await this.page.context().close();
      const errors = this.#errors.filter((error) => !this.#allowed.some((pattern) => pattern.test(error)));
      expect({ errors, cookies }).toEqual({ errors: [], cookies: [] });
    });
  }

  /** Chromium logs every request that fails. `reason` matches its status or network error. */
  allowFailedRequests(reason: string): void {
    this.#allowed.push(new RegExp(`^Failed to load resource: .*(${reason})`));
  }

  /** Within the open dialog, if there is one. */
  button(name: string): Locator {
    const scope = this.page.locator('dialog[open], body:not(:has(dialog[open]))');
    return scope.getByRole('button', { name, exact: true });
  }

  press = (name: string): Promise<void> => this.button(name).click();
  link = (name: string): Locator => this.page.getByRole('link', { name, exact: true });
  field = (label: string): Locator => this.page.getByLabel(label, { exact: true });
  panel = (name: string): Locator => this.page.getByRole('region', { name, exact: true });
  row = (text: string): Locator => this.page.locator('tbody tr', { hasText: text });
  sees = (text: string | RegExp): Promise<void> =>
    this.page.getByText(text).filter({ visible: true }).first().waitFor();
  /** Waits until no dialog is left. Dialogs can be stacked, and they close one after another. */
  dialogClosed = (): Promise<void> => this.page.locator('dialog').first().waitFor({ state: 'detached' });
  isLive = (): Promise<void> => this.page.locator('.live', { hasText: /^Live$/ }).waitFor();

  /** Whether the element's top and bottom edges are inside the window, with nothing drawn over them. */
  async isInSight(target: Locator): Promise<boolean> {
    const box = await target.boundingBox();
    if (box === null) return false;
    const points = [box.y + 2, box.y + box.height - 2].map((y) => [box.x + box.width / 2, y]);
    const topmost = await this.page.evaluateHandle(
      `${JSON.stringify(points)}.map(([x, y]) => document.elementFromPoint(x, y))`,
    );
    return target.evaluate(
      (element: { contains(other: unknown): boolean }, found) =>
        (found as unknown[]).every((one) => element.contains(one)),
      topmost,
    );
  }

  /** Presses Tab until `target` has the focus. */
  async tabTo(target: Locator): Promise<void> {
    await target.waitFor();
    for (let presses = 0; (await target.and(this.page.locator(':focus')).count()) === 0; presses += 1) {
      expect(presses, 'the Tab key does not reach it').toBeLessThan(60);
      await this.page.keyboard.press('Tab');
    }
  }

  /** Returns the name and content of the file that the button downloads. */
  async download(button: string): Promise<{ name: string; bytes: Buffer }> {
    const [file] = await Promise.all([this.page.waitForEvent('download'), this.press(button)]);
    return { name: file.suggestedFilename(), bytes: readFileSync(await file.path()) };
  }

  /** Runs axe-core on a phone in the dark theme and on a desktop in the light one. Neither may scroll sideways. */
  async expectAccessible(): Promise<void> {
    if (await this.page.evaluate('window.axe === undefined')) await this.page.evaluate(axeSource);
    for (const [colorScheme, width] of [
      ['dark', 390],
      ['light', 1280],
    ] as const) {
      await this.page.emulateMedia({ colorScheme });
      await this.page.setViewportSize({ width, height: 800 });
      const violations = await this.page.evaluate<AxeResults['violations']>(
        `axe.run({ preload: false, resultTypes: ['violations'] }).then((results) => results.violations)`,
      );
      const found = violations.flatMap(({ id, nodes }) =>
        nodes.map((node) => `${id}: ${node.html} ${node.failureSummary ?? ''}`),
      );
      expect(found, colorScheme).toEqual([]);
      expect(await this.page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
    }
  }
}
