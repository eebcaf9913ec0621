/**
 * The recipes do what their text claims. A test can run a recipe's own code, up to its line `// Example`, followed by a
 * harder example. The last test runs the recipes as printed.
 */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import type { ManualTerminal } from '../support/manual-terminal.ts';
import { readManual } from '../support/manual-text.ts';

const recipes = readManual('docs/guides/designing-keys.md', { only: ['Recipes'] });

export function recipeCases(terminal: () => ManualTerminal): void {
  /** Runs `example` after the code of the recipe, and expects these lines of output. */
  async function expectOutput(heading: string, example: string, lines: readonly string[]): Promise<void> {
    const section = recipes.split(/^### /m).find((text) => text.startsWith(`${heading}\n`));
    const code = /^```js\n(.*?)^\/\/ Example$/ms.exec(section!)![1]!;
    const markdown = ['```js', code, example, '```', '```text', ...lines, '```'].join('\n');
    expect(await terminal().runExamples(markdown)).toBe(1);
  }

  test('a session is renewed by use, is not revived after a logout, and belongs to one user', () =>
    expectOutput(
      'Sessions',
      `const [ada, other] = [await logIn('ada'), await logIn('ada}/x')];
    await store.touch(keyOf(ada), '1m');
    await isLoggedIn(ada);
    console.log('renewed', new Date((await store.get(keyOf(ada))).expiresAt) - Date.now() > 600_000);
    console.log('as another user', await isLoggedIn({ ...ada, user: other.user }));
    await Promise.all([isLoggedIn(ada), logOutEverywhere('ada'), isLoggedIn(ada)]);
    console.log(await isLoggedIn(ada), await isLoggedIn(other));
    await store.close();`,
      ['renewed true', 'as another user false', 'false true'],
    ));

  test('the SQL statement accepts the current and later holders, and refuses an earlier one', () => {
    const statement = /^```sql\n(.*?)^```/ms.exec(recipes)![1]!;
    const script = `import sqlite3, sys
db = sqlite3.connect(":memory:")
db.execute("CREATE TABLE invoices AS SELECT 1 AS id, 0 AS last, 0 AS token")
print([db.execute(sys.argv[1], {"1": 17, "2": token}).rowcount for token in (5, 5, 8, 5)])`;
    expect(execFileSync('python3', ['-c', script, statement], { encoding: 'utf8' })).toBe('[1, 1, 1, 0]\n');
  });

  test('each recipe is a complete program', async () => {
    let examples = 0;
    for (const recipe of recipes.split(/^### /m)) examples += await terminal().runExamples(recipe);
    expect(examples).toBeGreaterThanOrEqual(5);
  });
}
