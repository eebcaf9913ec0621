/** Reads V8's block coverage of this thread. Counting changes only the speed of a run, and so not its trace. */
import { Session } from 'node:inspector/promises';

/** Offsets are in UTF-16 code units, like the indexes of a string. `end` is exclusive. */
export interface CountedRange {
  readonly start: number;
  readonly end: number;
  readonly executed: boolean;
}

export interface Recorder {
  /**
   * Returns the ranges of each selected script, by URL, and resets the counts. A range comes after those that enclose
   * it, and overrides them. Code in no range did not run.
   */
  take(selects: (url: string) => boolean): Promise<Map<string, CountedRange[]>>;
  stop(): Promise<void>;
}

/** V8 counts blocks only in code that it compiles afterwards, so call this before loading the code to measure. */
export async function startRecorder(): Promise<Recorder> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  // Without `callCount`, V8 would report a function only once, and later samples would lack its other blocks.
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  return {
    async take(selects) {
      const { result } = await session.post('Profiler.takePreciseCoverage');
      const scripts = new Map<string, CountedRange[]>();
      for (const { url, functions } of result.filter((script) => selects(script.url))) {
        const ranges = functions.flatMap((one) => one.ranges);
        scripts.set(
          url,
          ranges.map(({ startOffset, endOffset, count }) => ({
            start: startOffset,
            end: endOffset,
            executed: count !== 0,
          })),
        );
      }
      return scripts;
    },
    async stop() {
      await session.post('Profiler.stopPreciseCoverage');
      session.disconnect();
    },
  };
}
