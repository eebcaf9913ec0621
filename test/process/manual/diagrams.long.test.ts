/** Every Mermaid diagram of the manual renders in Chromium. GitHub shows a syntax error in place of one that does not. */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { browserMissing, openBrowser } from '../support/browser.ts';

declare const mermaid: { render(id: string, source: string): Promise<{ svg: string }> };

const root = new URL('../../../', import.meta.url);
const manual = readdirSync(new URL('docs', root), { recursive: true, encoding: 'utf8' }).map((name) => `docs/${name}`);
const diagrams = ['README.md', ...manual]
  .filter((path) => path.endsWith('.md'))
  .flatMap((path) =>
    [...readFileSync(new URL(path, root), 'utf8').matchAll(/^ *```mermaid\n(.*?)^ *```/gms)].map((match, index) => ({
      path,
      number: index + 1,
      source: match[1]!,
    })),
  );

describe.skipIf(browserMissing() !== undefined)('Mermaid', () => {
  let browser: Browser;
  let page: Page;
  const render = (source: string) => page.evaluate(async (text) => (await mermaid.render('diagram', text)).svg, source);

  beforeAll(async () => {
    browser = await openBrowser();
    page = await browser.newPage();
    await page.addScriptTag({ path: createRequire(import.meta.url).resolve('@mermaid-js/tiny') });
  });
  afterAll(() => browser.close());

  it.each(diagrams)('renders diagram $number of $path', async ({ source }) => {
    expect(await render(source)).toMatch(/^<svg /);
  });

  it('rejects a diagram with a syntax error', async () => {
    await expect(render('sequenceDiagram\n  n1->>n2 append')).rejects.toThrow('Parse error');
  });
});
