/** The many batches of one request start in turns, so that they delay no other caller for long. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { send } from './http-client.ts';
import { put } from './json-requests.ts';
import { startFront } from './start-front.ts';

/** Sends 40 batches to a node that gives a turn only when the test says so, and whose clock stands still. */
async function sendToBusyNode() {
  const front = await startFront({});
  onTestFinished(() => front.close());
  const time = { nowMs: 0 };
  front.node.nowMs = () => time.nowMs;
  const execute = vi.spyOn(front.node, 'execute');
  const turns: ((refusal: string | undefined) => void)[] = [];
  vi.spyOn(front.scheduler.requests, 'takeSchedulerTurn').mockImplementation((_, request) =>
    request?.deadlineAt === undefined ? undefined : new Promise((resolve) => turns.push(resolve)),
  );
  const batches = Array.from({ length: 40 }, (_, n) => ({ ops: [put(`k${n}`)] }));
  const headers = { 'Content-Type': 'application/json', 'Flotilla-Timeout-Ms': '4000' };
  const answer = send(front.baseUrl, {
    method: 'POST',
    path: '/v1/batches',
    headers,
    body: JSON.stringify({ batches }),
  });
  await vi.waitUntil(() => execute.mock.calls.length > 0, 10_000);
  const lines = async (): Promise<string[]> => (await answer).body.toString().trimEnd().split('\n');
  return { time, execute, turns, lines };
}

test('batches beyond the first 32 wait for a turn, and keep the deadline of their request', async () => {
  const { time, execute, turns, lines } = await sendToBusyNode();
  expect(execute).toHaveBeenCalledTimes(32);
  time.nowMs = 1500;
  turns[0]?.(undefined);
  expect((await lines()).filter((line) => line.includes('"status":201'))).toHaveLength(40);
  expect(execute.mock.lastCall?.[1]).toMatchObject({ deadlineAt: 4000 });
});

test('batches that get no turn are refused, and are not run', async () => {
  const { execute, turns, lines } = await sendToBusyNode();
  turns[0]?.('too many requests are waiting');
  expect((await lines()).filter((line) => line.includes('"code":"overloaded"'))).toHaveLength(8);
  expect(execute).toHaveBeenCalledTimes(32);
});
