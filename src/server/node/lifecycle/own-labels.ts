/**
 * Decides which changes to its labels a member announces.
 *
 * Earlier versions ignored `labels` after the first start, so a difference from the member's record may be years old,
 * and must not move data at an upgrade. The data directory therefore remembers the setting, and only a change of it
 * counts. The resulting edits are announced at every start, so they outlast restarts and a forced recovery.
 */
import { isDeepStrictEqual } from 'node:util';
import { trimmedLabels } from '../../../topology/labels.ts';
import type { Logger } from '../../../base/logger.ts';
import {
  editedLabels,
  filterLabels,
  labelsSettleMs,
  type DescriptorLabels,
} from '../../../cluster/addresses/label-edits.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import type { Config } from '../../../config/config.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { StoredLabels } from '../../../storage/directory/identity.ts';

export interface OwnLabelsInput {
  readonly config: Pick<Config, 'nodeId' | 'labels' | 'applyLabels' | 'bootstrap'>;
  /** Whether `labels` is set at all. `{}` removes labels, but a start without the setting changes none. */
  readonly setsLabels: boolean;
  /** The node was not a member before this start. */
  readonly isNew: boolean;
  /** Undefined if an earlier version ran last. */
  readonly stored: StoredLabels | undefined;
  /** Undefined before the bootstrap. */
  readonly map: LiveMap | undefined;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
}

/** Returns the state to store. Logs every difference between the configuration and the record, and what follows. */
export function reviewLabels(input: OwnLabelsInput): StoredLabels {
  const { config, map } = input;
  const listed = config.bootstrap?.nodes.find(({ nodeId }) => nodeId === config.nodeId);
  const recorded = (map?.recorded(config.nodeId as NodeId) ?? listed)?.labels ?? {};
  const next = nextLabels(input, recorded);
  logDifferences(input, recorded, next);
  warnOfEditedList(input);
  return next;
}

function nextLabels({ config, setsLabels, isNew, stored }: OwnLabelsInput, recorded: DescriptorLabels): StoredLabels {
  const { labels: configured, applyLabels } = config;
  // A new member's own setting overrides `bootstrap.nodes` and `flotilla node add`, as a later change of it would.
  if (isNew || stored === undefined) return { configured, edits: isNew || applyLabels ? configured : {} };
  const before = trimmedLabels(stored.configured);
  if (!setsLabels || (!applyLabels && isDeepStrictEqual(trimmedLabels(configured), before))) return stored;
  // A `labels` object that only means to add a zone replaces the whole setting, so omitting `host` does not remove it.
  const inEffect = { ...recorded, ...stored.edits };
  const removable = filterLabels(before, (name, value) => name !== 'host' && inEffect[name]?.trim() === value);
  const removals = Object.fromEntries(Object.keys(removable).map((name) => [name, '']));
  return { configured, edits: { ...stored.edits, ...removals, ...configured } };
}

function logDifferences(
  { config, setsLabels, logger }: OwnLabelsInput,
  recorded: DescriptorLabels,
  next: StoredLabels,
): void {
  const edited = editedLabels(recorded, next.edits);
  if (edited !== undefined) {
    logger.info(
      { labels: edited, recorded },
      `the labels of this node have changed. They apply about ${labelsSettleMs / 1000} s after the last change on any member`,
    );
  }
  const labels = edited ?? recorded;
  if (editedLabels(labels, config.labels) !== undefined) {
    logger.warn(
      { labels: config.labels, recorded: labels },
      'labels differs from what bootstrap.nodes or the join recorded, and placement uses the record. To apply the ' +
        'setting, which may move replicas, restart once with --set applyLabels=true or FLOTILLA_APPLY_LABELS=true',
    );
  }
  const kept = filterLabels(labels, (name, value) => value !== '' && !Object.hasOwn(config.labels, name));
  if (Object.keys(kept).length > 0 && (setsLabels || Object.keys(next.configured).length > 0)) {
    // The variable replaces the whole setting, and an omitted label would be removed too.
    const withRemoval = JSON.stringify({ ...config.labels, NAME: '' });
    logger.warn(
      { kept },
      'this node keeps recorded labels that its configuration omits. Add those that should stay to labels. ' +
        `To remove one, restart once with --set labels.NAME= or with FLOTILLA_LABELS='${withRemoval}'. ` +
        'An empty FLOTILLA_LABELS_NAME is ignored',
    );
  }
}

function warnOfEditedList({ config, map, logger }: OwnLabelsInput): void {
  const edited = (config.bootstrap?.nodes ?? []).flatMap(({ nodeId, labels = {} }) => {
    const initial = map?.initial.node(nodeId as NodeId);
    return initial === undefined || isDeepStrictEqual(labels, initial.labels) ? [] : nodeId;
  });
  if (edited.length === 0) return;
  logger.warn(
    { nodes: edited },
    'labels in bootstrap.nodes were edited, but count only at the first start. Undo that edit, and change the ' +
      "top-level setting labels in each node's own configuration instead",
  );
}
