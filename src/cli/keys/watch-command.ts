/** Runs the command of `flotilla watch PREFIX -- COMMAND` for one change, one transaction or one burst of changes. */
import type { WatchChange, WatchTransaction } from '../../client/connect.ts';
import type { CountedEvent } from './watch-bursts.ts';
import { jsonLine } from './watch-lines.ts';
import { runGuarded } from '../child/guarded-command.ts';
import { printNotice } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';

export interface ChangeCommand {
  readonly command: readonly string[];
  /** Sends the whole event to standard input, in place of the value. */
  readonly json: boolean | undefined;
  readonly stop: AbortSignal;
}

/** Shorter than the 10 s of `docker stop`, so that the watch can still print its cursor. */
const killAfterMs = 5000;

/** One run of the command. */
interface Run {
  readonly environment: Record<string, string | undefined>;
  readonly input: string | Uint8Array;
  /** The end of a sentence that says what the command has not handled. */
  readonly unhandled: string;
}

/** Returns whether the command handled the event. If not, says why, and sets the exit code unless it was stopped. */
export async function runForEvent(
  event: (WatchChange | WatchTransaction) & CountedEvent,
  { command, json, stop }: ChangeCommand,
): Promise<boolean> {
  const { environment, input, unhandled } =
    event.type === 'transaction' ? transactionRun(event, json) : changeRun(event, json);
  const exitCode = await runGuarded({ command, environment, input, stop, killAfterMs });
  // Safety: a command may catch SIGTERM and exit with code 0 before its work is done.
  if (stop.aborted) {
    printNotice(`stopped the command for ${unhandled}`);
    return false;
  }
  if (exitCode === 0) return true;
  printNotice(`the command failed with exit code ${exitCode} for ${unhandled}`);
  process.exitCode = exitCode;
  return false;
}

/**
 * Every variable is set or unset for every run, so that none is inherited from an outer watch. The names do not begin
 * with FLOTILLA_WATCH_, like the settings of a node. The value is left out, because it may be binary or too large.
 */
const variablesOfChange = {
  FLOTILLA_EVENT_KEY: undefined,
  FLOTILLA_EVENT_KEY_BASE64: undefined,
  FLOTILLA_EVENT_REVISION: undefined,
  FLOTILLA_EVENT_ETAG: undefined,
  FLOTILLA_EVENT_CONTENT_TYPE: undefined,
};

function transactionRun(event: WatchTransaction, json: boolean | undefined): Run {
  const { type, changes, cursor } = event;
  const [first] = changes;
  if (first !== undefined && changes.length === 1) return changeRun({ ...first, cursor }, json);
  const environment = {
    ...variablesOfChange,
    FLOTILLA_EVENT_TYPE: type,
    FLOTILLA_EVENT_CURSOR: cursor,
    FLOTILLA_EVENT_COUNT: String(changes.length),
  };
  const unhandled = `a transaction of ${changes.length} changes. Resuming repeats it.`;
  return { environment, input: jsonLine(event), unhandled };
}

function changeRun(change: WatchChange & CountedEvent, json: boolean | undefined): Run {
  const { type, key, revision, etag, cursor, count = 1 } = change;
  const subject = `${type} "${escapeField(key)}"`;
  // An approximation of the key could name another key.
  const keyText = typeof key === 'string' && !key.includes('\0') ? key : undefined;
  if (keyText === undefined) {
    printNotice(`warning: FLOTILLA_EVENT_KEY cannot hold the key of ${subject}. Read FLOTILLA_EVENT_KEY_BASE64.`);
  }
  const environment = {
    FLOTILLA_EVENT_TYPE: type,
    FLOTILLA_EVENT_KEY: keyText,
    FLOTILLA_EVENT_KEY_BASE64: Buffer.from(key).toString('base64'),
    FLOTILLA_EVENT_REVISION: String(revision),
    FLOTILLA_EVENT_ETAG: etag,
    FLOTILLA_EVENT_CONTENT_TYPE: type === 'put' ? change.contentType : undefined,
    FLOTILLA_EVENT_CURSOR: cursor,
    FLOTILLA_EVENT_COUNT: change.count?.toString(),
  };
  const value = type === 'put' ? change.value : '';
  const unhandled =
    count === 1 ? `${subject}. Resuming repeats this change.` : `${count} changes. Resuming repeats them.`;
  return { environment, input: json === true ? jsonLine(change) : value, unhandled };
}
