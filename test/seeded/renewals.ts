/** Stories for the seeded bugs in keepalives that share a log entry. */
import { RenewalLog } from '../server/service/renewal-log.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'renewal-joins-proposed',
    title: 'a keepalive arrives while a shared entry for its lease is slow to commit',
    async run() {
      const log = new RenewalLog();
      const id = log.grant();
      void log.keepAlive([id]);
      void log.keepAlive([id]);
      await log.fireTimers();
      log.nowMs = 600;
      const late = log.keepAlive([id]);
      await log.acknowledgeAll();
      return [...(await late), log.expiresAt(id)];
    },
    without: ['renewed', 1600],
    planted: ['renewed', 1000],
  },
  {
    bug: 'renewal-shared-across-owners',
    title: 'two tokens renew their leases at once',
    async run() {
      const log = new RenewalLog();
      const first = log.grant('a');
      const second = log.grant('b');
      log.nowMs = 600;
      void log.keepAlive([first], { owner: 'a' });
      void log.keepAlive([first], { owner: 'a' });
      const other = log.keepAlive([second], { owner: 'b' });
      await log.acknowledgeAll();
      return [...(await other), log.expiresAt(second)];
    },
    without: ['renewed', 1600],
    planted: ['renewed', 1000],
  },
];
