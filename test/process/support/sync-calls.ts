/** Parses fsyncs from strace output, and checks that a majority had fsynced before each response. */

/** One fsync or fdatasync, or a write that is its own. Times are ms of the wall clock. */
export interface SyncCall {
  readonly startedAt: number;
  readonly endedAt: number;
  /** 0: what was written before is on the disk. */
  readonly result: number;
}

export interface Interval {
  readonly sentAt: number;
  readonly answeredAt: number;
}

/**
 * One sentence for each request that was answered before at least `majority` nodes had begun an fsync after it was sent,
 * and had seen it return 0. An fsync begun before the request can't cover it. `nodes` has the calls of each.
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
/** To a file of the Raft log. It returns the bytes written. */
const logWrite =
  /^\d+ +(?<at>[\d.]+) pwrite64\(\d+<(?<file>[^>]*\.wal)>, .*\) += (?<written>-?\d+).* <(?<took>[\d.]+)>$/;

/**
 * Reads the output of `strace -y -ttt -T -e trace=fdatasync,fsync,pwrite64 -o file`. Calls that had not returned are left out,
 * and so are writes to other files than the Raft log's, and to those of them that are `unsynced`: open without O_DSYNC.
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

/** Of a call that was interrupted by other threads' the two lines are put together, where it ended. */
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
