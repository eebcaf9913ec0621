/** Which labels a member asks for over several starts, and what it logs. */
import { describe, expect, test } from 'vitest';
import { editedLabels, type DescriptorLabels } from '../../../../src/cluster/addresses/label-edits.ts';
import { LiveMap } from '../../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import { loadConfiguration, type Flag } from '../../../../src/config/configuration.ts';
import type { Environment } from '../../../../src/config/environment.ts';
import { reviewLabels } from '../../../../src/server/node/lifecycle/own-labels.ts';
import type { StoredLabels } from '../../../../src/storage/directory/identity.ts';
import { founders } from '../quarantine/identities.ts';

const listWith = (labels: DescriptorLabels) => ({
  ...founders,
  nodes: founders.nodes.map((node) => ({ ...node, labels })),
});
const [changed, differs, keeps, editedList] = [/have changed/, /applyLabels=true/, /keeps recorded/, /Undo/].map(
  (pattern): unknown => expect.stringMatching(pattern),
);

/** Returns a function that starts the member. Its record never changes, as if nothing had settled yet. */
function member(recorded: DescriptorLabels) {
  const map = new LiveMap(buildPartitionMap(listWith(recorded)));
  let stored: StoredLabels | undefined;
  return (labels?: DescriptorLabels, { isNew = false, applyLabels = false, listed = recorded } = {}) => {
    const messages: unknown[] = [];
    const log = (_fields: unknown, message?: unknown) => void messages.push(message);
    const config = { nodeId: 'n1', labels: labels ?? {}, applyLabels, bootstrap: listWith(listed) };
    const logger = { info: log, warn: log };
    stored = reviewLabels({ config, setsLabels: labels !== undefined, isNew, stored, map, logger });
    return [editedLabels(recorded, stored.edits) ?? recorded, ...messages];
  };
}

test('a label is added, changed and removed, and each change outlasts another restart', () => {
  const start = member({ rack: 'r' });
  expect(start({ rack: 'r' })).toEqual([{ rack: 'r' }]);
  for (const labels of [{ rack: 'r', zone: 'a' }, { zone: 'b' }, {}]) {
    expect(start(labels)).toEqual([labels, changed]);
    expect(start(labels)).toEqual([labels, changed]);
  }
});

test('a difference at an upgrade only warns, until one start has applyLabels', () => {
  const start = member({ zone: 'a' });
  expect(start({ zone: 'b' })).toEqual([{ zone: 'a' }, differs]);
  expect(start({ zone: 'b' })).toEqual([{ zone: 'a' }, differs]);
  expect(start({ zone: 'b' }, { applyLabels: true })).toEqual([{ zone: 'b' }, changed]);
  expect(start({ zone: 'b' })).toEqual([{ zone: 'b' }, changed]);
  expect(member({})({ zone: 'b' })).toEqual([{}, differs]);
  expect(member({})({ zone: 'b' }, { applyLabels: true })).toEqual([{ zone: 'b' }, changed]);
});

test('deleting a label that never applied leaves the recorded one', () => {
  const start = member({ zone: 'a' });
  start({ zone: 'b' });
  expect(start({})).toEqual([{ zone: 'a' }, keeps]);
});

test('a start without the setting keeps the recorded labels', () => {
  const start = member({ zone: 'a' });
  expect(start()).toEqual([{ zone: 'a' }]);
  start({ zone: 'a' });
  expect(start()).toEqual([{ zone: 'a' }, keeps]);
});

test('only an empty value removes the host', () => {
  const start = member({ host: 'h' });
  start({ host: 'h' });
  expect(start({ zone: 'a' })).toEqual([{ host: 'h', zone: 'a' }, changed, keeps]);
  expect(start({ zone: 'a', host: '' })).toEqual([{ zone: 'a' }, changed]);
});

describe('after the variable of a label is emptied', () => {
  /** Starts a member whose zone came from a variable, and returns the function for further starts. */
  function emptied() {
    const start = member({ zone: 'a', rack: 'r' });
    const startWith = (environment: Environment, flags: readonly Flag[] = []) => {
      const loaded = loadConfiguration({ file: undefined, flags, environment });
      if (loaded.type !== 'ok') throw new Error(loaded.problems.join());
      return start(loaded.setsLabels ? loaded.config.labels : undefined);
    };
    startWith({ FLOTILLA_LABELS_ZONE: 'a' });
    const environment = { FLOTILLA_LABELS_ZONE: '' };
    const [labels, advice] = startWith(environment);
    expect(labels).toEqual({ zone: 'a', rack: 'r' });
    return { startWith, environment, advice: String(advice) };
  }

  test('the flag that the log advises removes the label, also for later starts', () => {
    const { startWith, environment, advice } = emptied();
    const [, path = '', text = ''] = /--set (\S+)=(\S*)/.exec(advice.replace('NAME', 'zone')) ?? [];
    expect(startWith(environment, [{ name: '--set', path, text }])[0]).toEqual({ rack: 'r' });
    expect(startWith(environment)[0]).toEqual({ rack: 'r' });
  });

  test('the variable that the log advises removes the label, also for later starts', () => {
    const { startWith, environment, advice } = emptied();
    const [, name = '', text] = /(FLOTILLA_\w+)='(.*?)'/.exec(advice.replaceAll('NAME', 'zone')) ?? [];
    expect(startWith({ ...environment, [name]: text })[0]).toEqual({ rack: 'r' });
    expect(startWith(environment)[0]).toEqual({ rack: 'r' });
  });
});

test('the advised variable repeats the configured labels, because it replaces them', () => {
  const [, advice] = member({ zone: 'a', rack: 'r' })({ rack: 'r' });
  expect(advice).toContain(`FLOTILLA_LABELS='{"rack":"r","NAME":""}'`);
});

test("a new member's own labels override its record, also after a restart", () => {
  const start = member({ host: 'h', rack: 'r' });
  const labels = { host: 'other', zone: 'a' };
  expect(start(labels, { isNew: true })).toEqual([{ ...labels, rack: 'r' }, changed, keeps]);
  expect(start(labels)).toEqual([{ ...labels, rack: 'r' }, changed, keeps]);
});

test('an edit of bootstrap.nodes is reported', () => {
  expect(member({})(undefined, { listed: { zone: 'a' } })).toEqual([{}, editedList]);
});

describe('spaces around a label', () => {
  test('are dropped from the configuration', () => {
    const flags = [{ name: '--set', path: 'labels.zone', text: ' west ' }];
    const loaded = loadConfiguration({ file: undefined, flags, environment: { FLOTILLA_LABELS: '{"rack":"r 1\\t"}' } });
    expect(loaded.type === 'ok' && loaded.config.labels).toEqual({ zone: 'west', rack: 'r 1' });
  });

  test('that are stored are ignored by the map, but stay in the bootstrap map', () => {
    const map = new LiveMap(buildPartitionMap(listWith({ zone: ' west ', host: ' ' })));
    expect(map.nodes[0]?.labels).toEqual({ zone: 'west' });
    expect(map.initial.nodes[0]?.labels).toEqual({ zone: ' west ', host: ' ' });
  });

  test('that are stored cause no edit at an upgrade, and do not prevent a removal', () => {
    const start = member({ zone: ' west ', rack: 'old' });
    start({ zone: ' west ', rack: 'new' });
    expect(start({ zone: 'west', rack: 'new' })).toEqual([{ zone: ' west ', rack: 'old' }, differs]);
    expect(start({ rack: 'old' })).toEqual([{ rack: 'old' }, changed]);
  });
});
