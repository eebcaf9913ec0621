/** A one-line progress bar on stderr. It prints nothing unless stderr is a terminal. */
import { filesize } from 'filesize';

export interface ProgressOptions {
  /** For example "Restoring". Printed as it is, so it must not contain user input. */
  readonly label: string;
  /** `bytes` are shown as KiB, MiB and so on. Any other unit is a plural noun, such as `keys`. */
  readonly unit: string;
  /** Without a total there is only a counter. */
  readonly total?: number | undefined;
}

export interface ProgressOutput {
  readonly isTTY?: boolean;
  readonly columns?: number;
  write(text: string): unknown;
}

const redrawIntervalMs = 100;
const barWidth = 24;
const eraseToEnd = '\x1b[K';

export class ProgressBar {
  /** May be set later, once it is known. */
  total: number | undefined;
  readonly #options: ProgressOptions;
  readonly #output: ProgressOutput | undefined;
  #done = 0;
  /** Undefined while the bar is not on the screen. */
  #drawnAt: number | undefined;

  constructor(options: ProgressOptions, output: ProgressOutput = process.stderr) {
    this.total = options.total;
    this.#options = options;
    this.#output = output.isTTY === true && process.env['TERM'] !== 'dumb' ? output : undefined;
  }

  /** Cheap enough to call for every item. */
  add(count: number): void {
    this.#done += count;
    if (this.#output === undefined) return;
    const now = performance.now();
    if (this.#drawnAt !== undefined && now - this.#drawnAt < redrawIntervalMs) return;
    this.#drawnAt = now;
    // A line that wraps could not be overwritten. Some terminals report 0 columns.
    const width = (this.#output.columns || 80) - 1;
    this.#output.write(`\r${this.#line().slice(0, width)}${eraseToEnd}`);
  }

  /** Erases the bar. Call it before printing anything else, and in a `finally`. A later `add` draws it again. */
  clear(): void {
    if (this.#drawnAt !== undefined) this.#output?.write(`\r${eraseToEnd}`);
    this.#drawnAt = undefined;
  }

  #line(): string {
    const { label, unit } = this.#options;
    const amount = (count: number): string => (unit === 'bytes' ? formatBytes(count) : formatCount(count));
    const suffix = unit === 'bytes' ? '' : ` ${unit}`;
    if (this.total === undefined || this.total === 0) return `${label} ${amount(this.#done)}${suffix}`;
    const share = Math.min(1, this.#done / this.total);
    const bar = '='.repeat(Math.floor(share * barWidth)).padEnd(barWidth);
    const percent = String(Math.floor(share * 100)).padStart(3);
    return `${label} [${bar}] ${percent}%  ${amount(this.#done)} of ${amount(this.total)}${suffix}`;
  }
}

/** For example `1,000,000`, in every locale. */
export function formatCount(count: number): string {
  return count.toLocaleString('en-US');
}

/** For example `512 B` or `1.5 MiB`. */
export function formatBytes(bytes: number): string {
  return filesize(bytes, { standard: 'iec', round: bytes < 1024 ? 0 : 1, pad: true });
}
