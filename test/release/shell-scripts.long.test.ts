import { test } from 'vitest';
import { workingTree } from './support/builds.js';
import { runShellScripts } from './support/shell-scripts.ts';

test('shell scripts that were written for the newest release still work', () => runShellScripts(workingTree));
