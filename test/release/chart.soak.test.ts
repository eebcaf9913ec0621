/** Variants of the upgrade in `chart.long.test.ts`, which also expect that no write fails. */
import { describe, expect, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import { hasKubernetes } from '../process/kubernetes/support/control-plane.ts';
import { expectRollout, installReleasedChart } from './support/chart-upgrade.ts';
import { useRelease } from './support/upgrade.ts';

const upgrade = 'helm upgrade flotilla config/deploy/helm';

describe.skipIf(!hasKubernetes)('a release of the chart of b23f8b3b', { timeout: 900_000 }, () => {
  const release = useRelease('b23f8b3b');

  test('upgrades with --reuse-values, backups and new labels, and rolls back', async () => {
    const site = await installReleasedChart(release, 'nodes=3');
    await expectRollout(site, `${upgrade} --reuse-values --set backup.enabled=true,commonLabels.team=shop`, version());
    await expectRollout(site, 'helm rollback flotilla', '0.7.0');
    expect(site.failedWrites).toEqual([]);
  });

  test('upgrades with all nodes on one machine', async () => {
    const site = await installReleasedChart(
      release,
      'oneNodePerMachine=false,nodeSelector.kubernetes\\.io/hostname=a1',
    );
    await expectRollout(site, `${upgrade} --reset-then-reuse-values`, version());
    expect(site.failedWrites).toEqual([]);
  });
});
