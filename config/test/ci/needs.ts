/** Finds the programs that long tests need, besides those that `.ci/tools` always installs. */
import { testSources } from '../test-sources.js';

/** For each name that `.ci/tools` knows, the text by which a test or its support looks for that program. */
export const toolPatterns: Readonly<Record<string, RegExp>> = {
  bun: /'bun'/,
  chromium: /\bbrowserMissing\b/,
  deno: /'deno'/,
  go: /'go'/,
  haproxy: /'haproxy'/,
  java: /'java'/,
  kubernetes: /\bhas(Kubernetes|Helm)\b/,
  nginx: /'nginx'/,
  s3: /\bhasS3Server\b/,
};

export function neededTools(root: string, files: readonly string[]): string[] {
  const sources = [...new Set(files.flatMap((file) => testSources(root, file)))];
  return Object.entries(toolPatterns).flatMap(([tool, pattern]) =>
    sources.some((text) => pattern.test(text)) ? [tool] : [],
  );
}
