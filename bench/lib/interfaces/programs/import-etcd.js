/** `node import-etcd.js FILE URL` loads JSON Lines of `{ key, value }` into etcd, which has no command for that. */
import { readFileSync } from 'node:fs';
import { Etcd3 } from 'etcd3';

const putsPerTxn = 1000;
const txnsInFlight = 4;

const [file, url] = process.argv.slice(2);
const client = new Etcd3({ hosts: url, grpcOptions: { 'grpc-node.flow_control_window': 16 * 2 ** 20 } });
const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
let next = 0;

function putOf(line) {
  const { key, value } = JSON.parse(line);
  return { request_put: { key: Buffer.from(key), value: Buffer.from(value) } };
}

async function keepCommitting() {
  while (next < lines.length) {
    const batch = lines.slice(next, next + putsPerTxn);
    next += putsPerTxn;
    await client.kv.txn({ success: batch.map(putOf) });
  }
}

await Promise.all(Array.from({ length: txnsInFlight }, keepCommitting));
client.close();
