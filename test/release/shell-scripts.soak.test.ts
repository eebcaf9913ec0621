import { test } from 'vitest';
import { runShellScripts } from './support/shell-scripts.ts';
import { useRelease } from './support/upgrade.ts';

const release = useRelease('2c9f3268');

test('the shell scripts work with the release that they were written for', () => runShellScripts(release));
