/** Puts to random keys from a subprocess (putter.js), at full speed or at a fixed rate. */
import { decodeFromCompressedBase64 } from 'hdr-histogram-js';
import { Helper } from './helper.js';
import { partitionsWithLeaders } from './partitions.js';

export class PutLoad {
  #putter = new Helper('putter.js');

  /** Uses the first `keys` numbered keys with `prefix`. `connections` is the total, each with one put at a time. */
  static async start({ cluster, keys, prefix, valueBytes, connections }) {
    const load = new PutLoad();
    const urls = new Map(cluster.nodes.map(({ nodeId, url }) => [nodeId, url]));
    const partitions = await partitionsWithLeaders(cluster);
    const ranges = partitions.map(({ range, leader }) => ({ from: range[0], url: urls.get(leader) }));
    const each = Math.ceil(connections / new Set(ranges.map(({ url }) => url)).size);
    await load.#putter.ask({ job: 'prepare', ranges, keys, prefix, valueBytes, connections: each });
    return load;
  }

  /**
   * Keeps every connection busy. Resolves to { puts, failed, seconds, cpuMicros }: the number of 2xx responses, the
   * other responses by status (0 for a lost connection), the duration and the generator's CPU time.
   */
  closedLoop(seconds) {
    return this.#putter.ask({ job: 'closedLoop', seconds });
  }

  /**
   * Sends `rate` puts a second; latency counts from the scheduled time. Once all puts of a time slice have a response,
   * calls `onSlice` with { histogram (µs), failed, unanswered, pauseMsMax, lateMsMax, cpuMicros }. A pause is a time
   * without any 2xx response. `lateMsMax` is the longest delay of the generator in sending or queueing a put.
   */
  async openLoop({ rate, slices, sliceSeconds, onSlice }) {
    for (let slice = 0; slice < slices; slice += 1) {
      const job = { job: 'openLoop', rate, slices, sliceSeconds };
      const { histogram, ...rest } = await (slice === 0 ? this.#putter.ask(job) : this.#putter.nextMessage());
      onSlice({ histogram: decodeFromCompressedBase64(histogram), ...rest });
    }
  }

  stop() {
    return this.#putter.stop();
  }
}
