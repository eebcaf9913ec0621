/** Runs each story on the real code. The `with-bugs-*` files run it with the patch of its bug applied. */
import { expect, test } from 'vitest';
import { seededBugs } from '../tools/simulator/mutants/mutants.ts';
import { storyFiles } from './story-files.ts';
import type { Story } from './story.ts';

const stories: Story[] = [];
for (const load of Object.values(storyFiles).flat()) stories.push(...(await load()).stories);

/** `storage/install.long.test.ts` catches the first, and `simulator/campaigns.long.test.ts` the others. */
const caughtElsewhere = ['install-state-before-index', 'sweep-by-version', 'increment-not-kept'];

test('every seeded bug has a story or another test', () => {
  expect(new Set([...stories.map(({ bug }) => bug), ...caughtElsewhere])).toEqual(new Set(seededBugs));
});

for (const { bug, title, run, without } of stories) {
  test(`${bug}: ${title}`, async () => {
    expect(await run()).toEqual(without);
  });
}
