/** Variants of the upgrade in `chart.long.test.ts`, which also expect that no write fails. */
import { describe, expect, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import { hasKubernetes } from '../process/kubernetes/support/control-plane.ts';
import { newestVersion } from './support/builds.js';
import { expectRollout, installReleasedChart } from './support/chart-upgrade.ts';
import { useRelease } from './support/upgrade.ts';

const upgrade = 'helm upgrade flotilla config/deploy/helm';

describe.skipIf(!hasKubernetes)('a Helm release of the released chart', { timeout: 900_000 }, () => {
  const release = useRelease();

  test('upgrades with --reuse-values, backups and new labels, and rolls back', async () => {
    const site = await installReleasedChart(release, 'nodes=3');
    await expectRollout(site, `${upgrade} --reuse-values --set backup.enabled=true,commonLabels.team=shop`, version());
    await expectRollout(site, 'helm rollback flotilla', newestVersion);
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
