/** Shows a plan. Values may be secrets, so they appear only on request. */
import { isUtf8 } from 'node:buffer';
import { escapeField } from '../../terminal/escape.ts';
import { formatCount } from '../../terminal/progress.ts';
import { countOf } from '../../terminal/report.ts';
import type { Change, Plan } from './plan.ts';

export interface ShowOptions {
  readonly dryRun?: boolean | undefined;
  readonly values?: boolean | undefined;
}

/** It is escaped in a pipe too, because the log of a CI job is read on a terminal, and a key could forge a line. */
export function changeLine({ action, key, leaf, previous, removesTtl }: Change, { values }: ShowOptions): string {
  const shown = values === true ? [previous, leaf?.value].filter((value) => value !== undefined) : [];
  const detail = shown.length === 0 ? '' : `: ${shown.map(valueText).join(' -> ')}`;
  return `${action} ${escapeField(key)}${detail}${removesTtl === true ? ' (removes its TTL)' : ''}`;
}

export function summaryLine(plan: Plan, { dryRun }: ShowOptions): string {
  const { created, changed, deleted } = countsOf(plan);
  const { unchanged, existing, spared } = plan.kept;
  const [create, change, remove, skip, spare] =
    dryRun === true
      ? ['would create', 'change', 'delete', 'would skip', 'would spare']
      : ['created', 'changed', 'deleted', 'skipped', 'spared'];
  return [
    `${create} ${formatCount(created)}, ${change} ${formatCount(changed)}, ${remove} ${formatCount(deleted)}`,
    `${formatCount(unchanged)} unchanged`,
    ...(existing > 0 ? [`${skip} ${formatCount(existing)} existing`] : []),
    ...(spared > 0 ? [`${spare} ${formatCount(spared)} leased`] : []),
  ].join('; ');
}

export function planInJson(plan: Plan, { dryRun = false, values }: ShowOptions): object {
  const changes = plan.changes.map(({ action, key, leaf, previous, removesTtl }) => ({
    action,
    ...bytesField('key', key),
    ...(values === true && { ...bytesField('previous', previous), ...bytesField('value', leaf?.value) }),
    ...(removesTtl === true && { removesTtl }),
  }));
  return { dryRun, ...countsOf(plan), ...plan.kept, changes };
}

function countsOf({ changes }: Plan): Record<'created' | 'changed' | 'deleted', number> {
  const count = (wanted: Change['action']): number => changes.filter(({ action }) => action === wanted).length;
  return { created: count('create'), changed: count('change'), deleted: count('delete') };
}

function valueText(value: Buffer): string {
  return isUtf8(value) ? escapeField(JSON.stringify(value.toString())) : `(${countOf(value.length, 'byte')})`;
}

function bytesField(name: string, bytes: Buffer | undefined): Record<string, string> {
  if (bytes === undefined) return {};
  return isUtf8(bytes) ? { [name]: bytes.toString() } : { [`${name}Base64`]: bytes.toString('base64') };
}
