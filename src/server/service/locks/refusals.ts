/** Why a request did not get its lock. */
import { refusal, type Refusal } from '../refusal.ts';

export const held = refusal('lock_held', 'Another contender holds it. Try again, or pass a longer wait.');
export const stillQueued = refusal('lock_held', 'Another contender holds it. Repeat the request to keep waiting.');
export const removed = refusal(
  'lock_held',
  'The contender was removed from the queue, by a release or a write to its key.',
);
export const lagging = refusal('no_leader', 'This node could not catch up with its queue in time. Try another node.');
export const overdue = refusal('no_leader', 'The lease is past its deadline. Renew it, then repeat the request.');

export function namingLock(name: string, refused: Refusal): Refusal {
  return { ...refused, detail: `Lock ${JSON.stringify(name)}: ${refused.detail}` };
}
