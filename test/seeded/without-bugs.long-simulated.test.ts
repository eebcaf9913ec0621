/** Runs each story on the real code. The `with-bugs-*` files run it with the patch of its bug applied. */
import { expect, test } from 'vitest';
import { seededBugs } from '../tools/simulator/mutants/mutants.ts';
import { storyFiles } from './story-files.ts';
import type { Story } from './story.ts';

const stories: Story[] = [];
for (const load of Object.values(storyFiles).flat()) stories.push(...(await load()).stories);

test('every seeded bug has a story', () => {
  expect(new Set(stories.map(({ bug }) => bug))).toEqual(new Set(seededBugs));
});

for (const { bug, title, run, without } of stories) {
  test(`${bug}: ${title}`, async () => {
    expect(await run()).toEqual(without);
  });
}
