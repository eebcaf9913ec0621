/** Whether the cluster requires tokens, whether one is about to expire, and whether the join tokens work. */
import { isLoopback, usesTls } from '../../client/http/addresses.ts';
import { FlotillaError } from '../../client/connect.ts';
import { countOf } from '../terminal/report.ts';
import { statsMissing } from './cluster-checks.ts';
import { ok, orOk, skip, warn, type Check } from './finding.ts';

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
/** As in `config/deploy/prometheus-alerts.yaml`. */
const tokenDaysMin = 7;

const joinTokenProblems = {
  refused: 'is refused',
  replaced: 'was rotated, and works only until the overlap ends',
  unreadable: 'cannot be read',
} as const;

export const tokens: Check = ({ status, stats, nowMs }) => {
  if (stats instanceof FlotillaError) return [statsMissing(stats)];
  const nodes = stats.flatMap(({ id, auth }) => (auth === undefined ? [] : { id, ...auth }));
  const isForDevelopment = status.nodes.every(({ http }) => !usesTls(http) && isLoopback(http));
  if (isForDevelopment && !nodes.some(({ required }) => required)) return [ok('not checked on loopback without TLS')];
  if (nodes.length === 0) return [skip('no node reports it', 'Run doctor again, or pass another node with --server.')];
  const open = nodes.filter(({ required }) => !required).map(({ id }) => id);
  const expiring = new Map(nodes.flatMap((node) => node.expiring.map((token) => [token.id, token] as const)));
  return orOk(
    [
      open.length > 0 &&
        warn(
          `no token is required on ${open.join(', ')}`,
          'Any client that connects can read, change and delete everything. ' +
            'See docs/operations/security.md#enable-tokens-on-a-running-cluster.',
        ),
      open.length === 0 &&
        nodes.every(({ adminTokens }) => adminTokens === 0) &&
        warn('there is no valid admin token', 'See docs/operations/security.md#lost-admin-token.'),
      ...Object.entries(joinTokenProblems).map(([state, problem]) => {
        const ids = nodes.filter(({ joinToken }) => joinToken === state).map(({ id }) => id);
        return (
          ids.length > 0 &&
          warn(
            `the join token of ${ids.join(', ')} ${problem}`,
            'Without a valid one, a node cannot rejoin after losing its data, and on Kubernetes its pod stays ' +
              'Terminating when it is deleted. See docs/operations/security.md#rotate-the-join-token.',
          )
        );
      }),
      ...Array.from(expiring.values(), ({ id, admin, expiresAt }) => {
        const leftMs = expiresAt.getTime() - nowMs;
        return (
          leftMs < tokenDaysMin * dayMs &&
          warn(
            `${admin ? 'admin token' : 'token'} ${id} expires in ${roughly(leftMs)}`,
            `Find it with "flotilla token ls". Revoke it if it is unused, or run: flotilla token rotate ${id}`,
          )
        );
      }),
    ],
    `required, and none expires within ${tokenDaysMin} days`,
  );
};

function roughly(ms: number): string {
  if (ms >= 2 * dayMs) return countOf(Math.floor(ms / dayMs), 'day');
  if (ms >= 2 * hourMs) return countOf(Math.floor(ms / hourMs), 'hour');
  return countOf(Math.max(0, Math.floor(ms / minuteMs)), 'minute');
}
