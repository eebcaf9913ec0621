/**
 * Parses fsyncs from strace output, and checks that a majority had fsynced before each response.
 *
 * Events are ordered by their position in that output, in bytes. strace writes a call's start before the call runs, and
 * its result before the thread continues, so the size of the output divides past calls from future ones. Time stamps
 * would not: a response follows its fsync by about a millisecond, and the wall clock can be stepped by more than that.
 */

/** One fsync, fdatasync or synchronous write. */
export interface SyncCall {
  readonly thread: string;
  /** The size of the output before the call's start was written. */
  readonly startedAt: number;
  /** The size of the output after its result was written. */
  readonly endedAt: number;
  /** 0 means that earlier writes are durable. */
  readonly result: number;
}

/** The size of the output just before a request was sent, and just after its response arrived. */
export interface Interval {
  readonly sentAt: number;
  readonly answeredAt: number;
}

/**
 * Describes each request that got its response before `majority` nodes had completed an fsync that began after it was
 * sent. An earlier fsync cannot cover it. `nodes` has the calls of each node.
 */
export function answeredTooEarly(
  requests: readonly Interval[],
  nodes: readonly (readonly SyncCall[])[],
  majority: number,
): string[] {
  return requests.flatMap(({ sentAt, answeredAt }, index) => {
    const synced = nodes.map((calls) =>
      calls.some((call) => call.result === 0 && call.startedAt >= sentAt && call.endedAt <= answeredAt),
    );
    if (synced.filter(Boolean).length >= majority) return [];
    return [`request ${index}, synced by node: ${synced.join()}`];
  });
}

const traced = /^(?<thread>\d+) +(?<text>.*)\n/gm;
const unfinished = ' <unfinished ...>';
const resumed = /^<\.\.\. \w+ resumed>/;
const sync = /^f(?:data)?sync\(.*\) += (?<result>-?\d+)/;
/** A write to a Raft log file. Its result is the number of bytes written. */
const logWrite = /^pwrite64\(\d+<(?<file>[^>]*\.wal)>, .*\) += (?<written>-?\d+)/;

/**
 * Parses the output of `strace -y -e trace=fdatasync,fsync,pwrite64 -o file`, which is ASCII. Omits unfinished calls,
 * writes to files outside the Raft log, and writes to the `unsynced` files, which are open without O_DSYNC.
 */
export function parseSyncCalls(output: string, unsynced: readonly string[] = []): SyncCall[] {
  return wholeCalls(output).flatMap(({ text, ...rest }) => {
    const call = (sync.exec(text) ?? logWrite.exec(text))?.groups;
    if (call === undefined || unsynced.includes(call['file'] ?? '')) return [];
    return [{ ...rest, result: Number(call['result'] ?? (Number(call['written']) > 0 ? 0 : -1)) }];
  });
}

interface TracedCall extends Omit<SyncCall, 'result'> {
  readonly text: string;
}

/** Joins the two lines of a call that other threads interrupted, at the position where it ended. */
function wholeCalls(output: string): TracedCall[] {
  const begun = new Map<string, TracedCall>();
  return [...output.matchAll(traced)].flatMap((line) => {
    const { thread = '', text = '' } = line.groups ?? {};
    const call = { thread, text, startedAt: line.index, endedAt: line.index + line[0].length };
    if (text.endsWith(unfinished)) {
      begun.set(thread, { ...call, text: text.slice(0, -unfinished.length) });
      return [];
    }
    if (!resumed.test(text)) return [call];
    const start = begun.get(thread);
    if (start === undefined) return [];
    return [{ ...start, text: start.text + text.replace(resumed, ''), endedAt: call.endedAt }];
  });
}
