/** `npm run check-history`: whether a recorded history is linearizable. */
import { createReadStream } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { decodeStream, EncodingError } from '../../../src/base/text-encoding.ts';
import { checkHistory, type CheckResult } from '../history/check.ts';
import { describeViolation } from '../history/describe.ts';
import { readHistory } from '../history/jsonl.ts';
import { shortPath, usageExitCode } from '../../../src/cli/terminal/report.ts';
import { escapeField } from '../../../src/cli/terminal/escape.ts';
import { OversizedJson, startMeasuring } from '../../../src/cli/terminal/json-input.ts';

export interface CheckOptions {
  /** `-` for standard input. */
  readonly file: string;
  readonly seconds: number;
}

/** Memory grows with the number of steps. This bounds it at a few hundred MB. */
const stepsMax = 10_000_000;

/** The history is not linearizable, or the check was undecided within its limits. */
const failedExitCode = 1;

export async function runCheck({ file, seconds }: CheckOptions): Promise<void> {
  const name = file === '-' ? 'standard input' : shortPath(file);
  const operations = await operationsOf(file, name);
  if (operations === undefined) return;
  const startedAtMs = performance.now();
  const result = checkHistory(operations, {
    stepsMax,
    time: { nowMs: () => performance.now(), msMax: seconds * 1000 },
  });
  process.stdout.write(
    `${summary(name, result, performance.now() - startedAtMs)
      .map(escapeField)
      .join('\n')}\n`,
  );
  if (result.type !== 'linearizable') process.exitCode = failedExitCode;
}

async function operationsOf(file: string, name: string): ReturnType<typeof readOperations> {
  try {
    return await readOperations(file, name);
  } catch (error) {
    if (error instanceof OversizedLine) return refuse(`${name}, ${error.message}; expected one operation per line`);
    if (error instanceof EncodingError) return refuse(`${name}: ${error.message}`);
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    return refuse(code === 'ENOENT' ? `${name}: no such file` : `${name}: ${message}`);
  }
}

async function readOperations(file: string, name: string): Promise<Parameters<typeof checkHistory>[0] | undefined> {
  const read = await readHistory(readJsonLines(file === '-' ? process.stdin : createReadStream(file)));
  if (read.type === 'malformed') return refuse(`${name}, line ${read.line}: ${read.problem}`);
  // If an empty history passed, a broken recorder would go unnoticed.
  if (read.operations.length === 0) return refuse(`${name}: the history contains no operations`);
  return read.operations;
}

class OversizedLine extends Error {}

/** Yields the text in chunks that may end anywhere. The limits on JSON apply to each line. */
async function* readJsonLines(source: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let line = 1;
  let measure = startMeasuring();
  try {
    for await (const text of decodeStream(source)) {
      for (const [at, part] of text.split('\n').entries()) {
        if (at > 0) {
          line += 1;
          measure = startMeasuring();
        }
        measure(part);
      }
      yield text;
    }
  } catch (error) {
    throw error instanceof OversizedJson ? new OversizedLine(`line ${line}: ${error.message}`) : error;
  }
}

function refuse(problem: string): undefined {
  process.stderr.write(`flotilla: ${escapeField(problem)}\n`);
  process.exitCode = usageExitCode;
}

function summary(name: string, result: CheckResult, tookMs: number): string[] {
  switch (result.type) {
    case 'linearizable': {
      const [operations, keys] = [count(result.operations, 'operation'), count(result.keys, 'key')];
      return [`${name}: linearizable: ${operations} on ${keys}, checked in ${Math.ceil(tookMs)} ms`];
    }
    case 'violation':
      return [`${name}: not linearizable`, ...describeViolation(result)];
    case 'undecided': {
      const keys = result.keys.map((key) => JSON.stringify(key)).join(', ');
      return [
        `${name}: undecided after ${count(result.steps, 'step')}: the time limit (--seconds) or step limit was reached for keys ${keys}`,
      ];
    }
  }
}

function count(many: number, what: string): string {
  return `${many.toLocaleString('en')} ${what}${many === 1 ? '' : 's'}`;
}
