/** The application process of `ycsb`. A record starts with its key, so every read checks that it got the right one. */
import assert from 'node:assert/strict';
import { anyOf, numbersBelow, serveJobs, valuesOf } from './application.js';
import { inParallel } from './requests.js';
import { recordKey, Records, requestsOf, workloads } from './ycsb-generators.js';

const recordBytes = 1000;
const batchRecords = 100;
const fillers = valuesOf(recordBytes);
/** Sorts after every record's key. */
const lastBound = 'uses';

let records;
/** The keys of the loaded records in ascending order, and the position of each. */
let sortedKeys;
let positions;

/** The space sorts before every digit, so records have the order of their keys. */
const recordOf = (key) => `${key} ${anyOf(fillers).slice(key.length + 1)}`;

function checkRecord(record, key) {
  assert(record?.length === recordBytes && record[key.length] === 0x20, 'wrong record');
  for (let at = 0; at < key.length; at += 1) assert(record[at] === key.charCodeAt(at), 'wrong record');
}

const calls = {
  read: async (client, key) => checkRecord(await client.get(key), key),
  update: (client, key) => client.set(key, recordOf(key)),
  async insert(client, key, { number }) {
    await calls.update(client, key);
    records.acknowledge(number);
  },
  /** As in YCSB, the write does not depend on the record being unchanged. */
  async readModifyWrite(client, key) {
    await calls.read(client, key);
    await calls.update(client, key);
  },
  async scan(client, key, { length }) {
    const position = positions.get(key);
    const found = await client.listFrom(key, length, sortedKeys[position + length] ?? lastBound);
    assert(found.length <= length && found.length >= Math.min(length, sortedKeys.length - position), 'wrong length');
    checkRecord(found[0], key);
    const follows = (record, at) => at === 0 || (record.length === recordBytes && isBefore(found[at - 1], record));
    assert(found.every(follows), 'wrong records');
  },
};

/** Cheaper than `Buffer.compare`, because two records differ within their keys. */
function isBefore(one, other) {
  let at = 0;
  while (at < recordBytes && one[at] === other[at]) at += 1;
  return one[at] < other[at];
}

function operationOf(workload) {
  return (client) => {
    const nextRequest = requestsOf(workload, records, Math.random);
    return {
      call() {
        const request = nextRequest();
        return calls[request.operation](client, recordKey(request.number), request);
      },
    };
  };
}

serveJobs({
  operations: Object.fromEntries(Object.entries(workloads).map(([name, workload]) => [name, operationOf(workload)])),
  setups: {
    async preload(client, { keys: count }) {
      const keys = numbersBelow(count).map(recordKey);
      await inParallel(numbersBelow(count / batchRecords), 4, (batch) => {
        const own = keys.slice(batch * batchRecords, (batch + 1) * batchRecords);
        return client.setEach(own.map((key) => ({ key, value: recordOf(key) })));
      });
      records = new Records(count);
      sortedKeys = keys.toSorted();
      positions = new Map(sortedKeys.map((key, position) => [key, position]));
    },
  },
});
