/**
 * Checks an options object against a table of rules (`arguments.ts`). A dropped option can lose data, so a wrong type,
 * a misspelling or another store's name for an option is an error. Any other property only causes a warning, because
 * released programs pass such objects. A valid object costs one map lookup and one test per property.
 */
import { isUint8Array } from 'node:util/types';
import { editDistance } from '../../base/edit-distance.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { flexibleSize, flexibleSizeMark } from '../library-hooks.ts';

/** Options of other stores that resemble one of ours, but have another unit or meaning. */
export interface Lookalike {
  readonly names: readonly string[];
  /** Whole sentences that say what to write instead. */
  readonly advice: string | ((value: unknown, options: Readonly<Record<string, unknown>>) => string);
}

export interface Hints {
  /** A sentence on the option's unit or form. It follows every suggestion of the option. */
  readonly usage?: string;
  readonly lookalikes?: readonly Lookalike[];
}

export interface Rule extends Hints {
  readonly accepts: (value: unknown) => boolean;
  /** Completes a sentence that begins with the option's name. */
  readonly problem: string;
  /** The call lacks this option, and ignoring it would do harm. */
  readonly unsupported?: true;
  readonly required?: true;
  /** Advice for a warning if the option is present but undefined, or undefined if that is harmless. */
  readonly ifUndefined?: (options: Readonly<Record<string, unknown>>) => string | undefined;
  /** What other stores call the option. */
  readonly aliases?: readonly string[];
}

/** A rule for every property of `Options`, so that an option without one does not compile. */
export type Rules<Options> = { readonly [Name in keyof Options]-?: Rule };

/** Property names can come from data, so the number of warnings is bounded. */
const warningsMax = 100;

export class OptionChecker {
  readonly #subject: string;
  readonly #rules: ReadonlyMap<string, Rule>;
  readonly #required: readonly string[];
  readonly #warned = new Set<string>();

  /** `subject` names the object in messages, as in "the options of set". */
  constructor(subject: string, rules: Readonly<Record<string, Rule>>) {
    this.#subject = subject;
    this.#rules = new Map(Object.entries(rules));
    this.#required = Object.keys(rules).filter((name) => rules[name]?.required === true);
  }

  /** Throws a FlotillaError (`invalid_argument`). A property that is undefined counts as absent. */
  check(options: unknown): void {
    if (!isRecord(options)) {
      throw invalidArgument(`Expected an object as ${this.#subject}, with any of: ${this.#names().join(', ')}.`);
    }
    for (const name in options) {
      const rule = this.#rules.get(name);
      if (rule === undefined) this.#checkUnknown(name, options);
      else if (options[name] === undefined) this.#checkUndefined(name, rule.ifUndefined?.(options));
      else if (!rule.accepts(options[name])) throw this.#invalid(name, rule.problem);
    }
    for (const name of this.#required) if (options[name] === undefined) throw this.#invalid(name, 'is required');
  }

  /** Like `check`, for a call that reads its options later. Returns the known ones, with copies of their bytes. */
  copyOf<Options extends object>(options: Options): Options {
    this.check(options);
    const copy: Record<string, unknown> = {};
    for (const name of this.#rules.keys()) {
      const value = (options as Record<string, unknown>)[name];
      if (value !== undefined) copy[name] = isUint8Array(value) ? Buffer.from(value) : value;
    }
    return (flexibleSizeMark in options ? { ...copy, ...flexibleSize } : copy) as Options;
  }

  #checkUndefined(name: string, advice: string | undefined): void {
    if (advice === undefined || this.#warned.has(name)) return;
    this.#warned.add(name);
    process.emitWarning(
      `In ${this.#subject}, ${name} is undefined, so it is no condition. ${advice} If none is intended, omit ${name}.`,
      { type: 'FlotillaWarning', code: 'FLOTILLA_UNDEFINED_OPTION' },
    );
  }

  #checkUnknown(name: string, options: Readonly<Record<string, unknown>>): void {
    // A program that copies keys spreads an entry or event into an operation. Its `etag` is not meant as a condition.
    const isEntryField = entryFields.has(name) && 'etag' in options && 'revision' in options;
    if (isEntryField || this.#warned.has(name)) return;
    const meant = this.#meantBy(name);
    if (meant !== undefined) {
      const [known, rule] = meant;
      const { advice = `Use ${known}. ${rule.usage ?? ''}`.trimEnd() } = lookalikeOf(rule, name) ?? {};
      const hint = typeof advice === 'string' ? advice : advice(options[name], options);
      if (rule.unsupported === true)
        throw this.#invalid(known, rule.problem, rule.usage === undefined ? '' : ` ${hint}`);
      throw invalidArgument(`Unknown property ${JSON.stringify(name)} in ${this.#subject}. ${hint}`);
    }
    if (this.#warned.size >= warningsMax) return;
    this.#warned.add(name);
    const known = this.#names().join(', ');
    process.emitWarning(`Ignoring the property ${JSON.stringify(name)} in ${this.#subject}. Known: ${known}.`, {
      type: 'FlotillaWarning',
      code: 'FLOTILLA_UNKNOWN_OPTION',
    });
  }

  #meantBy(name: string): readonly [string, Rule] | undefined {
    const given = fold(name);
    const rules = [...this.#rules];
    return (
      rules.find(([known, { aliases = [] }]) => [known, ...aliases].some((one) => fold(one) === given)) ??
      rules.find(([, rule]) => lookalikeOf(rule, name) !== undefined) ??
      rules.find(([known]) => isWithinEdits(given, fold(known), typosAllowed(known)))
    );
  }

  #names(): string[] {
    return [...this.#rules].filter(([, rule]) => rule.unsupported !== true).map(([name]) => name);
  }

  #invalid(name: string, problem: string, hint = ''): Error {
    return invalidArgument(`In ${this.#subject}, ${name} ${problem}.${hint}`);
  }
}

const entryFields: ReadonlySet<string> = new Set(
  'type keyText text json toJSON revision etag expiresAt stalenessMs partition cursor'.split(' '),
);

/** False for arrays, maps, promises, signals and other built-in objects. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  return value.constructor === Object || Object.prototype.toString.call(value) === '[object Object]';
}

function lookalikeOf({ lookalikes = [] }: Rule, name: string): Lookalike | undefined {
  return lookalikes.find(({ names }) => names.some((one) => fold(one) === fold(name)));
}

function fold(name: string): string {
  return name.toLowerCase().replaceAll(/[-_ ]/g, '');
}

/** Short names are close to unrelated words. */
function typosAllowed({ length }: string): number {
  return length < 3 ? 0 : length < 9 ? 1 : 2;
}

function isWithinEdits(one: string, other: string, edits: number): boolean {
  // The lengths are compared first, because a property name can be very long.
  return Math.abs(one.length - other.length) <= edits && editDistance(one, other, { swaps: true }) <= edits;
}
