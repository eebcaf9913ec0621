/** The cells that the tables of `top`, `du` and `changes` share. */
import type { ReportedCallers, ReportedShare, ReportedTarget } from '../../client/connect.ts';
import { escapeField } from '../terminal/escape.ts';
import { formatBytes } from '../terminal/progress.ts';

/** As in `token@address/client`, without the parts that are unknown. */
export function callerCell(caller: ReportedCallers | undefined): string {
  if (caller === undefined) return '';
  const { tokenId, tokenName = tokenId, address, client, clients } = caller;
  const owner = [tokenName, address].filter((part) => part !== undefined).join('@');
  const name = client === undefined ? owner : `${owner}/${client}`;
  return clients === undefined ? name : `${name}(${clients}-clients)`;
}

/** The caller with the largest share, and that share. */
export function callerShareCells([first]: readonly ReportedShare[]): string[] {
  return [callerCell(first), first === undefined ? '' : `${Math.round(100 * first.share)}%`];
}

export function targetCell({ key, keyBase64, prefix, prefixBase64 }: ReportedTarget): string {
  return escapeField(key ?? prefix ?? Buffer.from(keyBase64 ?? prefixBase64 ?? '', 'base64'));
}

export function bytesCell(bytes: number): string {
  return bytes === 0 ? '0' : formatBytes(Math.ceil(bytes)).replace(' ', '');
}

export function missingLines(missing: readonly string[]): string[] {
  return missing.length === 0
    ? []
    : [`without the callers of ${escapeField(missing.join(', '))}: unreachable, or still joining`];
}
