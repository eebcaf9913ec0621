/** The upgrade of a Helm release on a real control plane. `chart.soak.test.ts` has its variants. */
import { describe, expect, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import { hasKubernetes } from '../process/kubernetes/support/control-plane.ts';
import { expectRollout, installReleasedChart } from './support/chart-upgrade.ts';
import { useRelease } from './support/upgrade.ts';

describe.skipIf(!hasKubernetes)('a Helm release of the released chart', () => {
  const release = useRelease();

  test('upgrades with --wait, although no backup has used its claim yet', { timeout: 600_000 }, async () => {
    const site = await installReleasedChart(release, 'backup.enabled=true');
    await expectRollout(site, 'helm upgrade flotilla config/deploy/helm --reset-then-reuse-values', version());
    expect(await site.plane.run('kubectl get pvc flotilla-backup -o jsonpath={.status.phase}')).toBe('Bound');
  });
});
