import { storyFiles } from './story-files.ts';
import { testWithBugs } from './story.ts';

await testWithBugs(storyFiles.transactions);
