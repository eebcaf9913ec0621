/** A scan that the cluster can no longer check is not reported as a conflict with other writers. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { localOrigin } from '../../server/http/fake-node.ts';
import { startFront } from '../../server/http/start-front.ts';

test('a transaction that runs out of time says that its scans could not be checked', async () => {
  const front = await startFront();
  onTestFinished(() => front.close());
  const execute = front.node.execute.bind(front.node);
  const point = { generation: 1, index: 0 };
  front.node.execute = async (request, options) => {
    if (request.type === 'unchanged') return { type: 'point', origin: localOrigin, point, verdict: 'too_old' };
    const outcome = await execute(request, options);
    return outcome.type === 'values' ? { ...outcome, page: { ...outcome.page, point } } : outcome;
  };
  const store = connect(front.baseUrl);
  onTestFinished(() => store.close());
  let runs = 0;
  const failed = store.transaction(async (tx) => {
    for await (const item of tx.scan('a/')) expect.unreachable(String(item.key));
    runs += 1;
    if (runs < 2) return;
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 3_600_000);
    onTestFinished(() => clock.mockRestore());
  });
  await expect(failed).rejects.toThrow('within 60000 ms. Its scans could no longer be checked');
});
