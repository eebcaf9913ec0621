/** How this copy of Flotilla is installed, for commands that the user is invited to run next. */
import { basename, delimiter, dirname, join, sep } from 'node:path';
import { shellQuote } from '../base/platform.ts';
import { packageRoot } from '../base/version.ts';

/** What to type to run this copy again. Outside its project, `npx flotilla` could download an unrelated package. */
export function commandName(): string {
  const [project = ''] = packageRoot().split(`${sep}node_modules${sep}`);
  if (join(process.cwd(), sep).startsWith(join(project, sep))) return 'npx flotilla';
  const script = process.argv[1] ?? '';
  const directory = dirname(script);
  // npm puts node_modules/.bin on the path only while it runs a command.
  const isOnPath = basename(directory) !== '.bin' && (process.env['PATH'] ?? '').split(delimiter).includes(directory);
  return isOnPath ? basename(script) : `node ${shellQuote(script)}`;
}
