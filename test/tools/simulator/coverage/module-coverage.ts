/** Accumulates which statements of one module were executed, and groups the others into gaps. */
import type { Lines, NamedFunction, Outline, Statement } from './outline.ts';
import type { CountedRange } from './recorder.ts';

/** A function of which no statement was executed, or consecutive unexecuted statements of another one. */
export interface Gap extends Lines {
  /** Set if the gap is a whole function. */
  readonly functionName: string | undefined;
  /** A `Safety:` comment governs some of its lines, or the line after them. */
  readonly isNearSafetyRule: boolean;
}

export class ModuleCoverage {
  /** The path below `src/`, without the extension. */
  readonly file: string;
  readonly #source: Outline;
  readonly #unexecuted: Set<Statement>;
  #wasLoaded = false;

  /** Node.js replaces types with spaces, so the offsets that V8 reports are those of the source. */
  constructor(file: string, source: Outline) {
    this.file = file;
    this.#source = source;
    this.#unexecuted = new Set(source.statements);
  }

  get wasLoaded(): boolean {
    return this.#wasLoaded;
  }

  get statements(): number {
    return this.#source.statements.length;
  }

  get executed(): number {
    return this.statements - this.#unexecuted.size;
  }

  add(ranges: readonly CountedRange[]): void {
    this.#wasLoaded ||= ranges.length > 0;
    for (const statement of this.#unexecuted) {
      const { offset, predecessor } = statement;
      const innermost = ranges.findLast(({ start, end }) => start <= offset && offset < end);
      if (innermost?.executed !== true) continue;
      // V8 ends the range that follows an early return at the next branch of an expression, such as `?.`. The later
      // statements then seem to have the count of a range that began before the return, but were never reached.
      const isUnreached = predecessor && this.#unexecuted.has(predecessor) && predecessor.offset >= innermost.start;
      if (!isUnreached) this.#unexecuted.delete(statement);
    }
  }

  /** In the order of the source. */
  gaps(): Gap[] {
    const { statements, safetyRules } = this.#source;
    const entered = new Set(statements.filter((one) => !this.#unexecuted.has(one)).map((one) => one.within));
    const gaps: { first: number; last: number; readonly functionName: string | undefined }[] = [];
    /** The latest unexecuted statement, unless an executed one has followed it. */
    let previous: Statement | undefined;
    for (const statement of statements) {
      if (!this.#unexecuted.has(statement)) {
        previous = undefined;
        continue;
      }
      const gap = gaps.at(-1);
      const { within } = statement;
      const whole: NamedFunction | undefined = entered.has(within) ? undefined : within;
      const isInGap = gap !== undefined && previous !== undefined && statement.last <= gap.last;
      if (isInGap) continue;
      if (whole !== undefined) gaps.push({ first: whole.first, last: whole.last, functionName: whole.name });
      else if (gap !== undefined && previous !== undefined && previous.within === within) gap.last = statement.last;
      else gaps.push({ first: statement.first, last: statement.last, functionName: undefined });
      previous = statement;
    }
    return gaps.map((gap) => ({
      ...gap,
      isNearSafetyRule: safetyRules.some((rule) => rule.first <= gap.last + 1 && gap.first <= rule.last),
    }));
  }
}
