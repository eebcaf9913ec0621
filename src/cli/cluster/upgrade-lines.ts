/** The text output of `flotilla upgrade`. */
import type { UpgradeStatus } from '../../client/connect.ts';
import { table } from '../terminal/table.ts';
import { escapeField } from '../terminal/escape.ts';

export function upgradeLines(status: UpgradeStatus): string[] {
  const { activeLevel, supportedLevel, features, nodes, blockers } = status;
  const rows = nodes.map((node) => [
    node.nodeId,
    ...[node.supportedLevel, node.promisedLevel, node.activeLevel].map((level) => String(level ?? '-')),
  ]);
  const disabled = features.filter(({ enabled }) => !enabled).map(({ name }) => escapeField(name));
  return [
    `Feature level ${activeLevel} is active. This version supports level ${supportedLevel}.`,
    ...table([['node', 'supported', 'promised', 'active'], ...rows]),
    ...(disabled.length === 0 ? [] : [`not enabled: ${disabled.join(', ')}`]),
    ...blockers.map((blocker) => `blocked: ${escapeField(blocker)}`),
    conclusion(status),
  ];
}

function conclusion({ state, blockers }: UpgradeStatus): string {
  if (state === 'finalized') return 'The upgrade is finalized.';
  const message = state === 'raising' ? 'Finalizing has begun and cannot be undone.' : 'The upgrade is not finalized.';
  return blockers.length === 0 ? `${message} Complete it with: flotilla upgrade finalize` : message;
}
