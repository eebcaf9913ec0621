/**
 * Writes that are timed until mirrors have them: the loads of `npm run bench -- release`, in the form of those in
 * `heavy-loads.js`, and the calls of `distance`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { anyOf, below, numbersBelow, values } from './application.js';

export const mirroredPrefix = 'mirrored/';

/** Returns a function that makes a new value, and a promise that every mirror has got it for `keyCount` keys. */
function arrivalsAt(mirrors) {
  const awaited = new Map();
  let count = 0;
  const onChange = ({ entry }) => {
    const value = entry.text();
    const arrival = awaited.get(value);
    if (arrival === undefined || (arrival.missing -= 1) > 0) return;
    awaited.delete(value);
    arrival.resolve();
  };
  for (const mirror of mirrors) mirror.on('change', onChange);
  return (keyCount) => {
    const value = `${(count += 1)} ${anyOf(values)}`;
    const { promise, resolve } = Promise.withResolvers();
    awaited.set(value, { missing: keyCount * mirrors.length, resolve });
    return { value, arrived: promise };
  };
}

function write(client, keys, value) {
  return keys.length === 1 ? client.set(keys[0], value) : client.setTogether(keys, value);
}

/** Each caller has keys of its own, because conflicts would add a varying number of attempts. */
function mirrored({ mirrorCount = 1, keyCount = 1, ...load }) {
  return async ({ connectMany }) => {
    const [client] = await connectMany(1);
    const prefix = `${mirroredPrefix}${process.pid}/`;
    const expect = arrivalsAt(await Promise.all(numbersBelow(mirrorCount).map(() => client.holdMirror(prefix))));
    const call = async (caller) => {
      const keys = numbersBelow(keyCount).map((number) => `${prefix}${caller}/${number}/${below(100)}`);
      const { value, arrived } = expect(keyCount);
      await Promise.all([write(client, keys, value), arrived]);
    };
    return { ...load, call };
  };
}

export const mirrorLoads = {
  mirror: { title: 'one caller sets a key', prepare: mirrored({ callers: 1, warmUpCalls: 6000 }) },
  flood: { title: '256 callers set keys', prepare: mirrored({ callers: 256 }) },
  mirrors: {
    title: 'four callers write two keys in a transaction, for 1,000 mirrors',
    prepare: mirrored({ callers: 4, keyCount: 2, mirrorCount: 1000, warmUpCalls: 200 }),
  },
};

/**
 * The mirror stays at the node `url`. `prepare` waits `restMs` for the last call to end on all nodes. A call does not
 * wait for its write's response, which can arrive after the changes.
 */
async function atNode({ connect, url, restMs }, callOf) {
  const reader = await connect({ urls: [url], discovery: false });
  const { call, pending } = callOf(await reader.holdMirror(mirroredPrefix));
  const prepare = async () => {
    await pending?.();
    await sleep(restMs);
  };
  return { call, prepare, close: () => prepare().then(() => reader.close()) };
}

export const operations = {
  mirroredWrite: (client, _, connect, { written, ...place }) =>
    atNode({ connect, ...place }, (mirror) => {
      const expect = arrivalsAt([mirror]);
      let response;
      const call = () => {
        const { value, arrived } = expect(written.filter((key) => key.startsWith(mirroredPrefix)).length);
        response = write(client, written, value);
        return arrived;
      };
      return { call, pending: () => response };
    }),
  mirrorSync: (client, _, connect, place) => atNode({ connect, ...place }, (mirror) => ({ call: () => mirror.sync() })),
};
