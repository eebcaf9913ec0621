/** An initial member's next step, given the durable states of all members. */
import { expect, test } from 'vitest';
import type { InitialMemberState } from '../../../src/cluster/bootstrap/formation-messages.ts';
import { decideBootstrapStep } from '../../../src/cluster/bootstrap/formation-rules.ts';
import { encodeBootstrapList } from '../../../src/cluster/map/bootstrap-list.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { bootstrap } from './initial-members.ts';

const founding = encodeBootstrapList(bootstrap(3));
const others = ['other1', 'other2'] as NodeId[];

/** `phase` may be followed by a cluster id other than `x`. */
function stateOf(text: string): InitialMemberState {
  const [phase, clusterId = 'x'] = text.split(' ');
  const levels = { supported: 1, promised: 1, active: 1 };
  return {
    phase,
    clusterId: phase === 'unformed' ? null : clusterId,
    founding,
    nonce: '',
    levels,
  } as InitialMemberState;
}

test.each([
  ['coordinator', 'unformed', ['unformed', 'unformed'], 'draw'],
  ['coordinator', 'unformed', ['unformed'], 'wait'],
  ['coordinator', 'unformed', ['unformed', 'prepared'], 'quarantine'],
  ['coordinator', 'prepared', ['prepared', 'unformed'], 'prepare'],
  ['coordinator', 'prepared', ['prepared'], 'wait'],
  ['coordinator', 'prepared', ['prepared', 'prepared y'], 'quarantine'],
  ['coordinator', 'prepared', ['prepared', 'prepared'], 'form'],
  ['coordinator', 'prepared', ['prepared', 'formed'], 'quarantine'],
  ['member', 'unformed', ['prepared', 'prepared'], 'wait'],
  ['member', 'unformed', ['formed'], 'quarantine'],
  ['member', 'prepared', ['prepared', 'prepared'], 'wait'],
  ['member', 'prepared', ['formed'], 'form'],
  ['member', 'prepared', ['formed y'], 'quarantine'],
])('a %s that is %s, and hears %j from the two others, takes the step %s', (role, own, heard, step) => {
  const states = new Map(heard.map((text, at) => [others[at]!, stateOf(text)]));
  const view = { own: stateOf(own), founding, coordinates: role === 'coordinator', others, states };
  expect(decideBootstrapStep({ ...view, isListening: false, witness: undefined }).type).toBe(step);
});

test.each([
  ['unformed', 'awaited', [undefined, undefined], 'wait'],
  ['unformed', undefined, [undefined, 'awaited'], 'wait'],
  ['unformed', 'given', ['awaited', 'awaited'], 'draw'],
  ['unformed', 'awaited', ['awaited', 'given'], 'draw'],
  ['prepared', 'awaited', ['awaited', 'awaited'], 'prepare'],
] as const)(
  'a coordinator that is %s, with the permit %s and %j at the others, takes the step %s',
  (own, permit, theirs, step) => {
    const states = new Map(
      theirs.map((one, at) => [others[at]!, { ...stateOf('unformed'), permit: one } as InitialMemberState]),
    );
    const view = { own: stateOf(own), founding, coordinates: true, permit, others, states };
    expect(decideBootstrapStep({ ...view, isListening: false, witness: undefined }).type).toBe(step);
  },
);
