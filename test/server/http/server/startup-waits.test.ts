/** The health checks of a node that has not started yet. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../../../src/base/logger.ts';
import { duplicateAdvice } from '../../../../src/storage/directory/duplicate-marker.ts';
import { freePorts } from '../../../../src/testing/ports.ts';
import { send } from '../http-client.ts';
import { frontConfig } from '../start-front.ts';
import { reportingWaits, type StartupWaits } from '../../../../src/server/http/server/startup-waits.ts';

/** A start that ends when the test says so, and whose timer the test fires. */
async function begin() {
  const [port = 0] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const config = frontConfig({ config: { http: { host: '127.0.0.1', port, advertise: url } } });
  const timers: (() => void)[] = [];
  const after = (_ms: number, run: () => void) => {
    timers.push(run);
    return () => undefined;
  };
  let waits!: StartupWaits;
  let finish!: () => void;
  const started = reportingWaits({ config, logger: silentLogger, clock: { after } }, (given) => {
    waits = given;
    return new Promise<void>((resolve) => (finish = resolve));
  });
  const end = (): Promise<void> => {
    finish();
    return started;
  };
  onTestFinished(end);
  const get = async (path: string): Promise<string> => {
    const { status, body } = await vi.waitFor(() => send(url, { path }), { timeout: 30_000 });
    return `${status} ${body.toString()}`;
  };
  return { url, waits, timers, get, end };
}

test('a slow start serves them until it ends', async () => {
  const { url, timers, get, end } = await begin();
  for (const fire of timers) fire();
  expect(await get('/livez')).toMatch(/^200/);
  expect(await get('/readyz')).toMatch(/^503 .*"starting: /);
  expect(await get('/v1/kv/k')).toMatch(/^503 .* is starting\./);
  await end();
  await expect(send(url, { path: '/livez' })).rejects.toThrow('ECONNREFUSED');
});

test('a node that joins serves them at once, and the advice to a former member is not overwritten', async () => {
  const { waits, get } = await begin();
  waits.onJoining('waiting to join: no member responds');
  expect(await get('/readyz')).toMatch(/^503 .*no member responds/);
  expect(await get('/v1/kv/k')).toMatch(/^503 .* is waiting to join a cluster\./);
  waits.onWaiting('waiting to rejoin the cluster');
  waits.onJoining('waiting to join: no member responds');
  waits.onEmpty(() => ({ members: ['http://n4:1'], quarantined: false }));
  expect(JSON.parse((await get('/readyz')).slice('503 '.length))).toMatchObject({
    reasons: ['waiting to rejoin the cluster', 'waiting to join: no member responds'],
    noData: { members: ['http://n4:1'], quarantined: false },
  });
});

test.each([
  [duplicateAdvice('/data'), / is not serving: .*created a second cluster.*--serve-duplicate/],
  ['waiting for n2: the data directory was copied', / is waiting for n2: the data directory was copied/],
])('a node that does not wait to rejoin refuses requests with its own reason', async (reason, expected) => {
  const { waits, get } = await begin();
  waits.onWaiting(reason);
  expect(await get('/v1/kv/k')).toMatch(expected);
});
