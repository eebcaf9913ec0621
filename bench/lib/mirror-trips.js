/** The part `mirrors` of `npm run bench -- distance`: round trips until a mirror has a write, here and in a release. */
import { buildOnce, cachedBuild, newestRelease } from '../../test/release/support/builds.js';
import { Contender } from './contender.js';
import { mirroredPrefix } from './mirror-loads.js';
import { keysIn, partitionsWithLeaders } from './partitions.js';
import { median, sleep, Table } from './report.js';

/** The most round trips that a transaction may take beyond those in the release. */
const extraTripsMax = 3;
const warmUpCalls = 2;
/** By then, the participants of a transaction have finished it. */
const restTrips = 3;
const gatherMsMax = 60_000;

/** `isMirrored` has an item for each written key. Each is in another partition, and the first is in the home. */
const rows = {
  set: { title: 'set', isMirrored: [true] },
  both: { title: 'transaction, both keys mirrored', isMirrored: [true, true] },
  home: { title: "transaction, only the home's key mirrored", isMirrored: [true, false] },
  participant: { title: "transaction, only the participant's key mirrored", isMirrored: [false, true] },
  three: { title: 'transaction, two of three keys mirrored', isMirrored: [true, true, false] },
  sync: { title: '`mirror.sync()`' },
};

/** The mirror's node, by layout. One node leads all partitions, or each leads a third. */
const places = { together: ['leader', 'follower'], spread: ['spread'] };

/** The two builds mostly wait for the network, so they run at the same time. */
export async function countMirrorTrips({ 'round-trip': roundTripMs, samples, partitions }) {
  await buildOnce(newestRelease);
  const columns = [['row', 11], ['node', 8], ['trips'], ['most'], ["release's"]];
  const table = new Table(columns, `Until a mirror has it, at ${roundTripMs} ms, beside ${newestRelease}`);
  const results = [];
  for (const [layout, names] of Object.entries(places)) {
    const [own, released] = [undefined, cachedBuild(newestRelease)].map(
      (checkout) => new Contender(layout, { keys: 0, partitions, roundTripMs, checkout }),
    );
    try {
      for (const place of names) {
        for (const [row, { title, isMirrored }] of Object.entries(rows)) {
          const options = { isMirrored, place, samples, roundTripMs };
          const [trips, before] = await Promise.all([own, released].map((side) => sampleTrips(side, options)));
          results.push({ row, title, place, trips: median(trips), releasedTrips: median(before) });
          const cells = [median(trips), Math.max(...trips), median(before)];
          table.row([row, place, ...cells.map((cell) => cell.toFixed(1))]);
        }
      }
    } finally {
      for (const side of [own, released]) await side.stop();
    }
  }
  return results;
}

export function checkMirrorTrips(bars, results) {
  for (const { row, place, trips, releasedTrips } of results) {
    if (!(rows[row].isMirrored?.length > 1)) continue;
    bars.check(`${place}, ${row}: more round trips than the release`, trips - releasedTrips, extraTripsMax);
  }
}

async function sampleTrips(contender, { isMirrored, place, samples, roundTripMs }) {
  const optionsFor = async (cluster) => {
    const partitions = await settledPartitions(cluster, place);
    const { url } = cluster.nodes.find(({ nodeId }) => (nodeId === partitions[0].leader) === (place === 'leader'));
    // With spread leaders, each key has a leader of its own.
    const byLeader = [...Map.groupBy(partitions, ({ leader }) => leader).values()].map(([first]) => first);
    const written = isMirrored?.flatMap((isInside, at) => {
      const { id } = (place === 'spread' ? byLeader : partitions)[at];
      return keysIn(partitions, [id], { count: 1, prefix: `${isInside ? mirroredPrefix : 'other/'}key` });
    });
    return { url, written, restMs: restTrips * roundTripMs };
  };
  await contender.begin({ operation: isMirrored === undefined ? 'mirrorSync' : 'mirroredWrite', optionsFor });
  const trips = [];
  for (let call = 0; call < warmUpCalls + samples; call += 1) {
    await contender.prepare();
    trips.push((await contender.run({ callers: 1, callsMax: 1 })).meanMs / roundTripMs);
  }
  await contender.end();
  return trips.slice(warmUpCalls);
}

async function settledPartitions(cluster, place) {
  for (const until = performance.now() + gatherMsMax; performance.now() < until; await sleep(100)) {
    const partitions = await partitionsWithLeaders(cluster);
    const leaders = new Set(partitions.map(({ leader }) => leader));
    if (leaders.size === (place === 'spread' ? cluster.nodes.length : 1)) return partitions;
  }
  throw new Error(`the leaders were not placed within ${gatherMsMax} ms`);
}
