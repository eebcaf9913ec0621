import type { InputError } from '../../libraries/import-export/input-error.ts';
import { printNotice } from '../session/session.ts';
import { usageExitCode } from '../terminal/report.ts';

/** Names the input and the place, and sets the exit code. */
export function printProblem(path: string, { message, place }: InputError): void {
  const parts = [path === '-' ? 'standard input' : path];
  if (place !== undefined) parts.push(`line ${place.line}`);
  if (place?.column !== undefined) parts.push(`column ${place.column}`);
  printNotice(`${parts.join(', ')}: ${message}`);
  process.exitCode = usageExitCode;
}
