/** Runs `flotilla top`: once into a pipe or as JSON, and on a terminal until `q` or an interruption. */
import { setTimeout as delay } from 'node:timers/promises';
import { FlotillaError, type TopOptions, type TopReport } from '../../client/connect.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { exitCodeOf, exitCodes, printLines, withStore, type ClientFlags } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { outputWidth } from '../terminal/fitting.ts';
import { Interruption } from '../terminal/interruption.ts';
import { onQuitKey } from '../terminal/quit-key.ts';
import { writeStdout } from '../terminal/write-failure.ts';
import { fittedLines, topLines, type TopLayout } from './top-lines.ts';

export interface TopFlags extends ClientFlags, LiteralFlags, TopLayout, Pick<TopOptions, 'last' | 'caller'> {
  readonly once?: boolean;
}

const refreshMs = 2000;
const clearScreen = '\x1b[H\x1b[J';

export function runTop(prefix: string | undefined, flags: TopFlags): Promise<void> {
  const { last, sort, caller, limit, once = false, json = false } = flags;
  // A range may be pasted from the report, with its star.
  const options = { prefix: flags.literal === true ? prefix : prefix?.replace(/\*$/, ''), last, sort, caller, limit };
  return withStore(flags, async (store) => {
    await refusePattern(store, options.prefix, flags);
    const { cluster } = store;
    const first = await cluster.top(options);
    const refreshes = process.stdout.isTTY && process.env['TERM'] !== 'dumb' && !once && !json;
    if (!refreshes) return printLines(flags, first, topLines(first, flags, outputWidth()));
    const quit = new AbortController();
    const signal = AbortSignal.any([new Interruption().signal, quit.signal]);
    const restoreTerminal = onQuitKey(() => quit.abort());
    return keepShowing(first, flags, { signal, read: () => cluster.top({ ...options, signal }) }).finally(
      restoreTerminal,
    );
  });
}

/** It outlasts an outage, and leaves the last report on the screen, so that its keys and tokens can be copied. */
async function keepShowing(
  first: TopReport,
  layout: TopLayout,
  { signal, read }: { readonly signal: AbortSignal; readonly read: () => Promise<TopReport> },
): Promise<void> {
  let report = first;
  let problem: string[] = [];
  for (;;) {
    // Some terminals report a size of 0.
    const screen = { rows: (process.stdout.rows || 24) - problem.length, columns: outputWidth() };
    await writeStdout(`${clearScreen}${[...fittedLines(report, layout, screen), ...problem].join('\n')}\n`);
    try {
      await delay(refreshMs, undefined, { signal });
      report = await read();
      problem = [];
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof FlotillaError) || exitCodeOf(error) !== exitCodes.unavailable) throw error;
      problem = ['', `This report is outdated: ${escapeField(error.detail)}`];
    }
  }
}
