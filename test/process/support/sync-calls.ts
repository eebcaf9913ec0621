/** Parses fsyncs from strace output, and checks that a majority had fsynced before each response. */

/** One fsync, fdatasync or synchronous write. Times are wall clock milliseconds. */
export interface SyncCall {
  readonly startedAt: number;
  readonly endedAt: number;
  /** 0 means that earlier writes are durable. */
  readonly result: number;
}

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
    const synced = nodes.filter((calls) =>
      calls.some((call) => call.result === 0 && call.startedAt > sentAt && call.endedAt < answeredAt),
    ).length;
    if (synced >= majority) return [];
    return [`request ${index} was answered after ${(answeredAt - sentAt).toFixed(2)} ms, fsynced by ${synced}`];
  });
}

const unfinished = /^(?<thread>\d+) .*(?= <unfinished \.\.\.>$)/;
const resumed = /^(?<thread>\d+) +[\d.]+ <\.\.\. \w+ resumed>(?<rest>.*)$/;
const sync = /^\d+ +(?<at>[\d.]+) f(?:data)?sync\(.*\) += (?<result>-?\d+).* <(?<took>[\d.]+)>$/;
/** A write to a Raft log file. Its result is the number of bytes written. */
const logWrite =
  /^\d+ +(?<at>[\d.]+) pwrite64\(\d+<(?<file>[^>]*\.wal)>, .*\) += (?<written>-?\d+).* <(?<took>[\d.]+)>$/;

/**
 * Parses the output of `strace -y -ttt -T -e trace=fdatasync,fsync,pwrite64 -o file`. Omits unfinished calls, writes to
 * files outside the Raft log, and writes to the `unsynced` files, which are open without O_DSYNC.
 */
export function parseSyncCalls(output: string, unsynced: readonly string[] = []): SyncCall[] {
  return wholeCalls(output).flatMap((line) => {
    const call = (sync.exec(line) ?? logWrite.exec(line))?.groups;
    if (call === undefined || unsynced.includes(call['file'] ?? '')) return [];
    const startedAt = 1000 * Number(call['at']);
    const endedAt = startedAt + 1000 * Number(call['took']);
    const result = Number(call['result'] ?? (Number(call['written']) > 0 ? 0 : -1));
    return [{ startedAt, endedAt, result }];
  });
}

/** Joins the two lines of a call that other threads interrupted, at the position where it ended. */
function wholeCalls(output: string): string[] {
  const begun = new Map<string, string>();
  return output.split('\n').flatMap((line) => {
    const begin = unfinished.exec(line);
    if (begin !== null) {
      begun.set(begin.groups?.['thread'] ?? '', begin[0]);
      return [];
    }
    const end = resumed.exec(line)?.groups;
    return [end === undefined ? line : `${begun.get(end['thread'] ?? '') ?? ''}${end['rest'] ?? ''}`];
  });
}
