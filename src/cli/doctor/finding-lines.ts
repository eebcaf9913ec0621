/** How `flotilla doctor` prints a finding. */
import { escapeField } from '../terminal/escape.ts';
import type { Finding } from './finding.ts';

export type NamedFinding = Finding & { readonly check: string };

/** Checks that are skipped for the same reason give their advice once. */
export function findingLines(finding: NamedFinding, at: number, all: readonly NamedFinding[]): string[] {
  const { level, check, message, advice } = finding;
  const head = `${labelOf(finding).padEnd(6)}${check.padEnd(14)}`;
  const isRepeated = level === 'skip' && all.findIndex((other) => other.message === message) < at;
  if (advice === undefined || isRepeated) return [head + escapeField(message)];
  return [head + escapeField(message), ' '.repeat(head.length) + escapeField(advice)];
}

function labelOf({ level, advice }: Finding): string {
  if (level === 'ok') return advice === undefined ? level : 'NOTE';
  return level === 'skip' ? level : level.toUpperCase();
}
