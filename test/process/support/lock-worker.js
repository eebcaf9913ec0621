/**
 * A process that increments a counter under a lock, again and again, and keeps some keys under a lease. It reports each
 * turn as a line of JSON. A line on stdin names a fault to suffer in the next turn, between the read and the write.
 */
import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, FlotillaError } from '../../../dist/client/connect.js';

const [servers, name] = process.argv.slice(2);
const store = connect(servers);
const ttl = '2s';
const report = (event) => writeSync(1, `${JSON.stringify(event)}\n`);
/** The same clock in every process. */
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

let nextFault;
createInterface(process.stdin)
  .on('line', (line) => (line === 'heal' ? heal() : (nextFault = line)))
  .on('close', () => process.exit());

/** While partitioned, TCP writes are held back, and arrive late if their connection lasts. */
let heldBack;
for (const method of ['_write', '_writev']) {
  const original = Socket.prototype[method];
  Socket.prototype[method] = function (...args) {
    if (heldBack === undefined) original.apply(this, args);
    else heldBack.push(() => this.destroyed || original.apply(this, args));
  };
}

function heal() {
  const writes = heldBack;
  heldBack = undefined;
  for (const write of writes) write();
}

async function takeTurn(lock) {
  const { token, signal } = lock;
  /** Reports a moment at which the signal said that the lock was held. */
  const checkSignal = () => {
    const atMs = nowMs();
    if (!signal.aborted) report({ type: 'holding', token, atMs });
  };
  checkSignal();
  const count = Number((await store.get(`{${name}}/count`))?.text() ?? 0) + 1;
  const fault = nextFault;
  nextFault = undefined;
  if (fault === 'partition') heldBack = [];
  if (fault !== undefined) report({ type: 'fault', token });
  if (fault === 'SIGKILL' || fault === 'SIGSTOP') process.kill(process.pid, fault);
  for (checkSignal(); heldBack !== undefined; checkSignal()) await sleep(10);
  // Ignores the signal, so that only the fence protects the counter.
  const { succeeded } = await store.txn({
    compare: [{ key: lock.key, revision: token }],
    then: [
      { op: 'put', key: `{${name}}/count`, value: String(count) },
      { op: 'put', key: `{${name}}/turns/${token}`, value: String(count) },
    ],
  });
  report({ type: succeeded ? 'written' : 'fenced', token });
}

async function register() {
  const lease = await store.lease({ ttl });
  await store.batch(
    Array.from({ length: 6 }, (_, n) => ({ op: 'put', key: `leased/${lease.id}/${n}`, value: '', lease })),
  );
  while (!lease.signal.aborted) await sleep(100);
}

async function forever(work) {
  for (;;) {
    await work().catch((error) => {
      if (!(error instanceof FlotillaError)) throw error;
      report({ type: 'failed', code: error.code });
    });
    await sleep(20);
  }
}

await Promise.all([forever(() => store.withLock(name, { ttl }, takeTurn)), forever(register)]);
