/**
 * Sends the small entries of an initial listing as `page` lines, each with a binary page and the cursor of its last entry.
 * A line and a cursor for each entry cost both ends several times the CPU time of a scan.
 */
import { encodeBinaryPage, type BinaryItem } from '../../api/binary-page.ts';
import type { RequestUsage } from '../service/diagnosis/request-usage.ts';
import { bytesOfChange } from '../service/watch/buffers.ts';
import type { WatchSink } from '../service/watch/watcher.ts';
import type { ResponseStream } from './server/response-stream.ts';
import { asLines, sharedValueBytesMin } from './watch-sink.ts';

/** As `bytesOfChange` counts them. */
const pageBytesMax = 128 * 1024;

/** Safety: the collected entries are sent before any other line, whose cursor already includes them. */
export function withPages(
  sink: WatchSink,
  stream: Pick<ResponseStream, 'send' | 'flush'>,
  usage?: RequestUsage,
): WatchSink {
  const items: BinaryItem<Uint8Array>[] = [];
  let bytes = 0;
  let lastCursor: (() => string) | undefined;
  const flush = (): void => {
    if (lastCursor === undefined) return;
    usage?.delivered(items);
    const page = encodeBinaryPage({}, items.splice(0)).toString('base64');
    stream.send(`${asLines.head('page', lastCursor())}"${page}"${asLines.tail}`);
    bytes = 0;
    lastCursor = undefined;
  };
  const afterFlush =
    <Arguments extends unknown[], Result>(call: (...given: Arguments) => Result) =>
    (...given: Arguments): Result => {
      flush();
      return call(...given);
    };
  const event = afterFlush(sink.event.bind(sink));
  return {
    ...sink,
    listed: (put, partition, cursor) => {
      if (put.type !== 'put' || put.value.length >= sharedValueBytesMin) return event(put, partition, cursor());
      const { key, value, contentType, revision, generation } = put;
      items.push({ key, value, contentType, generation, revision, expiresAtMs: 0, ttlMs: 0, leased: false });
      bytes += bytesOfChange(put);
      lastCursor = cursor;
      if (bytes < pageBytesMax) return;
      flush();
      // The client decodes this page while the node encodes the next.
      stream.flush();
    },
    event,
    ...(sink.transaction && { transaction: afterFlush(sink.transaction.bind(sink)) }),
    bookmark: afterFlush(sink.bookmark.bind(sink)),
    synced: afterFlush(sink.synced.bind(sink)),
    end: afterFlush(sink.end.bind(sink)),
    // A listing calls this before it waits for space or reads on, so no entry is held back meanwhile.
    drained: afterFlush(sink.drained.bind(sink)),
    queuedBytes: () => sink.queuedBytes() + bytes,
  };
}
